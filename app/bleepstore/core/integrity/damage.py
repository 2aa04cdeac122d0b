"""The system property "damage": what reads and scrubs have found, and how far the background scrub has come.

Scrubs are numbered. A finding carries the number of the newest scrub that had begun when it was last seen, so a complete
scrub can drop exactly those findings that it did not confirm.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from contextlib import suppress
from logging import getLogger
from typing import Final, NamedTuple

from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import BlobRef, Version
from bleepstore.metadata.base import MetadataStore, attempts_at

NOTE: Final = "damage"
LISTED_MAX: Final = 100
KEY_MAX_BYTES: Final = 256  # longer keys are shortened, so that the property fits into a row of every engine

_log = getLogger("bleepstore.scrub")


class Finding(NamedTuple):
    """A damaged blob and one version that needs it. If `blob` is None, the version's inline data is damaged."""

    bucket: str
    key: str
    version_id: str
    sequence: int
    blob: BlobRef | None
    reason: str
    scrub: int = 0

    @classmethod
    def of(cls, version: Version, blob: BlobRef | None, reason: str) -> Finding:
        return cls(version.bucket, version.key, version.version_id, version.sequence, blob, reason)

    @property
    def subject(self) -> BlobRef | int:
        return self.blob or self.sequence

    def to_json(self) -> dict[str, str | None]:
        return {name: getattr(self, name) for name in ("bucket", "key", "version_id", "blob", "reason")}


class Cursor(NamedTuple):
    """A scrub's position: it has verified the versions before `sequence`, and that version's parts up to `part`."""

    scrub: int
    sequence: int = 1
    part: int = 0
    found: int = 0


class Record(NamedTuple):
    findings: tuple[Finding, ...] = ()  # the newest LISTED_MAX
    unlisted: int = 0  # at least this many more were found
    scrubs: int = 0
    finished_ms: int | None = None
    cursor: Cursor | None = None  # of the unfinished background scrub

    @property
    def damaged(self) -> int:
        return len(self.findings) + self.unlisted

    def with_findings(self, new: Sequence[Finding]) -> Record:
        merged = {each.subject: each for each in self.findings}
        for each in new:
            key = each.key.encode()[:KEY_MAX_BYTES].decode(errors="ignore")
            merged[each.subject] = each._replace(key=key if key == each.key else f"{key}…", scrub=self.scrubs)
        unlisted = max(self.unlisted, len(merged) - LISTED_MAX)
        return self._replace(findings=tuple(merged.values())[-LISTED_MAX:], unlisted=unlisted)


def read(metadata: MetadataStore) -> Record:
    return _loaded(metadata.note(NOTE))


def update(metadata: MetadataStore, change: Callable[[Record], Record]) -> Record:
    """Change the record atomically, and return the result. `change` may be called several times. Raises: S3Error."""
    for _ in attempts_at("the record of damage"):
        text = metadata.note(NOTE)
        old = _loaded(text)
        new = change(old)
        if new == old or not metadata.keeps_notes:
            break
        if metadata.put_note(NOTE, json.dumps(new._asdict(), ensure_ascii=False), text):
            break
    return new


def is_listed(metadata: MetadataStore, ref: BlobRef) -> bool:
    return f'"{ref}"' in (metadata.note(NOTE) or "")


def report(metadata: MetadataStore, finding: Finding) -> None:
    """Log and record the damage that a read has found."""
    log(finding)
    with suppress(S3Error):  # the caller is about to raise the more important error
        update(metadata, lambda record: record.with_findings([finding]))


def log(finding: Finding) -> None:
    _log.error("object.damaged", extra=finding.to_json())


def _loaded(text: str | None) -> Record:
    if text is None:
        return Record()
    fields = json.loads(text)
    findings = tuple(Finding(*each) for each in fields["findings"])
    cursor = fields["cursor"] and Cursor(*fields["cursor"])
    return Record(findings, fields["unlisted"], fields["scrubs"], fields["finished_ms"], cursor)
