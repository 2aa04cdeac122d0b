"""Tells the server's log about a take-over, which has no terminal."""

from __future__ import annotations

import time
from collections import Counter
from logging import getLogger
from typing import IO, Final

from bleepstore.config import ConfigError
from bleepstore.migration.report import Operator, Report
from bleepstore.observe.terminal import printable
from bleepstore.util.sizes import decimal_size

PROBLEMS_MAX: Final = 20
PROGRESS_EVERY_S: Final = 5.0
REFUSED_IDENTITIES: Final = "refused-identities"
BUCKET_SETTINGS: Final = (
    "lifecycle",
    "notifications",
    "policy",
    "quota",
    "replication",
    "tags",
)  # which may be left out
EXAMPLES_MAX: Final = 3

_IDENTITIES: Final = ("user", "group", "policy", "key")  # the first word of the subjects of their problems

log = getLogger("bleepstore.take_over")


class LogOperator(Operator):
    """Collects problems for `require_none`. Once the copying has begun, `differences` gets a line for each difference."""

    def __init__(self, volume: str, *, drops_identities: bool) -> None:
        self._volume, self._drops_identities = volume, drops_identities
        self._subjects: dict[str, str] = {}  # the first one of each reason
        self._counts: Counter[str] = Counter()
        self._of_buckets: set[tuple[str, str]] = set()
        self._next_s = time.monotonic() + PROGRESS_EVERY_S
        self.differences: IO[str] | None = None
        self.total_versions = 0
        self.dropped: list[str] = []

    def tell_problem(self, subject: str, reason: str) -> None:
        kind, _, rest = subject.partition(" ")
        if kind in _IDENTITIES:
            if self._drops_identities:
                self.dropped.append(f"{subject}: {reason}")
                self.tell_difference(subject, f"Left out: {reason}")
                return
            reason = f"{reason.rstrip('.')}; --skip {REFUSED_IDENTITIES} leaves it out"
        elif kind == "bucket" and (setting := rest.partition(": ")[2]) in BUCKET_SETTINGS:
            reason = f"{reason.rstrip('.')}; --skip {setting} leaves that setting out of all buckets"
        self._subjects.setdefault(reason, subject)
        self._counts[reason] += 1
        # Each failed copy may have been retried, so those end the attempt sooner than the findings of a walk.
        if (len(self._counts) if self.differences is None else self._counts.total()) >= PROBLEMS_MAX:
            self.require_none()

    def tell_difference(self, subject: str, text: str) -> None:
        if self.differences is not None and (subject, text) not in self._of_buckets:
            if subject.startswith("bucket "):  # each run reads the settings
                self._of_buckets.add((subject, text))
            self.differences.write(printable(f"{subject}: {text}") + "\n")

    def tell_progress(self, report: Report) -> None:
        if time.monotonic() >= self._next_s:
            self._next_s = time.monotonic() + PROGRESS_EVERY_S
            if not report.done.versions:
                log.info("take_over.listing", extra={"versions": report.listed})
                return
            done = report.done.versions + sum(each.present for each in report.buckets.values())
            copied = decimal_size(report.done.size_bytes)
            log.info("take_over.copying", extra={"versions": done, "of": self.total_versions, "copied": copied})

    def require_none(self) -> None:
        """Raises: ConfigError."""
        lines = [
            printable(f"{self._subjects[reason]}{f' and {count - 1} more' * (count > 1)}: {reason}")
            for reason, count in self._counts.items()
        ]
        if lines:
            found = "\n  ".join(lines).replace("--skip ", "server.minio_skip=")
            raise ConfigError(
                f"MinIO's data in {self._volume} cannot be taken over whole:\n  {found}\nMinIO's files are unchanged. "
                "The variable BLEEPSTORE_SERVER_MINIO_SKIP takes several values, with commas between them. Or start "
                f"BleepStore on another volume, and copy what can be copied with: bleepstore migrate {self._volume}"
            )


def log_notes(reports: list[Report]) -> None:
    for text, note in {text: note for each in reports for text, note in each.notes.items()}.items():
        examples = "; ".join(note.examples[:EXAMPLES_MAX])
        log.warning("take_over.difference", extra={"what": text, "count": note.count, "examples": examples})
