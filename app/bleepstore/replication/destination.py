"""The interface of a bucket that receives replicas."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

from bleepstore.domain.config.replication import Rule
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.types import Tags, Version
from bleepstore.s3_client.errors import Rejected

SUBJECTS: Final = ("tags", "acl", "retention", "legal_hold")  # what can change in a stored version


class Unfit(Rejected):
    """The destination has stored a copy that does not count as a replica. A retry must not store another."""

    def __init__(self, reason: str, copy_id: str) -> None:
        super().__init__(reason)
        self.copy_id = copy_id


class Found(NamedTuple):
    """What a destination reports about one of its versions."""

    version_id: str
    is_marker: bool = False
    is_opaque: bool = False  # an SSE-C object, which describes itself only to those who have the key
    size_bytes: int = 0
    etag: str = ""
    modified_s: int = 0
    metadata: Mapping[str, str] = {}  # by lower-case header name
    lock: Lock = Lock()
    is_encrypted: bool = False
    status: str = ""  # of replication
    may_expire: bool = True  # under the destination's lifecycle rules


def lock_for(version: Version, subjects: Collection[str]) -> Lock:
    """Return the parts of a version's lock that `subjects` name. The destination keeps its own values of the others."""
    lock = version.lock or Lock()
    legal_hold = lock.legal_hold if "legal_hold" in subjects else None
    return (lock if "retention" in subjects else Lock())._replace(legal_hold=legal_hold)


class Destination(ABC):
    """A bucket that receives replicas. The methods raise Unavailable or Rejected, or an error of reading the source.

    If `keeps_ids` is true, a replica has the id and the time of its source, the destination orders versions by time,
    and storing a version again has no effect. Otherwise each write adds a current version with a new id, which the
    methods call `copy_id`.
    """

    keeps_ids: bool
    created = ""  # the bucket's creation time, if `confirm` has learned it

    @abstractmethod
    def confirm(self) -> None:
        """Raise Unavailable unless the bucket keeps versions and is not the source. Call this before each batch."""

    def check(self) -> None:
        """Do what `confirm` does, and also test the permission to write."""
        self.confirm()

    @abstractmethod
    def put(self, version: Version, rule: Rule) -> str:
        """Store an object or a delete marker. Return its `copy_id`, or "" if the id is kept."""

    @abstractmethod
    def update(self, version: Version, copy_id: str, rule: Rule, subjects: Collection[str]) -> None:
        """Give a replica its source's values of some SUBJECTS. A retention is never weakened."""

    @abstractmethod
    def delete(self, key: str, version_id: str) -> None:
        """Delete a version permanently, if it exists. Only for a destination that keeps ids."""

    @abstractmethod
    def describe(self, version: Version, copy_id: str) -> Found | None:
        """Return the version that has the replica's id, if there is one."""

    @abstractmethod
    def tags(self, version: Version, copy_id: str) -> Tags: ...

    @abstractmethod
    def current(self, key: str) -> Found | None:
        """Return a key's current version. A delete marker may be reported as None."""

    def has_original(self, version: Version) -> bool:
        """Return whether a destination with its own ids has a version under the same id, as the source of a migration has."""
        return False

    def omits(self, version: Version, copy_id: str) -> bool:
        """Return whether the destination has applied a version without keeping it. Such a version has no bytes."""
        return False

    def may_send_change(self, version: Version) -> bool:
        """Return whether the destination may still have to replicate a deletion or another change of the version."""
        return False

    def passes_on_deletions(self, rule: Rule) -> bool:
        """Return whether the destination replicates permanent deletions. If access is denied, go by `rule`."""
        return False

    def close(self) -> None:  # noqa: B027 - optional
        """Close the connections."""
