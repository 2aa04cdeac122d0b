"""The store on which all functions of `core` work: metadata engine, storage, clocks and the operator's limits."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol

from bleepstore.core.access_logs.spool import Spool
from bleepstore.core.clock.local_clock import LocalClock
from bleepstore.core.encryption.data_keys import Keys
from bleepstore.core.helper_threads import Helpers
from bleepstore.core.ownership.delete_gate import Custody, Trusting
from bleepstore.core.placement import Placement
from bleepstore.domain.errors import S3NotImplemented
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.base import ObjectStorage

if TYPE_CHECKING:
    from bleepstore.core.identities.directory import Identities

PART_MIN_BYTES = 5 << 20
PART_MAX_BYTES = 5 << 30
SINGLE_PUT_MAX_BYTES = 5 << 30
COPY_MAX_BYTES = 5 << 30


@dataclass(frozen=True, slots=True)
class Limits:
    max_object_size_bytes: int = 53_687_091_200_000
    inline_max_bytes: int = 65_536  # 0: every object is a blob
    garbage_grace_s: int = 60
    orphan_grace_s: int = 3_600
    condemned_keep_s: int = 86_400
    upload_expiry_s: int = 7 * 86_400
    lifecycle_day_s: int = 86_400  # a day of lifecycle rules; shorter in tests
    orphan_keep_s: int = 0  # how long orphans stay in quarantine; 0: there is none


class Directory(Protocol):
    """The users whom a grant can name, by canonical user id, and their display names."""

    def exists(self, user_id: str) -> bool: ...

    def display_name(self, user_id: str) -> str:
        """Return a user's display name, or an empty string if there is no such user (any more)."""

    def is_user(self, id_or_name: str) -> bool: ...


@dataclass(frozen=True, slots=True)
class KnownUsers:
    """The users of the configuration, and those whom the store keeps.

    `names` are the display names by canonical user id. `is_kept` tells whether the store keeps a user of this name, or a
    role for "role/NAME".
    """

    names: Mapping[str, str] = field(default_factory=dict)
    is_kept: Callable[[str], bool] = lambda _: False

    def exists(self, user_id: str) -> bool:
        return user_id in self.names

    def display_name(self, user_id: str) -> str:
        if user_id.startswith("arn:"):  # of a user whom the store keeps
            return user_id.rpartition("/")[2]
        return self.names.get(user_id, "")

    def is_user(self, id_or_name: str) -> bool:
        return id_or_name in self.names or id_or_name in self.names.values() or self.is_kept(id_or_name)


def no_identities() -> Identities:
    raise S3NotImplemented("This server's metadata engine keeps no users.")


@dataclass(frozen=True, slots=True)
class Store:
    """`identities` gives the users whom the store keeps. Their code is loaded when it is first called."""

    metadata: MetadataStore
    storage: ObjectStorage
    now_ms: Callable[[], int]
    limits: Limits = Limits()
    region: str = "us-east-1"  # empty: each bucket may have any region
    directory: Directory = KnownUsers()
    encrypted_at_rest: bool = False  # the operator declares that the disk or service below encrypts
    helpers: Helpers = field(default_factory=Helpers)
    placement: Placement | None = None  # None: there is only one back end
    monotonic: Callable[[], float] = time.monotonic  # seconds, by a clock that all processes of this machine share
    custody: Custody = field(default_factory=Trusting)  # decides whether blobs may be deleted
    keys: Keys = field(default_factory=Keys)
    access_logs: Spool | None = None  # None: there is no data directory for records that wait for their delivery
    identities: Callable[[], Identities] = no_identities
    local_clock: LocalClock | None = None  # behind `now_ms`; None: `now_ms` is a wall clock that is trusted

    def date_ms(self) -> int:
        """Return a date that has certainly been reached. Use it to decide whether a lock has ended, never `now_ms`."""
        return self.now_ms() if self.local_clock is None else self.local_clock.date_ms()

    def storage_for(self, bucket: str, storage_class: str = "") -> ObjectStorage:
        """Return the back end for a bucket's new bytes of this storage class. Call in the hub's thread.

        Raises: NoSuchBucket, ServiceUnavailable.
        """
        if self.placement is None:
            return self.storage
        return self.placement.storage_for(self.metadata.bucket(bucket), storage_class)

    @property
    def own_classes(self) -> Collection[str]:
        """The storage classes that have a back end of their own."""
        return () if self.placement is None else self.placement.classes
