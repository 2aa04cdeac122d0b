"""The interface through which a job acts with its role's rights."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple, Protocol

from bleepstore.domain.batch import JobFailed, Location, Manifest, Report, Selection, Task, TaskResult
from bleepstore.domain.errors import ServiceUnavailable


class Block(NamedTuple):
    """A range of an object's bytes, with the ETag and the size of the whole object."""

    data: bytes
    etag: str
    object_bytes: int


class Target(NamedTuple):
    bucket: str
    prefix: str  # empty, or ends with "/"


class RequestFailed(Exception):
    """A request of a `Session` got an error response."""

    def __init__(self, result: TaskResult) -> None:
        super().__init__(result.message)
        self.result = result


class Session(Protocol):
    """A job's definition, and the requests that the job makes as its role.

    Every method raises JobFailed if the role can no longer be assumed. All but `run` raise RequestFailed.
    """

    @property
    def source(self) -> Manifest | Selection: ...

    @property
    def report(self) -> Report | None: ...

    @property
    def target(self) -> Target | None:
        """Where the job copies to, or None if it does not copy."""

    def run(self, task: Task) -> TaskResult:
        """Apply the job's operation to one object."""

    def read(self, location: Location, start: int, max_bytes: int) -> Block: ...

    def write(self, report: Report, key: str, body: bytes, content_type: str) -> None: ...

    def require(self, action: str, bucket: str, key: str | None, expected_owner: str | None) -> None:
        """Check that the role may perform `action`, without performing it."""


@contextmanager
def failing_job(doing: str) -> Iterator[None]:
    """Turn a refused request into JobFailed, and a server error into ServiceUnavailable, which the runner retries."""
    try:
        yield
    except RequestFailed as error:
        status, code, message = error.result
        if status >= 500:
            raise ServiceUnavailable(f"{doing}: {message}") from None
        raise JobFailed(code, f"{doing}: {message}") from None
