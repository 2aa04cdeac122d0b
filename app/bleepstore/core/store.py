"""The `Store` that all functions in `core` operate on: metadata engine, storage, clocks and configured limits."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import field
from typing import TYPE_CHECKING, Any, Protocol, Self, TypeVar

from bleepstore import runtime
from bleepstore.config.model import Config
from bleepstore.core.access_logs.spool import Spool
from bleepstore.core.clock.local_clock import LocalClock
from bleepstore.core.downloads import Downloads
from bleepstore.core.encryption.data_keys import Keys
from bleepstore.core.feed.state import FeedState
from bleepstore.core.helper_threads import Helpers
from bleepstore.core.integrity.recent import VerifiedBlobs
from bleepstore.core.ownership.delete_gate import DeleteGate, OpenDeleteGate
from bleepstore.core.placement import Placement
from bleepstore.core.retirement import Retirement
from bleepstore.domain.errors import S3NotImplemented, ServiceUnavailable
from bleepstore.domain.names import new_version_id
from bleepstore.domain.types import BlobRef, Body, Bucket, Listed, ListQuery, Page, Version, VersionQuery
from bleepstore.metadata.base import MetadataStore, MetadataUnavailable
from bleepstore.storage.base import ObjectStorage
from bleepstore.util.frozen import frozen_dataclass

if TYPE_CHECKING:
    from bleepstore.core.identities.directory import Identities
    from bleepstore.core.integrity.converted import ConvertedPool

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


@frozen_dataclass
class NodeUpgrades:
    """Tells whether all nodes of a cluster have been upgraded far enough for a feature. Without a cluster, they have."""

    know_accounts: Callable[[], bool] = lambda: True  # a bucket policy can name a tenant by its account number
    have_master_key: Callable[[], bool] = lambda: True  # they can decrypt what this node encrypts with SSE-S3


class FeatureState(Protocol):
    """The settings and state of a feature above `core`. The feature's own package declares the class."""

    @classmethod
    def from_config(cls, config: Config) -> Self:
        """Build the initial state, without side effects. Two threads may call this at once; one result is kept."""


F = TypeVar("F", bound=FeatureState)


class Features:
    """Holds one object of each `FeatureState` class for a store and its copies: `store.features[Queries]`.

    Each object is built on first use, so a server does not import a feature until it needs it.
    """

    def __init__(self, config: Config | None = None) -> None:
        self._config = config or Config()
        self._built: dict[type, Any] = {}

    def __getitem__(self, kind: type[F]) -> F:
        state: F | None = self._built.get(kind)
        if state is None:
            state = self._built.setdefault(kind, kind.from_config(self._config))
        return state


class TieredBackend(Protocol):
    def start_serving(self) -> None:
        """Make this process's reads refill the hot tier, and count as uses of their blobs."""

    def acknowledge(self) -> None:
        """Wait until the commits so far may be acknowledged. Raises: ServiceUnavailable."""

    def begin_write(self, bucket: str | None, key: str | None) -> Callable[[], None]:
        """Return a function like `acknowledge` for a write that starts now. It also fails if the data is lost."""

    def why_unread(self) -> str:
        """Return a message while a new store has yet to read its cold tier, and "" ever after. Raises: S3Error."""

    def is_fenced_from_start(self) -> bool:
        """Return whether the cold tier has belonged to another store ever since this one was created."""

    def is_hot(self, ref: BlobRef) -> bool:
        """Return whether the hot tier has a copy of a blob. This blocks."""

    def read_hot(self, ref: BlobRef) -> Body | None:
        """Open a hot copy without counting that as a use. None means that it was evicted. This blocks.

        Raises: BlobMissing if neither tier has the blob; ServiceUnavailable.
        """

    def repair(self, ref: BlobRef) -> bool:
        """Replace a damaged hot copy with the cold one, and return whether the blob is now intact."""

    def refetch(self, ref: BlobRef) -> bool:
        """Do what `repair` does, also for a missing copy. This blocks. Raises: S3Error if the outcome is unknown."""

    def evicted(self, refs: Sequence[BlobRef]) -> set[BlobRef]:
        """Return those of the blobs that a pool of disks no longer needs to have."""


L = TypeVar("L", bound=Listed)


