"""The website configuration of buckets."""

from __future__ import annotations

from bleepstore.core.store import Store
from bleepstore.domain.config import website
from bleepstore.domain.config.website import DOCUMENT, Configuration
from bleepstore.domain.errors import InternalError
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import Bucket
from bleepstore.util.sized_cache import DOCUMENTS_MAX_BYTES, sized_cache


def configuration(bucket: Bucket) -> Configuration | None:
    """Return the bucket's website configuration, or None. Raises: InternalError if it cannot be parsed."""
    text = bucket.documents.get(DOCUMENT)
    if text is None:
        return None
    try:
        return _load(text)
    except (ValueError, TypeError) as error:
        raise InternalError("The bucket's website configuration cannot be read.") from error


_load = sized_cache(DOCUMENTS_MAX_BYTES)(website.load)


def put_configuration(store: Store, bucket: Bucket, new: Configuration) -> None:
    """Replace the bucket's website configuration. Raises: NoSuchBucket, InvalidArgument, InvalidRequest."""
    website.check(new)
    store.metadata.put_document(bucket.name, DOCUMENT, website.dump(new), new_op_id())


def delete_configuration(store: Store, bucket: Bucket) -> None:
    """Delete the bucket's website configuration. Raises: NoSuchBucket."""
    store.metadata.put_document(bucket.name, DOCUMENT, None, new_op_id())
