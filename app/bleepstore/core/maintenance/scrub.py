"""The scrub: verifies the inline data and the local blobs of every version and upload. It never deletes anything.

An intact blob gets block checksums if it has none, or wrong ones.

It reaches parts through their versions and uploads, so that it can name the objects. The `erasure` backend scrubs its
own blobs (healing/scrub.py). Everything here blocks.
"""

from __future__ import annotations

import errno
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

from bleepstore.core.hooks import ColdCopies, InheritedBlobs
from bleepstore.core.integrity import coverage, damage
from bleepstore.core.integrity.damage import Cursor, Finding, Record
from bleepstore.core.integrity.expected import expected_of, is_intact, seal_of
from bleepstore.core.integrity.readers import VerifyingReader
from bleepstore.core.iterate import bucket_names, parts_of, uploads_of
from bleepstore.core.maintenance.uncopied import Uncopied
from bleepstore.core.objects.read import part_rows
from bleepstore.core.store import Store
from bleepstore.domain import multipart
from bleepstore.domain.blocks import BLOCK_BYTES, BlockHasher
from bleepstore.domain.errors import (
    BlobMissing,
    DamagedData,
    InternalError,
    NoSuchBucket,
    NoSuchUpload,
    ServiceUnavailable,
)
from bleepstore.domain.types import BlobRef, Body, Manifest, Part, Upload, UploadState, Version
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.base import MAIN, name_in

VERSIONS_PAGE: Final = 32
VERDICTS_MAX: Final = 20_000  # remembered, because copies and appended versions share their blobs


@dataclass(slots=True)
class ScrubReport:
    versions_verified: int = 0
    bytes_verified: int = 0
    blobs_repaired: int = 0


