"""The CORS rules of buckets."""

from __future__ import annotations

from collections.abc import Sequence

from bleepstore.core.buckets import documents
from bleepstore.core.store import Store
from bleepstore.domain.config import cors
from bleepstore.domain.config.cors import DOCUMENT, Rule
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import Bucket

_read = documents.reader(DOCUMENT, cors.load, "CORS")


def rules(bucket: Bucket) -> tuple[Rule, ...]:
    """Return the bucket's CORS rules, or () if it has none. Raises: InternalError if they cannot be parsed."""
    return _read(bucket) or ()


def put_rules(store: Store, bucket: Bucket, new: Sequence[Rule]) -> None:
    """Replace the bucket's CORS rules. Raises: InvalidRequest, InvalidArgument, NoSuchBucket."""
    cors.check(new)
    store.metadata.put_document(bucket.name, DOCUMENT, cors.dump(new), new_op_id())


def delete_rules(store: Store, bucket: Bucket) -> None:
    """Delete the bucket's CORS rules. Raises: NoSuchBucket."""
    store.metadata.put_document(bucket.name, DOCUMENT, None, new_op_id())