class OriginAccess(Protocol):
    """Reads the versions whose `ref` points to an origin. The package `origins` implements it."""

    def open(self, store: Store, version: Version, ref: BlobRef, start: int, length: int, is_copy: bool) -> Body:
        """Open a range, as `read.open_content` does. After BlobMissing, the key may have a new row."""

    def copy_in(self, store: Store, version: Version) -> None:
        """Copy the bytes into the store, and point the row at them unless it has changed. Raises: S3Error."""

    def require_unchanged(self, store: Store, bucket: Bucket, version: Version) -> None:
        """Ask the origin about a version that may be stale. Raises: as `open`."""

    def hides(self, bucket: Bucket, version: Version) -> bool:
        """Return whether an attached bucket's version has an excluded name, and so must count as missing."""

    def page(
        self, store: Store, bucket: Bucket, query: ListQuery | VersionQuery, read: Callable[[], Page[L]]
    ) -> Page[L]:
        """Return an attached bucket's page as clients may see it. `read` gives the engine's."""


def no_origins() -> OriginAccess:
    raise ServiceUnavailable("This store cannot read origins.")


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
    limits: Limits = Limits()
    region: str = "us-east-1"  # if empty, each bucket may have any region
    directory: KnownUsers = KnownUsers()
    encrypted_at_rest: bool = False  # the operator declares that the underlying disk or service encrypts data
    helpers: Helpers = field(default_factory=Helpers)
    placement: Placement | None = None  # None if there is only one backend
    monotonic: Callable[[], float] = time.monotonic  # in seconds; shared by all processes on this machine
    delete_gate: DeleteGate = field(default_factory=OpenDeleteGate)  # decides whether blobs may be deleted
    keys: Keys = field(default_factory=Keys)
    access_logs: Spool | None = None  # None if there is no data directory for the spool
    identities: Callable[[], Identities] = no_identities
    local_clock: LocalClock | None = None  # the source of `now_ms`; None if `now_ms` is a trusted wall clock
    # Describes the nodes and disks of the `erasure` backend, as the admin API's ClusterStatus does.
    cluster_status: Callable[[], Mapping[str, Any]] | None = None
    feed: FeedState = field(default_factory=FeedState)
    verified: VerifiedBlobs = field(default_factory=VerifiedBlobs)
    downloads: Downloads = field(default_factory=Downloads)
    unstarted_tasks: dict[str, Callable[[], object]] = field(default_factory=dict)  # see tasks.py
    retirement: Retirement = field(default_factory=Retirement)
    tiered: TieredBackend | None = None  # the main backend without its wrappers, if it is `tiered`
    converted: ConvertedPool | None = None  # None unless this is a node of a cluster
    origins: Callable[[], OriginAccess] = no_origins  # a function, for the same reason as `identities`
    startup_origins: Mapping[str, str] = field(default_factory=dict)  # the origins with `attach_as`, by bucket
    new_object_id: Callable[[], str] = new_version_id  # gives PutObject its version ids
    form_clock_s: Callable[[], float] = time.time  # signed POST forms expire by this clock
    why_read_only: Callable[[], str] = str  # returns "" unless the store is fenced, salvaged or has `server.read_only`
    why_root_only: Callable[[], str] = str  # returns "" unless a salvage waits for the operator to accept it
    all_nodes: NodeUpgrades = NodeUpgrades()
    features: Features = field(default_factory=Features)

    def require_writable(self) -> None:
        """Call this before a request changes anything, here or elsewhere (I13). Raises: ServiceUnavailable."""
        if reason := self.why_read_only():
            raise ServiceUnavailable(reason)

    def awaits_review(self) -> bool:
        """Return whether deletes are suspended because the metadata may have lost commits. Raises: S3Error."""
        return any(map(self.delete_gate.why_suspended, self.storage.members()))

    def require_rebuilt(self, *, tolerates_outage: bool = False) -> None:
        """Keep a new store that may need `tier rebuild` from passing for an empty one. Raises: S3Error.

        Call this before reporting what the store contains, or that something does not exist. With `tolerates_outage`,
        the check passes while the metadata is unavailable.
        """
        if self.tiered is None:
            return
        try:
            if reason := self.tiered.why_unread():  # this comes first, because the read that ends it may set the fence
                raise ServiceUnavailable(reason)
            is_fenced = self.tiered.is_fenced_from_start()
        except MetadataUnavailable:
            if tolerates_outage:
                return
            raise
        # Buckets and users prove nothing: before 0.29, a state file made them while the cold tier was away.
        if is_fenced and not runtime.offload_scan(self.metadata.usage, 0).versions:
            raise ServiceUnavailable(
                "This store is empty and read-only, because its cold tier holds another store. It waits for "
                "`bleepstore tier rebuild`. See `bleepstore tier status`."
            )

    def needs_scrub(self, storage: ObjectStorage) -> bool:
        """Return whether a backend is on the store's own disks, and only the rows can reveal damage to its blobs."""
        return storage.needs_scrub or (
            self.converted is not None and self.converted.is_possible and storage.name == "erasure"
        )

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