class Scrub:
    """One scrub, which begins now or continues at `cursor`. Raises: S3Error, also from every method.

    `on_finding` is called for each damaged version, and for each further damaged part of it.
    """

    def __init__(
        self, store: Store, report: ScrubReport, on_finding: Callable[[Finding], object], cursor: Cursor | None = None
    ) -> None:
        self._store, self._metadata = store, store.metadata
        self._report = report
        self._on_finding = on_finding
        self.uncopied = Uncopied()
        self._cold = store.features.get(ColdCopies)
        if inherited := store.features.get(InheritedBlobs):
            inherited.check()
        record = damage.update(store.metadata, lambda old: old if cursor else old._replace(scrubs=old.scrubs + 1))
        self.cursor = cursor or Cursor(record.scrubs)
        self._listed = record.findings
        self._unsaved: list[Finding] = []
        self._verdicts: dict[BlobRef, str] = {}  # empty for an intact blob

    def steps(self) -> Generator[None]:
        """Run the scrub, and record its result. Yield after each row, and after every few megabytes."""
        while page := _versions(self._metadata, self.cursor.sequence, VERSIONS_PAGE):
            for version in page:
                if version.sequence != self.cursor.sequence:
                    self.cursor = self.cursor._replace(sequence=version.sequence, part=0)
                yield from self._version(version)
                self._report.versions_verified += not (version.is_delete_marker or version.content.origin_ref)
                self.cursor = self.cursor._replace(sequence=version.sequence + 1, part=0)
                yield
        for bucket in bucket_names(self._metadata):
            with suppress(NoSuchBucket):
                yield from self._uploads(bucket)
        self.save(self._finished)

    def save(self, change: Callable[[Record], Record] = lambda record: record) -> Record:
        """Record the findings so far, together with another change."""
        record = damage.update(self._metadata, lambda old: change(old.with_findings(self._unsaved)))
        self._unsaved.clear()
        return record

    def _finished(self, record: Record) -> Record:
        findings = {subject: scrub for subject, scrub in record.findings.items() if scrub >= self.cursor.scrub}
        unlisted = max(self.cursor.found - len(findings), 0) if record.unlisted else 0
        return record._replace(findings=findings, unlisted=unlisted, finished_ms=self._store.date_ms(), cursor=None)

    def _version(self, version: Version) -> Iterator[None]:
        content = version.content
        if content.manifest is not None:
            yield from self._parts(version, content.manifest)
        elif content.origin_ref:
            self.uncopied = self.uncopied.including(version)
        elif content.blob is not None:
            is_needed = partial(damage.is_still_needed, self._metadata, version, content.blob, version)
            yield from self._blob(Finding.of(version, content.blob, ""), version, is_needed)
        elif content.is_inline:
            self._report.bytes_verified += version.size_bytes
            if not is_intact(content.inline, version) and _is_still_damaged(self._metadata, version.sequence):
                self._found(Finding.of(version, None, DamagedData.default))

    def _parts(self, version: Version, manifest: Manifest) -> Iterator[None]:
        numbers = [number for number, _ in multipart.part_sizes(manifest.runs) if number > self.cursor.part]
        parts = part_rows(self._store, manifest, numbers)
        if len(parts) < len(numbers) and _version_at(self._metadata, version.sequence):
            self._found(Finding.of(version, None, "The metadata lacks some of its parts."))
        for part in parts:
            is_needed = partial(damage.is_still_needed, self._metadata, version, part.blob, part)
            yield from self._blob(Finding.of(version, part.blob, ""), part, is_needed)
            self.cursor = self.cursor._replace(part=part.number)
            yield

    def _uploads(self, bucket: str) -> Iterator[None]:
        """Verify the unfinished uploads. They are few and expire, so the cursor has no position among them."""
        for upload in uploads_of(self._metadata, bucket):
            for part in parts_of(self._metadata, upload.upload_id):
                finding = Finding(bucket=bucket, key=upload.key, version_id=None, sequence=0, blob=part.blob, reason="")
                yield from self._blob(finding, part, partial(self._is_still_uploaded, upload, part))
                yield
            yield
        yield

    def _blob(self, finding: Finding, row: Version | Part, is_needed: Callable[[], bool]) -> Iterator[None]:
        """Verify the blob of `finding`, and report that finding if the blob is damaged and still needed."""
        ref = finding.blob
        assert ref is not None
        reason = self._verdicts.get(ref)
        if reason is None:
            reason = yield from self._examine(ref, row)
        if reason and self._cold is not None and self._cold.repair(ref):
            self._report.blobs_repaired += 1
            reason = ""
        if reason:
            if not is_needed():
                return
            self._found(finding._replace(reason=reason))
        if len(self._verdicts) >= VERDICTS_MAX:
            self._verdicts.clear()
        self._verdicts[ref] = reason

    def _examine(self, ref: BlobRef, row: Version | Part) -> Generator[None, None, str]:
        """Return what is wrong with a blob, or an empty string."""
        try:
            body = self._open(ref)
            if body is not None:
                blocks = BlockHasher() if self._keeps_block_checksums(ref, row) else None
                with closing(VerifyingReader(body, expected_of(row), blocks=blocks)) as reader:
                    yield from self._read(reader)
                if blocks is not None:
                    coverage.record(self._store, ref, blocks)
        except BlobMissing:
            return damage.MISSING
        except InternalError as error:
            return error.message
        except ServiceUnavailable as error:
            if self._store.storage.holder(ref).heals:  # the backend's own status reports what it has lost
                return error.message if ref in self._listed else ""
            # One file that the disk cannot open must not stop the scrub for good.
            if getattr(error.__cause__, "errno", None) not in (errno.EIO, errno.EBADMSG):
                raise
            return error.message
        return ""

    def _keeps_block_checksums(self, ref: BlobRef, row: Version | Part) -> bool:
        """An encrypted blob needs none. If a read has recorded some anyway, they are corrected like all others."""
        if seal_of(row) is None:
            return row.size_bytes > BLOCK_BYTES
        return self._store.verified.records.load(self._store.metadata, ref, 0, 1) is not None

    def _open(self, ref: BlobRef) -> Body | None:
        """Open a blob, or return None if the scrub skips it. A blob that was reported as damaged is never skipped."""
        storage = self._store.storage.holder(ref)
        if ref in self._listed:
            return storage.read(ref)
        if self._cold is not None and name_in(ref) == MAIN:
            return self._cold.read_hot(ref)
        return storage.read(ref) if coverage.needs_scrub(self._store, storage) else None

    def _read(self, reader: VerifyingReader) -> Iterator[None]:
        reader.bypass_cache()
        while not reader.is_verified:
            before_bytes = reader.read_bytes
            try:
                reader.advance()
            finally:
                self._report.bytes_verified += reader.read_bytes - before_bytes
            yield

    def _is_still_uploaded(self, upload: Upload, part: Part) -> bool:
        with suppress(NoSuchUpload):
            is_open = self._metadata.upload(upload.bucket, upload.key, upload.upload_id).state is UploadState.OPEN
            return is_open and part in self._metadata.parts(upload.upload_id, part.number, part.number, 1)
        return False

    def _found(self, finding: Finding) -> None:
        damage.announce(self._metadata, finding)
        self._on_finding(finding)
        if finding.blob not in self._verdicts:
            self.cursor = self.cursor._replace(found=self.cursor.found + 1)
            self._unsaved.append(finding)
        if len(self._unsaved) >= damage.LISTED_MAX:
            self.save()


def drop_resolved(metadata: MetadataStore) -> None:
    """Drop the findings whose data has been deleted, and those whose inline data is intact again."""
    findings = damage.read(metadata).findings
    blobs = [each for each in findings if not isinstance(each, int)]
    resolved = {
        *(metadata.unreferenced(blobs) if blobs else ()),
        *(each for each in findings if isinstance(each, int) and not _is_still_damaged(metadata, each)),
    }

    def without(old: Record) -> Record:
        return old._replace(findings={each: scrub for each, scrub in old.findings.items() if each not in resolved})

    damage.update(metadata, without)


def _is_still_damaged(metadata: MetadataStore, sequence: int) -> bool:
    now = _version_at(metadata, sequence)
    return now is not None and not is_intact(now.content.inline, now)


def _version_at(metadata: MetadataStore, sequence: int) -> Version | None:
    return next((each for each in _versions(metadata, sequence, 1) if each.sequence == sequence), None)


def _versions(metadata: MetadataStore, first_sequence: int, limit: int) -> Sequence[Version]:
    """Return versions with their inline data. If the engine finds that data damaged, the version comes without it."""
    try:
        return metadata.scan_versions(first_sequence - 1, limit, inline=True)
    except InternalError:
        return _versions(metadata, first_sequence, 1) if limit > 1 else metadata.scan_versions(first_sequence - 1, 1)
