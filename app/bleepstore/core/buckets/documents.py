"""Parses the configuration documents that are stored with a bucket."""

from __future__ import annotations

from collections.abc import Callable

from bleepstore.domain.errors import InternalError
from bleepstore.domain.types import Bucket


def reader[T](name: str, load: Callable[[str], T], label: str) -> Callable[[Bucket], T | None]:
    """Return a function that parses a bucket's document, or returns None if it has none. It raises InternalError."""

    def read(bucket: Bucket) -> T | None:
        text = bucket.documents.get(name)
        if text is None:
            return None
        try:
            return load(text)
        except (ValueError, TypeError) as error:
            raise InternalError(f"The bucket's {label} configuration cannot be read.") from error

    return read
