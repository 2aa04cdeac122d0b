"""Updates the metadata in a key-value engine when a blob moves to another storage backend.

After the blob has been copied, the object version or upload part that uses the blob is changed to refer to the copy.
"""

from __future__ import annotations

import dataclasses
import time
from collections import Counter
from collections.abc import Sequence
from functools import partial
from math import inf

from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.types import BlobRef, Checksum, Content, Manifest, Part, Upload, UploadState, Version
from bleepstore.metadata.base import BlobCondemned
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.key_rows import History
from bleepstore.metadata.kv.keyspace import Transaction
from bleepstore.metadata.kv.rows import (
    RefCount,
    UploadRow,
    dump,
    dump_part,
    dump_upload,
    load,
    load_bucket,
    load_part,
    load_ref_count,
    load_upload,
)
from bleepstore.metadata.kv.uploads import Uploads

PARTS_SLICE = 20  # part rows that one commit copies. Each changes up to four rows, all within BATCH_MAX.


class BlobMoves(Uploads):
    def remember_backend(self, name: str) -> None:
        def attempt() -> None:
            tx = self._in(layout.CATALOGUE)
            value = tx.get(layout.BACKENDS)
            names = set(load(value) if value else ())
            if name not in names:
                tx.put(layout.BACKENDS, dump(sorted({*names, name})))
                tx.commit()

        self._retried(attempt)

    def backends(self) -> Sequence[str]:
        value = self._value(layout.CATALOGUE, layout.BACKENDS)
        names: list[str] = load(value) if value else []
        return names

    def fill_blob(
        self, version: Version, new: BlobRef, checksum: Checksum | None, now_ms: int, *, sure_until_s: float = inf
    ) -> bool:
        return self._retried(partial(self._move_blob, version, new, checksum, now_ms, sure_until_s))

    def _move_blob(
        self, version: Version, new: BlobRef, checksum: Checksum | None, now_ms: int, sure_until_s: float
    ) -> bool:
        try:
            tx, row = self._change_in(version.bucket)
        except NoSuchBucket:
            return False
        history = History(tx, row, version.key)
        stored = history.named(version.version_id)
        old = version.content.blob
        if stored is None or stored.sequence != version.sequence or old is None:
            return False
        if stored.content.blob != old:
            return stored.content.blob == new
        if old == new:
            return True
        counts = self._exchange(tx, old, new, row.bucket.id, sure_until_s)
        self._count(tx, row.bucket, counts, now_ms)
        history.put(stored._replace(content=stored.content._replace(blob=new), checksum=checksum or stored.checksum))
        tx.commit()
        return True

    def move_part(self, upload_id: str, part: Part, new: BlobRef, now_ms: int, *, sure_until_s: float = inf) -> bool:
        home = self._content(layout.upload_content(upload_id)).home
        attempt = partial(self._move_part, home or 0, upload_id, part, new, now_ms, sure_until_s)
        return home is not None and self._retried(attempt)

    def _move_part(self, home: int, upload_id: str, part: Part, new: BlobRef, now_ms: int, sure_until_s: float) -> bool:
        tx = self._in(layout.bucket_scope(home))
        value = tx.get(layout.BUCKET)
        if value is None:
            return False
        row = load_bucket(value)
        # A deleted bucket's scope remains while it contains parts, because versions in other buckets may use them.
        if not self._has_parts(tx, upload_id, is_deleted=row.is_deleted):
            return False
        row_key = layout.part(upload_id, part.number)
        value = tx.get(row_key)
        stored = load_part(value) if value else None
        if stored is None or stored.blob != part.blob:
            return stored is not None and stored.blob == new
        if part.blob == new:
            return True
        self._count(tx, row.bucket, self._exchange(tx, part.blob, new, home, sure_until_s), now_ms)
        tx.put(row_key, dump_part(dataclasses.replace(stored, blob=new)))
        tx.commit()
        return True

    def shares_parts(self, bucket: str, upload_id: str) -> bool:
        # A bucket counts as soon as it has registered, because its reference may be committed at any moment.
        holders = self._content(layout.upload_content(upload_id)).holders
        try:
            return bool(set(holders) - {self._read_bucket(bucket).id})
        except NoSuchBucket:
            return bool(holders)

    def copy_parts(self, version: Version, numbers: Sequence[int], upload_id: str, expires_ms: int) -> None:
        assert version.content.manifest is not None
        self._retried(partial(self._create_copy, version, upload_id, expires_ms))
        for at in range(0, len(numbers), PARTS_SLICE):
            some = numbers[at : at + PARTS_SLICE]
            found = self.parts(version.content.manifest.upload_id, some[0], some[-1], layout.PART_NUMBER_MAX)
            parts = [part for part in found if part.number in some]
            self._retried(partial(self._add_parts, version.bucket, upload_id, parts, expires_ms))

    def _create_copy(self, version: Version, upload_id: str, expires_ms: int) -> None:
        tx, row = self._change_in(version.bucket)
        content, owner_id = layout.upload_content(upload_id), version.owner_id
        if tx.get(layout.UPLOAD + upload_id.encode()) is not None:
            return  # a retry
        self._register(content, row.bucket.id, home=row.bucket.id)
        upload = Upload(
            upload_id=upload_id, bucket=version.bucket, key=version.key, owner_id=owner_id, initiator_id=owner_id,
            created_ms=version.modified_ms, state=UploadState.COMPLETED,
        )  # fmt: skip
        tx.put(layout.UPLOAD + upload_id.encode(), dump_upload(UploadRow(upload)))
        garbage = self._add_garbage(tx, row.bucket, "manifest", upload_id, expires_ms)
        self._put_ref_count(tx, content, RefCount(0, garbage))
        tx.commit()

    def _add_parts(self, bucket: str, upload_id: str, parts: Sequence[Part], now_ms: int) -> None:
        tx, row = self._change_in(bucket)
        # The sweep fences this count before it deletes any part, and that makes this commit fail.
        ref_count = load_ref_count(tx.get(layout.REF_COUNT + layout.upload_content(upload_id)))
        if ref_count.is_fenced or ref_count.garbage is None:
            raise BlobCondemned
        counts = Counter[bytes]()
        for part in parts:
            if tx.get(layout.part(upload_id, part.number)) is None:  # otherwise this is a retry
                self._register(layout.blob_content(part.blob), row.bucket.id)
                counts[layout.blob_content(part.blob)] += 1
                tx.put(layout.part(upload_id, part.number), dump_part(part))
        self._count(tx, row.bucket, counts, now_ms)
        tx.commit()

    def move_manifest(self, version: Version, upload_id: str, now_ms: int) -> bool:
        return self._retried(partial(self._move_manifest, version, upload_id, now_ms))

    def _move_manifest(self, version: Version, upload_id: str, now_ms: int) -> bool:
        old = version.content.manifest
        assert old is not None
        try:
            tx, row = self._change_in(version.bucket)
        except NoSuchBucket:
            return False
        history, new = History(tx, row, version.key), Manifest(upload_id, old.runs)
        stored = history.named(version.version_id)
        if stored is None or stored.sequence != version.sequence:
            return False
        if stored.content.manifest != old:
            return stored.content.manifest == new
        content = layout.upload_content(upload_id)
        self._register(content, row.bucket.id)
        self._count(tx, row.bucket, {content: 1, layout.upload_content(old.upload_id): -1}, now_ms)
        history.put(stored._replace(content=Content(manifest=new)))
        tx.commit()
        return True

    def _has_parts(self, tx: Transaction, upload_id: str, *, is_deleted: bool) -> bool:
        """Return whether a multipart upload's parts are still needed.

        The parts of a completed upload are needed because they hold the object's data. The parts of an open upload are
        needed only while its bucket exists. `is_deleted` says whether the bucket has been deleted.
        """
        # Reading the row in `tx` makes that transaction fail with a conflict if the upload is aborted concurrently.
        value = tx.get(layout.UPLOAD + upload_id.encode())
        upload = load_upload(value, "") if value else None
        if upload is None or upload.is_aborted:
            return False
        return upload.upload.state is UploadState.COMPLETED or not is_deleted

    def _exchange(
        self, tx: Transaction, old: BlobRef, new: BlobRef, bucket_id: int, sure_until_s: float
    ) -> Counter[bytes]:
        """Prepare to replace the blob `old` with its copy `new`, and return the changes to their reference counts.

        This also registers the bucket as a user of `new`, so that garbage collection keeps `new` while the bucket
        refers to it.

        Raises: BlobCondemned if garbage collection may already have marked `new` for deletion.
        """
        content = layout.blob_content(new)
        if time.monotonic() >= sure_until_s and not load_ref_count(tx.get(layout.REF_COUNT + content)).count:
            raise BlobCondemned
        self._register(content, bucket_id)
        return Counter({content: 1, layout.blob_content(old): -1})
