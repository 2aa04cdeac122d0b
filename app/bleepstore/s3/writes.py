"""Calls a view that changes the store."""

from __future__ import annotations

from collections.abc import Callable

from bleepstore.core.feed.describe import REQUEST
from bleepstore.core.hooks import Confirmation
from bleepstore.s3.request import S3Request


def call_writing[T](request: S3Request, view: Callable[[S3Request], T]) -> T:
    """Call the view, and wait until its commits may be acknowledged.

    `core` needs the request to describe its writes in the change feed.
    """
    confirmation, target = request.store.features.get(Confirmation), request.target
    acknowledge = None if confirmation is None else confirmation.begin_write(target.bucket, target.key)
    token = REQUEST.set(request)
    try:
        result = view(request)
        if acknowledge is not None:
            acknowledge()
        return result
    finally:
        REQUEST.reset(token)
