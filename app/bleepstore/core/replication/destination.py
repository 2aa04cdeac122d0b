"""The interface of a bucket that receives replicas, and the two ways in which a request to it can fail."""

from __future__ import annotations

import enum
from abc import ABC, abstractmethod
from collections.abc import Collection
from typing import Final

from bleepstore.domain.config.replication import Rule
from bleepstore.domain.errors import InvalidRequest, ServiceUnavailable
from bleepstore.domain.types import Version

SUBJECT_OF_EVENT: Final = {"tags": "tags", "acl": "acl", "retention": "lock", "legal_hold": "lock"}
SUBJECTS: Final = tuple(dict.fromkeys(SUBJECT_OF_EVENT.values()))  # what can change in a stored version


class Unavailable(ServiceUnavailable):
    """The destination accepts nothing at the moment. The message does not contain its address."""


class Rejected(InvalidRequest):
    """A request was refused. `answer` is the service's HTTP status, or 0 if the refusal is this server's own."""

    def __init__(
        self, reason: str, answer: int = 0, remote_code: str = "", region: str = "", *, is_marker: bool = False
    ) -> None:
        super().__init__(reason)
        self.answer = answer
        self.remote_code = remote_code
        self.region = region  # the bucket's region, if the service named it
        self.is_marker = is_marker  # the request named a delete marker


class Match(enum.Enum):
    MISSING = enum.auto()
    STALE = enum.auto()  # the tags, the ACL or the lock may differ
    SAME = enum.auto()


class Destination(ABC):
    """A bucket that receives replicas. The methods raise Unavailable or Rejected, or an error of reading the source.

    If `keeps_ids` is true, a replica has the id and the time of its source, the destination orders versions by time,
    and storing a version again has no effect. Otherwise each write adds a current version with a new id, which the
    methods call `copy_id`.
    """

    keeps_ids: bool

    @abstractmethod
    def check(self) -> None:
        """Raise Unavailable unless the bucket accepts replicas."""

    @abstractmethod
    def put(self, version: Version, rule: Rule) -> str:
        """Store an object or a delete marker. Return its `copy_id`, or "" if the id is kept."""

    @abstractmethod
    def update(self, version: Version, copy_id: str, rule: Rule, subjects: Collection[str]) -> None:
        """Give a replica the tags, the ACL or the lock of its source."""

    @abstractmethod
    def delete(self, key: str, version_id: str) -> None:
        """Delete a version permanently, if it exists. Only for a destination that keeps ids."""

    @abstractmethod
    def compare(self, version: Version, copy_id: str) -> Match: ...

    def close(self) -> None:  # noqa: B027 - optional
        """Close the connections."""
