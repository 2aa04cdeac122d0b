"""A migration's progress and its final report. Problems are printed as they occur, so they take no memory."""

from __future__ import annotations

import os
import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass, fields
from datetime import timedelta
from typing import Final

from bleepstore.cli import tables
from bleepstore.cli.admin.common import print_json
from bleepstore.cli.progress import Display
from bleepstore.cli.terminal import printable
from bleepstore.util.sizes import decimal_size

EXAMPLES_MAX: Final = 10  # for each note
VERSION_BYTES: Final = 200_000  # for the time left: a version's requests take about as long as this many bytes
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


class Report:
    def __init__(self, *, is_dry: bool, prints_notes: bool = False, agrees: bool = False) -> None:
        self.is_dry, self._prints_notes, self._agrees = is_dry, prints_notes, agrees
        self.buckets: defaultdict[str, Counts] = defaultdict(Counts)
        self.changes: list[dict[str, str]] = []  # of identities and settings
        self.warnings: list[str] = []  # what the run cannot know
        self.failed_settings: set[tuple[str, str]] = set()  # with the subject first
        self.problems = self.listed = 0
        self.planned, self.done, self.is_planned = Amount(), Amount(), False
        self._notes: Counter[str] = Counter()
        self._examples: defaultdict[str, list[str]] = defaultdict(list)
        self._display = Display()

    def fail(self, subject: str, reason: str) -> None:
        self.problems += 1
        self._print_now(f"bleepstore: {subject}: {reason}")

    def fail_setting(self, subject: str, setting: str, reason: str) -> None:
        self.failed_settings.add((subject, setting))
        self.fail(f"{subject}: {setting}" if setting else subject, reason)

    def confirms(self, subject: str, doubt: str, step: str) -> bool:
        """Ask the operator before a step that may destroy data. Without consent, the run has a problem."""
        if self._agrees:
            self.note(f"--yes has agreed to {step}", f"{subject}: {doubt}")
            return True
        if not self.is_dry and os.isatty(0) and sys.stderr.isatty():
            self._print_now(f"{subject}: {doubt}. {step.capitalize()}? [y/N]")
            if sys.stdin.readline().strip().lower() in ("y", "yes"):
                return True
        self.fail(subject, f"{doubt}; to {step}, add --yes")
        return False

    def note(self, text: str, subject: str) -> None:
        """Record a difference that does not make the migration fail."""
        self._notes[text] += 1
        if self._notes[text] <= EXAMPLES_MAX:
            self._examples[text].append(subject)
        if self._prints_notes:
            self._print_now(f"difference: {subject}: {text}")

    def has_noted(self, text: str) -> bool:
        return text in self._notes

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
        self._display.show("copying", min(self.done.work / max(self.planned.work, 1), 1.0), self._progress)

    def print(self, *, as_json: bool) -> None:
        self._display.end()
        buckets = [{"bucket": name, **asdict(counts)} for name, counts in self.buckets.items()]
        if as_json:
            notes = [{"note": text, "count": n, "examples": self._examples[text]} for text, n in self._notes.items()]
            found = {"buckets": buckets, "changes": self.changes, "notes": notes, "warnings": self.warnings}
            print_json({"dry_run": self.is_dry, "problems": self.problems, **found})
            return
        if self.changes:
            print(tables.table(self.changes, ("kind", "name", "change")))
        if buckets:
            rows = [each | {"size_bytes": each["copied_bytes"]} for each in buckets]
            print(tables.table(rows, ["bucket", *(each.name.replace("copied_", "size_") for each in fields(Counts))]))
        for text, count in self._notes.items():
            more = [f"and {count - EXAMPLES_MAX} more, which --all-differences prints"] if count > EXAMPLES_MAX else []
            print(f"{text} ({count}):", *map(printable, self._examples[text]), *more, sep="\n  ", end="\n\n")
        for text in self.warnings:
            print(f"Warning: {text}", end="\n\n")
        if self.is_dry:
            print(f"This was a dry run, so nothing was changed. Problems: {self.problems}.")
        elif self.problems:
            print(f"The migration is incomplete. Problems, as printed above: {self.problems}.")
        else:
            print("Everything that was asked for is here, and every copy was verified.")
            if self._notes:
                print("Read the differences above before you switch.")

    def _print_now(self, line: str) -> None:
        self._display.end()
        print(printable(line), file=sys.stderr)

    def _progress(self, seconds: float) -> str:
        done, planned = self.done, self.planned
        if self.is_dry or not done.work or seconds < 1:
            compared = sum(each.present for each in self.buckets.values()) + planned.versions
            return f"listed {self.listed} entries, compared {compared} versions"
        left = timedelta(seconds=round(seconds * max(planned.work / done.work - 1, 0)))
        more = "" if self.is_planned else "+"
        rate = f"{done.versions / seconds:.0f}/s, {decimal_size(int(done.size_bytes / seconds))}/s"
        return f"{done.versions} of {planned.versions}{more}, {rate}, {left}{more} left"
