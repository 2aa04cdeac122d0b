"""Recovers orphans (stored blobs that the metadata does not refer to) as objects in the lost-and-found bucket.

This is for use after the metadata was lost or restored from an old backup.

A blob does not record its object's key or headers, and each part of a large object is a separate blob. Each blob
therefore becomes an object with the key `DAY/REFERENCE`: the date on which the blob was written, and its name in the
backend. The operator has to identify the contents.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from bleepstore import runtime
from bleepstore.auth.authz.resource import POLICY_DOCUMENT
from bleepstore.core.buckets.crud import BucketSpec, create_bucket
from bleepstore.core.gc import quarantine
from bleepstore.core.gc.delete_guard import backends_of
from bleepstore.core.gc.orphans import bare_ref, refs_under_other_names, take_batch
from bleepstore.core.objects import read
from bleepstore.core.store import Store
from bleepstore.domain.config import public_access
from bleepstore.domain.config.names import RECOVERED
from bleepstore.domain.digests import Digests
from bleepstore.domain.errors import BlobMissing, BucketAlreadyExists, BucketAlreadyOwnedByYou, ServiceUnavailable
from bleepstore.domain.names import new_op_id, new_version_id
from bleepstore.domain.policy.private import root_only
from bleepstore.domain.types import Content, NewVersion
from bleepstore.metadata.base import BlobCondemned
from bleepstore.storage.base import BlobInfo, ObjectStorage

BUCKET: Final = "lost-and-found"
BUCKETS_MAX: Final = 100  # the number of bucket names to try if other users may have access to the earlier ones


@dataclass(slots=True)
class AdoptionReport:
    """The result of `adopt_orphans()`, which recovers unreferenced blobs as objects.

    * `salvaged`: the number of blobs that became objects.
    * `young`: the number of blobs that were skipped because they may belong to a request that is still running.
    * `given_up`: the number of blobs that could not be recovered because the garbage collector had already marked them
      for deletion.
    """

    salvaged: int = 0
    size_bytes: int = 0
    young: int = 0
    given_up: int = 0
    bucket: str = ""


Progress = Callable[[AdoptionReport], object]


def adopt_orphans(
    store: Store, owner_id: str, progress: Progress | None = None, *, resumes_deletes: bool = True
) -> AdoptionReport:
    """Recover every orphan (a blob that the metadata does not refer to) as an object in the lost-and-found bucket.

    Then clear each backend's quarantine, the list of orphans that await deletion. If deleting blobs was suspended on a
    backend as a precaution, resume it, unless `resumes_deletes` is false.

    This function is safe to run alongside the server, and can be run again after an interruption.

    Raises: ServiceUnavailable if another server may be using one of the storage locations. That server's blobs would
    look like orphans.
    """
    report = AdoptionReport()
    monitor = store.ownership
    backends = backends_of(store.storage)
    for name in backends:
        if other := monitor.in_dispute(name):
            raise ServiceUnavailable(
                f"{name}: {other}. Stop that server or give it its own storage location, then wait a few minutes. "
                "After `bleepstore cluster recover`, it is usually this server's previous run: just wait two minutes"
            )
    for name, storage in backends.items():
        since_ms = monitor.since_ms()
        for orphans in _orphans(store, name, storage):
            for blob in orphans:
                _adopt(store, owner_id, storage, blob, since_ms, report)
            if progress is not None:
                progress(report)
        quarantine.change(store.metadata, name, lambda _: quarantine.Quarantine())
        if resumes_deletes:
            monitor.resume_deletes(name)
    return report


def _orphans(store: Store, name: str, storage: ObjectStorage) -> Iterator[Sequence[BlobInfo]]:
    """Yield, in batches, the blobs of the backend `name` that the metadata does not refer to.

    One storage location can be known under several backend names. A blob is yielded only if the metadata refers to it
    under none of those names.
    """
    scan = storage.scan(store.now_ms())
    while batch := runtime.offload_scan(take_batch, scan):
        free = store.metadata.unreferenced([blob.ref for blob in batch])
        others = {bare_ref(ref) for ref in refs_under_other_names(store, name, free)}
        wanted = {ref for ref in free if bare_ref(ref) not in others}
        yield [blob for blob in batch if blob.ref in wanted]


def _adopt(
    store: Store, owner_id: str, storage: ObjectStorage, blob: BlobInfo, since_ms: int, report: AdoptionReport
) -> None:
    is_old = store.now_ms() - blob.modified_ms >= store.limits.orphan_grace_s * 1_000
    if not is_old and blob.modified_ms >= since_ms:
        report.young += 1
        return
    digests = Digests()
    try:
        for chunk in read.chunks(storage.threads.offload(storage.read, blob.ref)):
            digests.update(chunk)
    except BlobMissing:
        return
    except ServiceUnavailable:
        if not blob.is_remnant:
            raise
        return  # too little of it is within reach, and an unrelated disk that is missing must not stop the others
    report.bucket = report.bucket or _bucket(store, owner_id)
    day = datetime.fromtimestamp(blob.modified_ms / 1_000, UTC).date().isoformat()
    version = NewVersion(
        bucket=report.bucket,
        key=f"{day}/{blob.ref.replace(':', '/')}",
        version_id=new_version_id(),
        owner_id=owner_id,
        created_ms=blob.modified_ms,
        size_bytes=digests.size_bytes,
        etag=digests.md5_hex(),
        content=Content(blob=blob.ref),
    )
    try:
        store.metadata.publish(version, None, new_op_id())
    except BlobCondemned:
        report.given_up += 1
        return
    report.salvaged += 1
    report.size_bytes += digests.size_bytes


def _bucket(store: Store, owner_id: str) -> str:
    """Return a bucket that only root can use, because the blobs may be any tenant's."""
    blocked = public_access.dump(public_access.BLOCKS_ALL)
    # No client can write the document RECOVERED, so nobody can prepare a bucket that passes for ours.
    more = {RECOVERED: "fsck --adopt", public_access.DOCUMENT: blocked}
    for number in range(1, BUCKETS_MAX + 1):
        name = BUCKET if number == 1 else f"{BUCKET}-{number}"
        policy = root_only(name)
        with suppress(BucketAlreadyOwnedByYou, BucketAlreadyExists):
            create_bucket(store, BucketSpec(name, owner_id, policy=policy), more)
        bucket = store.metadata.bucket(name)
        if bucket.owner_id == owner_id and (more | {POLICY_DOCUMENT: policy}).items() <= bucket.documents.items():
            return name
    raise ServiceUnavailable(
        f"no bucket can be created: {BUCKET} and {BUCKETS_MAX - 1} similar names are taken by buckets that other users "
        "may have access to"
    )
