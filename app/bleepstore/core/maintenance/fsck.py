"""fsck: compares the metadata with the storage, to find missing blobs and unreferenced blobs.

fsck is read-only, works in batches, and runs with or without a server. It confirms each problem before reporting it,
because a live store can change between two reads.

The metadata engine's own integrity check runs first. Three passes follow: over the object versions (by sequence
number), over the parts of multipart uploads (by upload id and part number), and over the blobs in the storage.
"""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from bleepstore import runtime
from bleepstore.core.encryption.selection import is_md5
from bleepstore.core.gc import quarantine
from bleepstore.core.gc.delete_guard import backends_of
from bleepstore.core.gc.orphans import bare_ref, refs_under_other_names, take_batch
from bleepstore.core.integrity.expected import ExpectedContent, Problem, expected_of
from bleepstore.core.iterate import parts_of
from bleepstore.core.maintenance import fsck_blobs
from bleepstore.core.maintenance.uncopied import Uncopied
from bleepstore.core.store import Store
from bleepstore.domain import digests, multipart
from bleepstore.domain.errors import NoSuchBucket, NoSuchVersion, S3Error
from bleepstore.domain.types import REPLICA, GarbageKind, Manifest, Part, Version
from bleepstore.storage.base import MAIN, BlobInfo, ObjectStorage

ROWS_PER_BATCH = 100
FINDINGS_MAX = 1_000  # the number of findings kept in the report; all findings are counted
GARBAGE_ROWS_MAX = 100_000
_FAR_FUTURE_MS = 1 << 53


class Severity(enum.IntEnum):
    INFO = 0  # nothing to do
    WARNING = 1  # no object is damaged; the sweep or the operator has something to do
    ERROR = 2  # an object does not match its row


@dataclass(frozen=True, slots=True)
class Finding:
    severity: Severity
    # One of "missing", "length", "digest", "checksum", "unreadable", "manifest", "metadata", "orphan",
    # "place" (deletes are suspended in a storage location), "name", "condemned", "suspended" (see gc/quarantine.py).
    kind: str
    where: str
    detail: str = ""


@dataclass(slots=True)
class FsckReport:
    """The counters and findings of an fsck run."""

    versions: int = 0
    parts: int = 0
    blobs: int = 0
    bytes_read: int = 0
    errors: int = 0
    orphans: int = 0  # older than the grace period: the sweep deletes them after their quarantine
    young_orphans: int = 0  # younger than the grace period, so they may still be published
    counts: Counter[str] = field(default_factory=Counter)  # findings by kind
    findings: list[Finding] = field(default_factory=list)  # the first FINDINGS_MAX
    uncopied: Uncopied = field(default_factory=Uncopied)

    @property
    def exit_code(self) -> int:
        """Return fsck's exit status: 2 if it found errors, 1 if it found only unreferenced blobs, and otherwise 0.

        An unreferenced blob (an orphan) counts only once it is `storage.orphan_grace_s` seconds old. While
        deletes are suspended, it also counts if it is older than the last start of a server.
        """
        if self.errors:
            return 2
        return 1 if self.orphans else 0

    def add(self, finding: Finding) -> None:
        self.counts[finding.kind] += 1
        self.errors += finding.severity is Severity.ERROR
        if len(self.findings) < FINDINGS_MAX:
            self.findings.append(finding)


Progress = Callable[[FsckReport], object]


def fsck(store: Store, progress: Progress | None = None, *, verify_bytes: bool = True) -> FsckReport:
    """Check that the metadata and the stored blobs agree, and return a report.

    If `verify_bytes` is False, only each blob's existence and length are checked. `progress` is called after every
    batch.

    Problems are listed in the report. Only errors that prevent the check are raised, such as an unavailable metadata
    engine or storage backend.
    """
    report = FsckReport()
    run = _Run(store, report, verify_bytes)
    for run_pass in (run.metadata, run.versions, run.parts, run.blobs):
        for _ in run_pass():
            if progress is not None:
                progress(report)
    return report


