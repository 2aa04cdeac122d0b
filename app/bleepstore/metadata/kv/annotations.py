"""Object annotations in a key-value store. They are stored with their bucket's rows (prefixes j, n, y in layout.py).

A version can have more annotations than one commit can delete, so deleting a version leaves its annotations behind.
`drop_annotations` deletes them later. It first waits for a grace period, because a request that is copying the version
may still be reading them.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial

from bleepstore.domain.annotations import COUNT_MAX, Annotation, AnnotationLimitExceeded
from bleepstore.domain.encryption import Seal
from bleepstore.domain.errors import ConditionalRequestConflict, InternalError, NoSuchVersion, ObjectLocked
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import Checksum, Condition, NewVersion, Published, Version
from bleepstore.metadata.base import MetadataStore, after_commit, attempts_at
from bleepstore.metadata.features.annotations import STAGED_MS
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.feed import Feed
from bleepstore.metadata.kv.key_rows import check_writable
from bleepstore.metadata.kv.keyspace import BATCH_MAX, Transaction
from bleepstore.metadata.kv.layout import ANNOTATED, ANNOTATION, PAYLOAD
from bleepstore.metadata.kv.rows import dump, load, load_version


class KeyedAnnotations(Feed, MetadataStore):
    """Implements the engine methods for object annotations (`Annotations`) on a key-value store."""

    def put_annotation(self, version: Version, new: Annotation, payload: bytes, op_id: str) -> None:
        self._put_annotation(version, new, payload, op_id, staged_ms=0)

    def _put_annotation(
        self, version: Version, new: Annotation, payload: bytes, op_id: str, staged_ms: int, *, is_copy: bool = False
    ) -> None:
        def attempt() -> None:
            tx, row = self._change_in(version.bucket)
            if not (staged_ms or is_copy):  # a copy completes a write that the bucket has accepted
                check_writable(row)
            if not staged_ms and tx.get(layout.BY_SEQUENCE + layout.number(version.sequence)) is None:
                raise NoSuchVersion(Key=version.key, VersionId=version.version_id)
            row_key = _annotation_key(version.sequence, new.name)
            old, count = tx.get(row_key), _count(tx, version.sequence)
            if old is not None:
                self._drop_payload(tx, old)
            elif count >= COUNT_MAX:
                raise AnnotationLimitExceeded
            # Write the count even if it is unchanged, so that concurrent changes to a version's annotations conflict.
            tx.put(ANNOTATED + layout.number(version.sequence), dump([count + (old is None), staged_ms]))
            number = self._sequence(row.bucket)
            chunks = range(0, len(payload), self._keyspace.value_max_bytes)
            for chunk, start in enumerate(chunks):
                tx.put(_chunk_key(number, chunk), payload[start : start + self._keyspace.value_max_bytes])
            tx.put(row_key, dump([*new, number, len(chunks)]))
            if not staged_ms:
                self._log(tx, row, op_id, "put_annotation", version.key, version.version_id)
            tx.commit()

        self._retried(attempt)

    def annotation(self, version: Version, name: str) -> tuple[Annotation, bytes] | None:
        scope, missing = self._scope_of(version), b""
        for _ in attempts_at("the annotation"):
            value = self._value(scope, _annotation_key(version.sequence, name))
            if value is None:
                break
            *_, number, count = load(value)
            chunks = [self._value(scope, _chunk_key(number, chunk)) for chunk in range(count)]
            found = [chunk for chunk in chunks if chunk is not None]
            if len(found) == count:
                return _annotation(value), b"".join(found)
            if value == missing:
                raise InternalError("The text of the annotation is lost.")
            # A chunk is missing, probably because the annotation was replaced during the read, so start again.
            missing = value
        return None

    def annotations(self, version: Version, prefix: str, after: str, limit: int) -> Sequence[Annotation]:
        tag = ANNOTATION + layout.number(version.sequence)
        start = max(tag + prefix.encode(), tag + after.encode() + b"\x00" if after else b"")
        end = layout.prefix_end(tag + prefix.encode())
        if start >= end:
            return []
        return [
            _annotation(entry.value) for _, entry in self._keyspace.scan(self._scope_of(version), start, end, limit)
        ]

    def possibly_annotated(self, versions: Sequence[Version]) -> Sequence[Version]:
        if not versions:
            return ()
        keys = [ANNOTATED + layout.number(each.sequence) for each in versions]
        rows = self._keyspace.scan(self._scope_of(versions[0]), min(keys), max(keys) + b"\x00", len(keys))
        found, known_until = dict(rows), rows[-1][0] if len(rows) == len(keys) else max(keys)
        return [each for each, key in zip(versions, keys, strict=True) if key in found or key > known_until]

    def delete_annotation(
        self, version: Version, name: str, now_ms: int, op_id: str, *, bypasses_governance: bool = False
    ) -> None:
        def attempt() -> None:
            tx, row = self._change_in(version.bucket)
            check_writable(row)
            row_key = _annotation_key(version.sequence, name)
            old, key = tx.get(row_key), tx.get(layout.BY_SEQUENCE + layout.number(version.sequence))
            if old is None or key is None:
                return
            value = tx.get(layout.VERSION + layout.ended(version.key) + layout.newest_first(version.sequence))
            lock = load_version(value, version.bucket, is_current=False).lock if value else None
            if lock is not None and lock.protects(now_ms, bypasses_governance=bypasses_governance):
                raise ObjectLocked
            self._drop_payload(tx, old)
            tx.delete(row_key)
            tx.put(ANNOTATED + layout.number(version.sequence), dump([_count(tx, version.sequence) - 1, 0]))
            self._log(tx, row, op_id, "delete_annotation", version.key, version.version_id)
            tx.commit()

        self._retried(attempt)

    def publish_annotated(self, new: NewVersion, condition: Condition | None, op_id: str, source: Version) -> Published:
        """Commit the new object version `new`, then copy the annotations of `source` to it.

        The annotations are copied one at a time, because they do not fit into one commit.
        """
        scope, sequence = self._scope_of(source), layout.number(source.sequence)
        if self._value(scope, layout.BY_SEQUENCE + sequence) is None:
            value = self._value(scope, ANNOTATED + sequence)
            if value is None or not load(value)[1]:
                raise ConditionalRequestConflict
        published = self.publish(new, condition, op_id)
        copy = source._replace(
            bucket=new.bucket, key=new.key, version_id=published.version_id, sequence=published.sequence
        )
        self._copy_annotations(source, copy)
        return published

    def _copy_annotations(self, source: Version, copy: Version) -> None:
        """Copy the annotations of the version `source` to the version `copy`, which is already committed.

        If `copy` has been replaced in the meantime, stop without an error. Raises: OutcomeUnknown.
        """
        with after_commit(), suppress(NoSuchVersion):
            for each in self.annotations(source, "", "", COUNT_MAX):
                found = self.annotation(source, each.name)
                if found is not None:
                    self._put_annotation(copy, *found, new_op_id(), staged_ms=0, is_copy=True)

    def _carry_annotations(self, tx: Transaction, source: Version, successor: Version, now_ms: int) -> None:
        """Stage copies of the annotations of `source` for the version `successor`, which `tx` is about to add.

        The commit of `tx` makes them all visible, and conflicts if the annotations of `source` have changed meanwhile.
        """
        if not _count(tx, source.sequence):
            return
        for each in self.annotations(source, "", "", COUNT_MAX):
            if (found := self.annotation(source, each.name)) is not None:
                self._put_annotation(successor, *found, "", staged_ms=now_ms)
        tx.put(ANNOTATED + layout.number(successor.sequence), dump([_count(tx, successor.sequence), 0]))

    def stage_annotations(self, version: Version, given: Iterable[tuple[Annotation, bytes]], now_ms: int) -> Version:
        staged = version._replace(sequence=self._sequence(self._read_bucket(version.bucket)))
        for new, payload in given:
            self._put_annotation(staged, new, payload, "", staged_ms=now_ms)
        return staged

    # -- annotations of deleted versions -------------------------------------------------------------------------

    def drop_annotations(self, now_ms: int) -> bool:
        for bucket_id in self._scope_ids():
            scope = layout.bucket_scope(bucket_id)
            for key, entry in self._under(scope, ANNOTATED):
                sequence = key[len(ANNOTATED) :]
                if self._value(scope, layout.BY_SEQUENCE + sequence) is None:
                    _, gone_ms = load(entry.value)
                    if not gone_ms:
                        self._retried(partial(self._record_gone, scope, key, now_ms))
                    elif gone_ms + STAGED_MS <= now_ms:
                        self._drop_all(scope, sequence)
                        self._retire(bucket_id)
        return False

    def _record_gone(self, scope: bytes, key: bytes, now_ms: int) -> None:
        tx = self._in(scope)
        value = tx.get(key)
        if value is not None:
            tx.put(key, dump([load(value)[0], now_ms]))
            tx.commit()

    def _drop_all(self, scope: bytes, sequence: bytes) -> None:
        def attempt() -> bool:
            tx = self._in(scope)
            keys = 1
            rows = tx.scan(ANNOTATION + sequence, layout.prefix_end(ANNOTATION + sequence), BATCH_MAX)
            for key, entry in rows:
                *_, count = load(entry.value)
                keys += 1 + count
                if keys > BATCH_MAX:
                    break
                self._drop_payload(tx, entry.value)
                tx.delete(key)
            if not rows:
                tx.delete(ANNOTATED + sequence)
            tx.commit()
            return bool(rows)

        while self._retried(attempt):
            pass

    def _drop_payload(self, tx: Transaction, row: bytes) -> None:
        *_, number, count = load(row)
        for chunk in range(count):
            tx.delete(_chunk_key(number, chunk))

    def _scope_of(self, version: Version) -> bytes:
        return layout.bucket_scope(layout.bucket_of(version.sequence))


def _annotation_key(sequence: int, name: str) -> bytes:
    return ANNOTATION + layout.number(sequence) + name.encode()


def _chunk_key(number: int, chunk: int) -> bytes:
    return PAYLOAD + layout.number(number) + layout.number(chunk)


def _count(tx: Transaction, sequence: int) -> int:
    value = tx.get(ANNOTATED + layout.number(sequence))
    count: int = load(value)[0] if value else 0
    return count


def _annotation(value: bytes) -> Annotation:
    name, modified_ms, size_bytes, etag, checksum, seal, *_ = load(value)
    return Annotation(
        name=name, modified_ms=modified_ms, size_bytes=size_bytes, etag=etag, checksum=Checksum(*checksum),
        seal=None if seal is None else Seal(*seal),
    )  # fmt: skip
