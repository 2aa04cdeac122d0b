"""A migration's progress and its results. Problems go to the operator as they occur, so they take no memory."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final

EXAMPLES_MAX: Final = 10  # for each note
VERSION_BYTES: Final = 200_000  # for the time left: a version's requests take about as long as this many bytes
NO_SUCH_KEY: Final = "Named in --keys, but the source has no such object"
UNVERIFIED: Final = "Copied unverified, because its bytes do not match its ETag"
ONLY_HERE: Final = "Here, but not at the source; it stays, because the journal does not say that a run has copied it"


@dataclass(slots=True)
class Counts:
    """The versions of one bucket. `present` ones needed no change."""

    copied: int = 0
    copied_bytes: int = 0
    present: int = 0
    updated: int = 0
    deleted: int = 0
    missing: int = 0


@dataclass(slots=True)
class Amount:
    versions: int = 0
    size_bytes: int = 0

    def add(self, versions: int, size_bytes: int) -> None:
        self.versions += versions
        self.size_bytes += size_bytes

    @property
    def work(self) -> int:
        return self.versions * VERSION_BYTES + self.size_bytes


@dataclass(slots=True)
class Note:
    """The differences of one kind. `examples` has the subjects of the first EXAMPLES_MAX."""

    count: int = 0
    examples: list[str] = field(default_factory=list)


class Operator:
    """The person who runs a migration. This base class stands for nobody: it ignores all news, and never agrees."""

    def tell_problem(self, subject: str, reason: str) -> None:
        pass

    def tell_difference(self, subject: str, text: str) -> None:
        pass

    def tell_progress(self, report: Report) -> None:
        """This is called for every chunk and version, so it must be fast."""

    def agrees(self, subject: str, doubt: str, step: str) -> bool:
        """Ask whether to take a step that may destroy data."""
        return False


class Report:
    """The state of one run. With `agrees`, the operator has agreed to every step in advance."""

    def __init__(self, *, is_dry: bool, agrees: bool = False, operator: Operator | None = None) -> None:
        self.is_dry, self._agrees, self._operator = is_dry, agrees, operator or Operator()
        self.buckets: defaultdict[str, Counts] = defaultdict(Counts)
        self.changes: list[dict[str, str]] = []  # of identities and settings
        self.warnings: list[str] = []  # what the run cannot know
        self.failed_settings: set[tuple[str, str]] = set()  # with the subject first
        self.problems = self.listed = 0
        self.identities = self.further_keys = 0  # how many the source has, and how many of --keys were looked for
        self.planned, self.done, self.is_planned = Amount(), Amount(), False
        self.notes: defaultdict[str, Note] = defaultdict(Note)  # by their text

    def fail(self, subject: str, reason: str) -> None:
        self.problems += 1
        self._operator.tell_problem(subject, reason)

    def fail_setting(self, subject: str, setting: str, reason: str) -> None:
        self.failed_settings.add((subject, setting))
        self.fail(f"{subject}: {setting}" if setting else subject, reason)

    def confirms(self, subject: str, doubt: str, step: str) -> bool:
        """Ask the operator before a step that may destroy data. Without consent, the run has a problem."""
        if self._agrees:
            self.note(f"--yes has agreed to {step}", f"{subject}: {doubt}")
            return True
        if not self.is_dry and self._operator.agrees(subject, doubt, step):
            return True
        self.fail(subject, f"{doubt}; to {step}, add --yes")
        return False

    def note(self, text: str, subject: str) -> None:
        """Record a difference that does not make the migration fail."""
        note = self.notes[text]
        note.count += 1
        if note.count <= EXAMPLES_MAX:
            note.examples.append(subject)
        self._operator.tell_difference(subject, text)

    def require_findings(self, keys_file: str | None) -> None:
        """Fail a finished run that has found nothing of what it was asked for."""
        if not (self.problems or self.buckets or self.identities or self.changes):
            self.fail("the source", "it lists no buckets; check its address and keys, or name them with --bucket")
        absent = self.notes.get(NO_SUCH_KEY, Note())
        if keys_file and not self.further_keys:
            self.note("The file of --keys names no keys in the buckets whose objects were copied", keys_file)
        elif keys_file and absent.count == self.further_keys:
            reason = f"the source has none of the {absent.count} keys in {keys_file}, such as {absent.examples[0]!r}"
            self.fail("--keys", reason)

    @contextmanager
    def transferring(self) -> Iterator[Callable[[int], None]]:
        """Yield a function that counts bytes as done until the block ends."""
        own = Amount()

        def advance(size_bytes: int) -> None:
            own.add(0, size_bytes)
            self.done.add(0, size_bytes)
            self.show_progress()

        try:
            yield advance
        finally:
            self.done.add(0, -own.size_bytes)

    def show_progress(self) -> None:
        self._operator.tell_progress(self)
