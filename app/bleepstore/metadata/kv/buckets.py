"""Creating, listing, configuring and deleting buckets in a key-value store."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice

from bleepstore.domain.errors import (
    BucketAlreadyExists,
    BucketAlreadyOwnedByYou,
    BucketNotEmpty,
    ConditionalRequestConflict,
)
from bleepstore.domain.types import Bucket, BucketQuery, NewBucket, Page, Versioning
from bleepstore.metadata.kv import layout
from bleepstore.metadata.kv.feed import Feed
from bleepstore.metadata.kv.keyspace import Conflict, Transaction
from bleepstore.metadata.kv.rows import BucketRow, dump, dump_bucket, load, load_bucket, load_feed


class Buckets(Feed):
    def create_bucket(self, new: NewBucket, op_id: str) -> Bucket:
        return self._retried(lambda: self._create_bucket(new, op_id))

    def _create_bucket(self, new: NewBucket, op_id: str) -> Bucket:
        tx = self._in(layout.CATALOGUE)
        self._check_name_is_free(tx, new)
        # Reserve the id first, then write the scope. The bucket becomes visible last, when its name is written.
        value = tx.get(layout.NEXT_ID)
        id_: int = load(value) if value else 1
        feeds = bool(load_feed(tx.get(layout.FEED)).consumers)
        tx.put(layout.NEXT_ID, dump(id_ + 1))
        tx.put(layout.SCOPE + layout.number(id_), b"")
        tx.commit()
        bucket = Bucket(
            id=id_, name=new.name, owner_id=new.owner_id, region=new.region, created_ms=new.created_ms,
            versioning=new.versioning, generation=1, documents=dict(new.documents),
        )  # fmt: skip
        return self._name_bucket(new, bucket, feeds, op_id)

    def _name_bucket(self, new: NewBucket, bucket: Bucket, feeds: bool, op_id: str) -> Bucket:
        scope = self._in(layout.bucket_scope(bucket.id))
        scope.get(layout.BUCKET)
        scope.put(layout.BUCKET, dump_bucket(BucketRow(bucket, feeds=feeds)))
        scope.commit()
        try:
            tx = self._in(layout.CATALOGUE)
            self._check_name_is_free(tx, new)
            if feeds:
                self._collect_before_creating(new.name)
            feed = load_feed(tx.get(layout.FEED))
            if bool(feed.consumers) != feeds:
                raise Conflict
            tx.put(layout.NAME + new.name.encode(), dump([bucket.id, new.owner_id, new.region, new.created_ms]))
            if feeds:
                self._append(tx, feed, [[op_id, "create_bucket", new.name, "", "", self._clock_ms()]])
            tx.commit()
        # Unlike OutcomeUnknown, these errors prove that the name was not written.
        except Conflict, BucketAlreadyExists, BucketAlreadyOwnedByYou:
            self._abandon(bucket.id)
            raise
        return bucket

    def _collect_before_creating(self, name: str) -> None:
        """Move the changes of any deleted bucket that had this name to the log, so that they precede the creation."""
        own = layout.NAME + name.encode()
        named = {load(entry.value)[0] for key, entry in self._under(layout.CATALOGUE, layout.NAME) if key != own}
        self._drain([id_ for id_ in self._scope_ids() if id_ not in named])
        self._collect()

    def _check_name_is_free(self, tx: Transaction, new: NewBucket) -> None:
        value = tx.get(layout.NAME + new.name.encode())
        if value is None:
            return
        id_, owner_id, *_ = load(value)
        if self._live_bucket(id_) is None:
            return  # the bucket is deleted; only its name was left behind
        if owner_id == new.owner_id:
            raise BucketAlreadyOwnedByYou(BucketName=new.name)
        raise BucketAlreadyExists(BucketName=new.name)

    def _abandon(self, bucket_id: int) -> None:
        """Delete the record of a partly created bucket.

        Creating a bucket writes its record first, and then registers its name in a separate commit. This method undoes
        the first step when the second has failed.
        """
        scope = self._in(layout.bucket_scope(bucket_id))
        scope.delete(layout.BUCKET)
        scope.commit()
        self._unlist_scope(bucket_id)

    def delete_bucket(self, name: str, op_id: str, now_ms: int) -> None:
        bucket_id = self._retried(lambda: self._delete_bucket(name, op_id, now_ms))
        catalogue = self._in(layout.CATALOGUE)
        value = catalogue.get(layout.NAME + name.encode())
        if value is not None and load(value)[0] == bucket_id:
            catalogue.delete(layout.NAME + name.encode())
            with suppress(Conflict):  # a new bucket has already taken the name
                catalogue.commit()
        self._retire(bucket_id)

    def _delete_bucket(self, name: str, op_id: str, now_ms: int) -> int:
        fence, row = self._change_in(name)
        fence.put(layout.BUCKET, dump_bucket(dataclasses.replace(row, is_fenced=True)))
        fence.commit()
        # From here on, any other change to the bucket lifts the fence, which makes the commit below conflict.
        tx = self._in(fence.scope)
        value = tx.get(layout.BUCKET)
        if value is None or not (row := load_bucket(value)).is_fenced:
            raise Conflict
        if tx.scan(layout.VERSION, layout.prefix_end(layout.VERSION), 1):
            raise BucketNotEmpty(BucketName=name)
        if tx.scan(layout.OPEN_BY_KEY, layout.prefix_end(layout.OPEN_BY_KEY), 1):
            self._add_garbage(tx, row.bucket, "bucket", str(row.bucket.id), now_ms)
        tx.put(layout.BUCKET, dump_bucket(dataclasses.replace(row, is_deleted=True)))
        self._log(tx, row, op_id, "delete_bucket")
        tx.commit()
        return row.bucket.id

    def bucket(self, name: str) -> Bucket:
        return self._read_bucket(name)

    def list_buckets(self, query: BucketQuery) -> Page[Bucket]:
        if query.limit <= 0:
            return Page(())
        found = tuple(islice(self._buckets(query), query.limit + 1))
        entries = found[: query.limit]
        return Page(entries, is_truncated=len(found) > query.limit, last=entries[-1].name if entries else "")

    def _buckets(self, query: BucketQuery) -> Iterator[Bucket]:
        prefix = layout.NAME + query.prefix.encode()
        start = max(prefix, layout.NAME + query.after.encode() + b"\x00") if query.after else prefix
        for _, entry in self._walk(layout.CATALOGUE, start, layout.prefix_end(prefix)):
            id_, owner_id, region, _ = load(entry.value)
            if query.owner_id not in (None, owner_id) or query.region not in (None, region):
                continue
            if (bucket := self._live_bucket(id_)) is not None:
                yield dataclasses.replace(bucket, documents={})

    def set_versioning(self, name: str, versioning: Versioning, op_id: str) -> None:
        def attempt() -> None:
            tx, row = self._change_in(name)
            self._put_bucket(tx, row, dataclasses.replace(row.bucket, versioning=versioning))
            self._log(tx, row, op_id, "set_versioning")
            tx.commit()

        self._retried(attempt)

    def put_document(self, name: str, kind: str, body: str | None, op_id: str, generation: int | None = None) -> None:
        def attempt() -> None:
            tx, row = self._change_in(name)
            if generation not in (None, row.bucket.generation):
                raise ConditionalRequestConflict
            documents = {key: text for key, text in row.bucket.documents.items() if key != kind}
            if body is not None:
                documents[kind] = body
            self._put_bucket(tx, row, dataclasses.replace(row.bucket, documents=documents))
            self._log(tx, row, op_id, "put_document")
            tx.commit()

        self._retried(attempt)

    def _put_bucket(self, tx: Transaction, row: BucketRow, bucket: Bucket) -> None:
        bucket = dataclasses.replace(bucket, generation=row.bucket.generation + 1)
        tx.put(layout.BUCKET, dump_bucket(dataclasses.replace(row, bucket=bucket)))
