"""The `Store` that all functions in `core` operate on: metadata engine, storage, clocks and configured limits."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import field
from typing import TYPE_CHECKING

from bleepstore.core.access_logs.spool import Spool
from bleepstore.core.clock.local_clock import LocalClock
from bleepstore.core.downloads import Downloads
from bleepstore.core.encryption.data_keys import Keys
from bleepstore.core.feature_states import FeatureStates
from bleepstore.core.feed.state import FeedState
from bleepstore.core.helper_threads import Helpers
from bleepstore.core.integrity.recent import VerifiedBlobs
from bleepstore.core.mode import Mode
from bleepstore.core.ownership.monitor import OwnershipMonitor
from bleepstore.core.placement import Placement
from bleepstore.core.task_runner import TaskRunner
from bleepstore.core.upkeep import Upkeep
from bleepstore.domain.errors import S3NotImplemented
from bleepstore.domain.names import new_version_id
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.base import ObjectStorage
from bleepstore.util.frozen import frozen_dataclass

if TYPE_CHECKING:
    from bleepstore.core.identities.directory import Identities
    from bleepstore.observe.audit import AuditLog

PART_MIN_BYTES = 5 << 20
PART_MAX_BYTES = 5 << 30
SINGLE_PUT_MAX_BYTES = 5 << 30
COPY_MAX_BYTES = 5 << 30


@frozen_dataclass
class Limits:
    max_object_size_bytes: int = 53_687_091_200_000
    inline_max_bytes: int = 65_536  # 0 stores every object as a blob
    garbage_grace_s: int = 60
    orphan_grace_s: int = 3_600
    condemned_keep_s: int = 86_400
    upload_expiry_s: int = 7 * 86_400
    lifecycle_day_s: int = 86_400  # the length of a day in lifecycle rules; shorter in tests
    orphan_keep_s: int = 0  # how long orphans stay in quarantine; 0 disables the quarantine


@frozen_dataclass
class KnownUsers:
    """Looks up the users that an ACL grant can name, in the configuration and in the metadata store.

    `names` maps the canonical ids of the configured users to their display names.

    The callback `is_kept` takes an IAM user name, such as "alice", and returns whether that user exists in the metadata
    store. Given "role/NAME", it checks for a role instead.
    """

    names: Mapping[str, str] = field(default_factory=dict)
    is_kept: Callable[[str], bool] = lambda _: False

    def exists(self, user_id: str) -> bool:
        return user_id in self.names

    def display_name(self, user_id: str) -> str:
        """Return a user's display name, or an empty string if the user does not exist."""
        if user_id.startswith("arn:"):  # a user in the metadata store
            return user_id.rpartition("/")[2]
        return self.names.get(user_id, "")

    def is_user(self, id_or_name: str) -> bool:
        return id_or_name in self.names or id_or_name in self.names.values() or self.is_kept(id_or_name)


def no_identities() -> Identities:
    raise S3NotImplemented("This store was built without users.")


@frozen_dataclass
class Store:
    """The shared resources that every operation needs: the metadata engine, storage, clocks, master keys and limits.

    `identities()` returns the object that looks up stored users, groups and roles. It is a function so that the modules
    behind it are imported only when they are first needed.

    A feature above `core` adds no field here. It keeps its settings and state in `features`.
    """

    metadata: MetadataStore
    storage: ObjectStorage
    now_ms: Callable[[], int]
    ownership: OwnershipMonitor  # of the storage locations; decides whether blobs may be deleted
    limits: Limits = Limits()
    region: str = "us-east-1"  # if empty, each bucket may have any region
    directory: KnownUsers = KnownUsers()
    encrypted_at_rest: bool = False  # the operator declares that the underlying disk or service encrypts data
    helpers: Helpers = field(default_factory=Helpers)
    placement: Placement | None = None  # None if there is only one backend
    monotonic: Callable[[], float] = time.monotonic  # in seconds; shared by all processes on this machine
    upkeep: Upkeep | None = None  # renews the leases of all tasks in one commit; if None, each task has its own
    keys: Keys = field(default_factory=Keys)
    access_logs: Spool | None = None  # None if there is no data directory for the spool
    audit: AuditLog | None = None
    identities: Callable[[], Identities] = no_identities
    local_clock: LocalClock | None = None  # the source of `now_ms`; None if `now_ms` is a trusted wall clock
    feed: FeedState = field(default_factory=FeedState)
    verified: VerifiedBlobs = field(default_factory=VerifiedBlobs)
    downloads: Downloads = field(default_factory=Downloads)
    tasks: TaskRunner = field(default_factory=TaskRunner)
    mode: Mode = field(default_factory=Mode)
    new_object_id: Callable[[], str] = new_version_id  # gives PutObject its version ids
    form_clock_s: Callable[[], float] = time.time  # signed POST forms expire by this clock
    features: FeatureStates = field(default_factory=FeatureStates)

    @property
    def garbage_grace_s(self) -> int:
        return max(self.limits.garbage_grace_s, self.storage.garbage_grace_s)

    def date_ms(self) -> int:
        """Return a conservative estimate of the current time, which is never later than the real time.

        Use this method, never `now_ms`, to decide whether an Object Lock retention has expired. `now_ms` reads the wall
        clock, and a wall clock that is ahead would end the retention early.
        """
        return self.now_ms() if self.local_clock is None else self.local_clock.date_ms()

    def storage_for(self, bucket: str, storage_class: str = "") -> ObjectStorage:
        """Return the backend that stores new data of the given storage class in the given bucket.

        Call this only in the gevent hub's thread. Raises: NoSuchBucket, ServiceUnavailable.
        """
        if self.placement is None:
            return self.storage
        return self.placement.storage_for(self.metadata.bucket(bucket), storage_class)

    @property
    def own_classes(self) -> Collection[str]:
        """The names of the S3 storage classes whose objects go to a dedicated backend instead of their bucket's."""
        return () if self.placement is None else self.placement.classes
