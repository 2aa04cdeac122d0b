"""The system property "damage": what reads and scrubs have found, and how far the background scrub has come.

Scrubs are numbered. A finding carries the number of the newest scrub that had begun when it was last seen, so a complete
scrub can drop exactly those findings that it did not confirm.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from logging import getLogger
from typing import Final, NamedTuple

from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import BlobRef, Part, Version
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.system_property import compact_json

LISTED_MAX: Final = 100
MISSING: Final = "The stored data is missing."

Subject = BlobRef | int  # a blob, or the sequence number of a version whose damage is in the metadata

_log = getLogger("bleepstore.scrub")


class Finding(NamedTuple):
    """A damaged blob and one version that needs it. If `blob` is None, the version's inline data is damaged."""

    bucket: str
    key: str
    version_id: str | None  # None for a part of an unfinished upload
    sequence: int
    blob: BlobRef | None
    reason: str

    @classmethod
    def of(cls, version: Version, blob: BlobRef | None, reason: str) -> Finding:
        return cls(
            bucket=version.bucket, key=version.key, version_id=version.version_id, sequence=version.sequence, blob=blob,
            reason=reason,
        )  # fmt: skip

    @property
    def subject(self) -> Subject:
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
    findings: dict[Subject, int]  # the newest LISTED_MAX, each with the number of a scrub
    unlisted: int = 0  # at least this many more were found
    scrubs: int = 0
    finished_ms: int | None = None
    cursor: Cursor | None = None  # of the unfinished background scrub

    @property
    def damaged(self) -> int:
        return len(self.findings) + self.unlisted

    def with_findings(self, new: Sequence[Finding]) -> Record:
        return self.with_subjects(each.subject for each in new)

    def with_subjects(self, new: Iterable[Subject]) -> Record:
        merged = list((self.findings | dict.fromkeys(new, self.scrubs)).items())
        return self._replace(findings=dict(merged[-LISTED_MAX:]), unlisted=max(self.unlisted, len(merged) - LISTED_MAX))


def read(metadata: MetadataStore) -> Record:
    return _loaded(properties.DAMAGE.text(metadata))


def update(metadata: MetadataStore, change: Callable[[Record], Record]) -> Record:
    """Change the record atomically, and return the result. `change` may be called several times. Raises: S3Error."""
    return properties.DAMAGE.encoded(_loaded, _dumped).update(metadata, change)


def is_listed(metadata: MetadataStore, ref: BlobRef) -> bool:
    return f'"{ref}"' in properties.DAMAGE.read(metadata)


def is_still_needed(metadata: MetadataStore, version: Version, ref: BlobRef, row: Version | Part) -> bool:
    """Read a blob's rows again, because a delete or a move may have freed the blob in the meantime."""
    now = next(iter(metadata.scan_versions(version.sequence - 1, 1)), None)
    if now is None or now.sequence != version.sequence:
        return False
    if (manifest := now.content.manifest) is not None and isinstance(row, Part):
        return any(part.blob == ref for part in metadata.parts(manifest.upload_id, row.number, row.number, 1))
    return now.content.blob == ref


def report(metadata: MetadataStore, finding: Finding) -> None:
    """Log and record the damage that a read has found."""
    announce(metadata, finding)
    with suppress(S3Error):  # the caller is about to raise the more important error
        update(metadata, lambda record: record.with_findings([finding]))


def announce(metadata: MetadataStore, finding: Finding) -> None:
    """Log a finding. If the damage is in the metadata, tell the engine, which may have other copies."""
    _log.error("object.damaged", extra=finding.to_json())
    if finding.blob is None:
        metadata.suspect_damage()


def _dumped(record: Record) -> str:
    return compact_json(record._asdict() | {"findings": list(record.findings.items())})


def _loaded(text: str | None) -> Record:
    if text is None:
        return Record({})
    fields = json.loads(text)
    findings = dict(fields["findings"])
    cursor = fields["cursor"] and Cursor(*fields["cursor"])
    return Record(findings, fields["unlisted"], fields["scrubs"], fields["finished_ms"], cursor)