class _Run:
    """One run of fsck. Each of its checking passes is a generator method, which yields control after every batch."""

    def __init__(self, store: Store, report: FsckReport, verify_bytes: bool) -> None:
        self._store = store
        self._report = report
        self._verify_bytes = verify_bytes

    def metadata(self) -> Iterator[None]:
        for sentence in self._store.metadata.verify():
            self._report.add(Finding(Severity.ERROR, "metadata", "", sentence))
        yield

    # -- versions ------------------------------------------------------------------------------------------------

    def versions(self) -> Iterator[None]:
        metadata, after = self._store.metadata, 0
        while rows := metadata.scan_versions(after, ROWS_PER_BATCH, inline=self._verify_bytes):
            for row in rows:
                self._version(row)
                self._report.versions += 1
                self._report.uncopied = self._report.uncopied.including(row)
                after = row.sequence
            yield

    def _version(self, row: Version) -> None:
        problems = self._problems_of(row)
        if problems and row.content.manifest is not None:
            problems = self._problems_of(row)  # retry, because parts can move to another backend between two reads
        if problems and self._is_unchanged(row):
            for problem in problems:
                self._report.add(Finding(Severity.ERROR, problem.kind, _name(row), problem.detail))

    def _problems_of(self, row: Version) -> list[Problem]:
        where = row.content
        if row.is_delete_marker or where.origin_ref:
            return []
        if where.manifest is not None:
            return self._problems_of_manifest(row, where.manifest)
        expected = expected_of(row)
        if where.blob is not None:
            return self._examine(where.blob, expected, self._verify_bytes)
        if not where.is_inline:
            return [Problem("missing", "the row names no content")]
        if not self._verify_bytes:
            return []
        if where.inline is None:
            return [Problem("missing", "the inline bytes are not there")]
        self._report.bytes_read += len(where.inline)
        return fsck_blobs.compare(where.inline, expected)[0]

    def _problems_of_manifest(self, row: Version, manifest: Manifest) -> list[Problem]:
        problems: list[Problem] = []
        etags: list[str] = []
        for run in manifest.runs:
            first, end = run.first_number, run.first_number + run.count
            parts = {part.number: part for part in parts_of(self._store.metadata, manifest.upload_id, first, end - 1)}
            for expected in range(first, end):
                part = parts.get(expected)
                if part is None:
                    problems.append(Problem("manifest", f"part {expected} has no row"))
                elif part.size_bytes != run.size_bytes:
                    problems.append(
                        Problem("manifest", f"part {expected} has {part.size_bytes} bytes, not {run.size_bytes}")
                    )
                else:
                    etags.append(part.etag)
                    # The `parts` pass verifies the contents. This checks only that each object's parts exist.
                    problems += self._examine(part.blob, expected_of(part), verify_bytes=False)
        if multipart.total_size_bytes(manifest.runs) != row.size_bytes:
            problems.append(Problem("manifest", f"the parts' sizes do not add up to {row.size_bytes}"))
        # A replica keeps the ETag of its original, whose parts have other ETags unless both are MD5s.
        is_derived = is_md5(row.encryption) and row.attributes.replication_status != REPLICA
        # The replica of an origin's object has one part or new ones, and its copies are not marked as replicas.
        is_derived = is_derived and len(etags) > 1 and row.etag.endswith(f"-{len(etags)}")
        if not problems and is_derived and digests.multipart_etag(etags) != row.etag:
            problems.append(Problem("digest", f"the ETag is not that of its {len(etags)} parts"))
        return problems

    def _is_unchanged(self, row: Version) -> bool:
        """Return whether the version in `row` still exists with the same content.

        fsck calls this before it reports a problem. If a client has deleted or replaced the version since fsck read the
        row, a missing blob is to be expected and is not a sign of damage.
        """
        try:
            now = self._store.metadata.look_up(row.bucket, row.key, row.version_id).version
        except NoSuchBucket, NoSuchVersion:
            return False
        if now is None:
            return False
        return (now.content.blob, now.content.manifest, now.content.is_inline, now.etag) == (
            row.content.blob, row.content.manifest, row.content.is_inline, row.etag,
        )  # fmt: skip

    # -- parts ---------------------------------------------------------------------------------------------------

    def parts(self) -> Iterator[None]:
        after = ("", 0)
        while rows := self._store.metadata.scan_parts(after, ROWS_PER_BATCH):
            for upload_id, part in rows:
                self._part(upload_id, part)
                self._report.parts += 1
                after = (upload_id, part.number)
            yield

    def _part(self, upload_id: str, part: Part) -> None:
        problems = self._examine(part.blob, expected_of(part), self._verify_bytes)
        if not problems or not self._is_part_unchanged(upload_id, part):
            return
        for problem in problems:
            severity = Severity.ERROR
            if problem.kind == "missing":
                # A killed sweep can leave part rows whose blobs are already deleted, which is harmless. Missing parts
                # of live objects were reported by the `versions` pass.
                severity = self._severity_of_missing(upload_id)
            kind = problem.kind if severity is Severity.ERROR else "condemned"
            self._report.add(Finding(severity, kind, f"upload {upload_id} part {part.number}", problem.detail))

    def _is_part_unchanged(self, upload_id: str, part: Part) -> bool:
        now = self._store.metadata.parts(upload_id, part.number, part.number, 1)
        return bool(now) and now[0].blob == part.blob

    def _severity_of_missing(self, upload_id: str) -> Severity:
        rows = self._store.metadata.garbage(_FAR_FUTURE_MS, GARBAGE_ROWS_MAX)
        if any(row.ref == upload_id for row in rows):
            return Severity.INFO
        # A deleted bucket's garbage row does not list the bucket's open uploads, so this upload may be one of them.
        return Severity.INFO if any(row.kind is GarbageKind.BUCKET for row in rows) else Severity.ERROR

    # -- blobs ---------------------------------------------------------------------------------------------------

    def blobs(self) -> Iterator[None]:
        for name, storage in backends_of(self._store.storage).items():
            yield from self._blobs_on(name, storage)

    def _blobs_on(self, name: str, storage: ObjectStorage) -> Iterator[None]:
        gate = self._store.ownership
        doubted_until_ms = 0  # a blob from before this time may have lost its row
        if why := gate.why_suspended(name):
            doubted_until_ms = gate.since_ms()
            detail = (
                f"{why}. Blobs without an object may belong to newer metadata; fsck --adopt turns them into objects"
            )
            self._report.add(Finding(Severity.WARNING, "place", f"back end {name}", detail))
        kept = quarantine.read(self._store.metadata, name)
        if kept.is_suspended:
            self._report.add(Finding(Severity.WARNING, "suspended", f"back end {name}", kept.advice()))
        now_ms = self._store.now_ms()
        scan = storage.scan_roughly(now_ms)
        while batch := self._next_blobs(name, scan):
            free = self._store.metadata.unreferenced([blob.ref for blob in batch])
            others = {bare_ref(ref) for ref in refs_under_other_names(self._store, name, free)}
            for blob in batch:
                self._report.blobs += 1
                if bare_ref(blob.ref) in others:
                    detail = (
                        f"the metadata has this blob under a backend name other than {name}: was the backend renamed?"
                    )
                    self._report.add(Finding(Severity.ERROR, "name", f"blob {blob.ref}", detail))
                elif blob.ref in free:
                    self._orphan(
                        blob, now_ms, is_kept=kept.has(blob.ref), is_doubted=blob.modified_ms < doubted_until_ms
                    )
            yield

    def _next_blobs(self, name: str, scan: Iterator[BlobInfo]) -> Sequence[BlobInfo]:
        """Return the next batch of blobs from a backend's scan.

        If the scan of the main backend fails, raise the error. If the scan of any other backend fails, record the
        failure as a finding and return no blobs.
        """
        try:
            return runtime.offload_scan(take_batch, scan)
        except (S3Error, OSError) as error:
            if name == MAIN:
                raise
            self._report.add(Finding(Severity.ERROR, "unreadable", f"back end {name}", str(error)))
            return ()

    def _orphan(self, blob: BlobInfo, now_ms: int, *, is_kept: bool, is_doubted: bool) -> None:
        if blob.is_remnant and not is_doubted:  # a lost write also looks like one if a disk missed it
            detail = "a disk was away when the blob was deleted; the sweep removes the rest"
            self._report.add(Finding(Severity.INFO, "remnant", f"blob {blob.ref}", detail))
            return
        age_s = (now_ms - blob.modified_ms) // 1_000
        is_old = is_doubted or age_s >= self._store.limits.orphan_grace_s
        if is_old:
            self._report.orphans += 1
        else:
            self._report.young_orphans += 1
        severity = Severity.WARNING if is_old else Severity.INFO
        detail = f"{blob.size_bytes} bytes, {age_s} s old"
        if is_doubted:
            detail += "; its object may have been lost with the metadata: fsck --adopt makes an object of it"
        elif is_kept:
            detail += "; in quarantine: fsck --adopt makes an object of it"
        self._report.add(Finding(severity, "orphan", f"blob {blob.ref}", detail))

    def _examine(self, ref: str, expected: ExpectedContent, verify_bytes: bool) -> list[Problem]:
        problems, size_bytes = runtime.offload_scan(
            fsck_blobs.examine, self._store.storage, ref, expected, verify_bytes
        )
        self._report.bytes_read += size_bytes
        return problems


def _name(row: Version) -> str:
    return f"{row.bucket}/{row.key} version {row.version_id}"
