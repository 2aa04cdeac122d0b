"""The website configuration of buckets."""

from __future__ import annotations

from bleepstore.core.buckets import documents
from bleepstore.core.store import Store
from bleepstore.domain.config import website
from bleepstore.domain.config.website import DOCUMENT, Configuration
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import Bucket

configuration = documents.reader(DOCUMENT, website.load, "website")


def put_configuration(store: Store, bucket: Bucket, new: Configuration) -> None:
    """Replace the bucket's website configuration. Raises: NoSuchBucket, InvalidArgument, InvalidRequest."""
    website.check(new)
    store.metadata.put_document(bucket.name, DOCUMENT, website.dump(new), new_op_id())


def delete_configuration(store: Store, bucket: Bucket) -> None:
    """Delete the bucket's website configuration. Raises: NoSuchBucket."""
    store.metadata.put_document(bucket.name, DOCUMENT, None, new_op_id())
