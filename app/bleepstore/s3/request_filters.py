"""Finds the metrics configurations whose filters select a request. Imported only if a bucket has one."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial

from bleepstore.domain.config import reports
from bleepstore.domain.config.reports import Configuration, Kind
from bleepstore.domain.errors import S3Error
from bleepstore.domain.tags import parse_tagging_header
from bleepstore.domain.types import Bucket, Tags
from bleepstore.s3.request import S3Request


def matcher(bucket: Bucket, request: S3Request | None) -> Callable[[str], list[str]] | None:
    """Return a function from the request's object key to the ids of the configurations that select the request.

    The key is passed later because a browser upload names it in its body. `request` is None if the request was rejected
    before it was routed.
    """
    try:
        configurations = reports.load(bucket.documents[Kind.METRICS])
    except ValueError, TypeError, KeyError:
        return None  # written by a newer release; requests must not fail for the sake of their metrics
    return partial(_matching, configurations, () if request is None else _tags(request))


def _matching(configurations: tuple[Configuration, ...], tags: Tags, key: str) -> list[str]:
    # As at AWS, a filter selects only requests for a single object.
    return [each.id for each in configurations if each.filter is None or (key and each.filter.takes(key, tags))]


def _tags(request: S3Request) -> Tags:
    """Return the tags of the object that the request reads or creates, if they are known without a further lookup."""
    if request.version is not None:
        return request.version.tags
    header = request.headers.get("x-amz-tagging")
    if header is not None:
        with suppress(S3Error):  # the view rejects an invalid header
            return parse_tagging_header(header)
    return ()
