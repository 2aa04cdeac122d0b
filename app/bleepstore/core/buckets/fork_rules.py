"""The document of a bucket that is a fork, and what other features must observe there (docs/rewind.md).

A server without forks must not import this. Use `lookup.fork_rules`, and only if a bucket has the document FORK.
"""

from __future__ import annotations

import json
from typing import NamedTuple

from bleepstore.domain.config.names import FORK, READ_ONLY
from bleepstore.domain.errors import InvalidBucketState, S3Error
from bleepstore.domain.types import Bucket


class Fork(NamedTuple):
    source: str
    at_ms: int
    job_id: str  # the only job that may change an unfinished fork
    is_finished: bool = False

    def dump(self) -> str:
        return json.dumps(self._asdict())


def fork_of(bucket: Bucket) -> Fork | None:
    text = bucket.documents.get(FORK)
    return None if text is None else Fork(**json.loads(text))


def require_finished(bucket: Bucket, error: type[S3Error] = InvalidBucketState) -> None:
    if (found := fork_of(bucket)) and not found.is_finished:
        raise error(
            f"The bucket {bucket.name} is a fork that has not finished. If its job is not running, delete it with "
            f"`bleepstore admin buckets discard {bucket.name}`."
        )


def require_thawed(bucket: Bucket, to: str) -> None:
    require_finished(bucket)
    if READ_ONLY in bucket.documents:
        raise InvalidBucketState(
            f"The bucket is a frozen fork. To {to}, run `bleepstore admin buckets thaw {bucket.name}` first."
        )
