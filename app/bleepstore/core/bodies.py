"""Releases the file descriptor or iterator of a response body."""

from __future__ import annotations

import os
from collections.abc import Iterator

from bleepstore.domain.types import Body, FileSpan


def close(body: Body) -> None:
    """Close a body's file or iterator. Call this for a body that will not be sent."""
    if isinstance(body, FileSpan):
        os.close(body.fd)
    elif not isinstance(body, bytes):
        close_iterator(body)


def close_iterator(iterator: Iterator[object]) -> None:
    """Close an iterator if it has a `close` method. A third-party backend may return any iterator as a body."""
    method = getattr(iterator, "close", None)
    if method is not None:
        method()
