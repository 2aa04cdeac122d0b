"""The document of a bucket that is a fork (docs/tasks/rewind.md)."""

from __future__ import annotations

import json
from typing import NamedTuple

from bleepstore.domain.config.names import FORK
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
