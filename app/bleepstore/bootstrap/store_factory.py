"""Builds the store from a configuration: the metadata engine, the storage backends, the master keys and the users."""

from __future__ import annotations

import socket
from collections.abc import Callable
from dataclasses import replace
from functools import cache, partial
from typing import TYPE_CHECKING

from bleepstore import registry, runtime
from bleepstore.auth.credentials import Credential
from bleepstore.bootstrap import features
from bleepstore.bootstrap.identity_key import read_spare
from bleepstore.config.kinds import ConfigError, chosen
from bleepstore.config.model import Config, Encryption
from bleepstore.config.paths.description import describe_locations
from bleepstore.config.paths.spool import access_log_spool_dir
from bleepstore.core import restore_hold
from bleepstore.core.access_logs.spool import Spool
from bleepstore.core.buckets import slashes
from bleepstore.core.clock.local_clock import LocalClock
from bleepstore.core.encryption.data_keys import Keys
from bleepstore.core.feature import Parts
from bleepstore.core.feature_states import FeatureStates
from bleepstore.core.feed.state import FeedState
from bleepstore.core.integrity.recent import VerifiedBlobs
from bleepstore.core.mode import DELETES_SUSPENDED, READ_ONLY, RESTORED, SALVAGED, Effect, Mode
from bleepstore.core.ownership.marker_store import home_in
from bleepstore.core.ownership.monitor import OwnershipMonitor
from bleepstore.core.placement import Placement
from bleepstore.core.store import KnownUsers, Limits, Store
from bleepstore.core.task_runner import TaskRunner
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.names import canonical_id
from bleepstore.domain.openid import OpenId
from bleepstore.domain.principals import Principal, key_subject
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.observe.metrics.registry import Metrics, NoMetrics
from bleepstore.storage.base import MAIN, ObjectStorage
from bleepstore.storage.guard import GuardedBackend
from bleepstore.util import extras

if TYPE_CHECKING:
    from bleepstore.core.identities.directory import Identities
    from bleepstore.keys.base import MasterKeys
    from bleepstore.keys.ring import KeyRing
    from bleepstore.observe.audit import AuditLog


def build_store(config: Config, counters: Metrics | NoMetrics | None = None, *, is_command: bool = False) -> Store:
    """Build the store for a configuration, without opening its metadata engine or storage backends.

    If `counters` is given, the engine and the backends record their metrics in it. Raises: ConfigError.
    """
    metadata = registry.metadata_store(config.metadata.engine, config)
    metrics = if_enabled(counters)
    if metrics is not None and isinstance(metadata, registry.Instrumented):
        metadata.watch = metrics.sqlite()
    mode, feature_states = Mode(config.auth.access_key), FeatureStates(config)
    main = features.build(config, Parts(metadata, mode, feature_states, metrics, is_command))
    ownership = _ownership_monitor(config, metadata, mode)
    guard = _guard(config, ownership, mode)
    storage = registry.object_storages(config, None if metrics is None else metrics.backend, guard, main)
    _watch_states(mode, config, metadata, storage, ownership)
    limits = Limits(
        max_object_size_bytes=config.server.max_object_size_bytes,
        inline_max_bytes=min(config.storage.inline_max_bytes, metadata.inline_max_bytes),
        garbage_grace_s=chosen(config.storage.garbage_grace_s, storage.garbage_grace_s),
        orphan_grace_s=config.storage.orphan_grace_s,
        orphan_keep_s=config.storage.orphan_keep_s,
        upload_expiry_s=config.storage.upload_expiry_days * 86_400,
        lifecycle_day_s=config.lifecycle.day_seconds,
    )
    names = {known.principal.id: known.principal.name for known in credentials(config).values()}
    audit = None
    if config.observability.audit_file or config.observability.audit_targets:
        from bleepstore.bootstrap.audit_factory import build_audit_log

        audit = build_audit_log(config, metrics, is_command=is_command)
    identities = _identities(config, metadata, audit, None if metrics is None else metrics.identity_changed)
    directory = KnownUsers(names, lambda name: identities().is_known(name))
    spool_dir = access_log_spool_dir(config)
    clock = LocalClock(runtime.now_ms, is_trusted=config.server.trust_clock)
    required = ("queue",) if config.queue.enabled else ()
    return Store(
        metadata=metadata,
        storage=storage,
        now_ms=clock.stamp_ms,
        ownership=ownership,
        limits=limits,
        region=config.server.region,
        directory=directory,
        encrypted_at_rest=config.storage.encrypted_at_rest,
        placement=Placement(storage, config.storage.backends) if config.storage.backends else None,
        upkeep=ownership.upkeep,
        keys=_keys(config.encryption),
        access_logs=None if spool_dir is None else Spool(spool_dir, is_alone=config.data_dir is None),
        audit=audit,
        identities=identities,
        local_clock=clock,
        feed=FeedState(config.feed.keep_hours * 3_600_000, config.feed.backlog_max, required, config.server),
        verified=VerifiedBlobs(config.storage.verify_reads),
        mode=mode,
        tasks=TaskRunner(mode),
        features=feature_states,
    )


def check_tiered(config: Config, store: Store) -> None:
    """Refuse to open a tiered store with another backend, which would lack the evicted blobs. Raises: S3Error."""
    if config.storage.backend != "tiered" and store.metadata.is_tiered:
        raise ServiceUnavailable(
            f"{config.metadata.path or 'The metadata'} belongs to a tiered store, but storage.backend is "
            f"{config.storage.backend}. Use the store's settings. To leave the tiered backend, first run "
            "`bleepstore tier detach` with them."
        )


def check_master_keys(
    config: Config, store: Store, *, may_read_all: bool = True, records: bool = True, requires_all: bool = True
) -> None:
    """Check that no master key in `encryption.keys` differs from the key that the store has used under the same name.

    With `requires_all`, also check that no object needs a key that has been removed. The store's metadata must be open.

    Raises: S3Error.
    """
    settings, metadata = config.encryption, store.metadata
    is_configured = settings.keys or settings.kms or settings.former_kms
    if not (is_configured or properties.KEY_CHECKS.text(metadata) or properties.REMOVED_KEYS.text(metadata)):
        return  # a store that has never had a key loads none of this code
    from bleepstore.core.encryption import key_checks, removed_keys

    ring = key_ring(settings) if settings.keys else None
    if ring is not None:
        key_checks.check(metadata, ring, may_read_all=may_read_all, records=records)
    if requires_all:
        services = [removed_keys.SERVICE + each for each in (settings.kms, settings.former_kms) if each]
        host = socket.gethostname() if metadata.is_remote and not config.manages_rqlite else ""
        server = config.cluster.node_id if config.is_cluster else host
        keys = removed_keys.Configured(ring, services, settings.lost_keys, server)
        removed_keys.check(metadata, keys, runtime.now_ms(), is_reload=not may_read_all, records=records)


def ensure_default_buckets(config: Config, store: Store) -> None:
    """Create the missing buckets of `server.default_buckets` and `attach_as`, in open metadata. Raises: S3Error."""
    if config.is_like_minio and store.metadata.is_volatile:  # what recovery stores in this engine is lost
        slashes.adopt_if_new(store)
    if not (config.server.default_buckets or config.storage.origins) or store.mode.refusal(Effect.CHANGE):
        return
    from bleepstore.core.buckets import defaults

    defaults.ensure(store, config.server.default_buckets, root(config).id)
    for feature in features.enabled(config, features.OF_STORES):
        feature.create_buckets(store)


def root(config: Config) -> Principal:
    """Return the root user, who owns `auth.access_key`. The user's id stays the same when the key changes."""
    return Principal(canonical_id("root"), "root", config.auth.access_key, is_root=True)


def credentials(config: Config) -> dict[str, Credential]:
    """Return the credentials of root and of the users in the configuration, by access key."""
    auth = config.auth
    signer = replace(root(config), subject=key_subject(auth.access_key))
    known = {auth.access_key: Credential(auth.access_key, auth.secret_key, signer)}
    for user in auth.users:
        principal = Principal(user.id, user.name, user.access_key, subject=key_subject(user.access_key))
        known[user.access_key] = Credential(user.access_key, user.secret_key, principal)
    return known


def if_enabled(counters: Metrics | NoMetrics | None) -> Metrics | None:
    """Return `counters`, or None if metrics are disabled. Components that get None skip counting altogether."""
    if counters is None:
        return None
    return None if isinstance(counters, NoMetrics) else counters


def _watch_states(
    mode: Mode, config: Config, metadata: MetadataStore, storage: ObjectStorage, ownership: OwnershipMonitor
) -> None:
    if config.server.read_only:
        mode.watch(READ_ONLY, lambda: True)
    if metadata.name == "sqlite":
        # This is read once, because no process may use the database during a salvage or its acceptance.
        mode.watch(SALVAGED, cache(lambda: bool(properties.SALVAGE.text(metadata))))
    mode.watch(RESTORED, partial(restore_hold.is_on, metadata))
    mode.watch(DELETES_SUSPENDED, lambda: any(map(ownership.why_suspended, storage.members())))


def _identities(
    config: Config, metadata: MetadataStore, audit: AuditLog | None, count: Callable[[str, str], object] | None
) -> Callable[[], Identities]:
    """Return a getter for the store's IAM identities, which builds them on its first call."""

    @cache
    def identities() -> Identities:
        from bleepstore.core.identities.directory import Identities
        from bleepstore.core.identities.sealing_key import IdentityKey
        from bleepstore.observe.identity_log import identity_log

        auth = config.auth
        text, spare = auth.identity_key or auth.secret_key, b""
        if auth.spare_identity_key_file:
            spare = read_spare(auth.spare_identity_key_file)
        key = IdentityKey(
            metadata,
            text,
            auth.former_identity_key,
            spare,
            spare_file=auth.spare_identity_key_file,
        )
        configured = credentials(config)
        fixed = {known.principal.name: known for known in configured.values() if not known.principal.is_root}
        openid = OpenId(
            auth.openid_config_url,
            auth.openid_client_id,
            auth.openid_claim_name,
            keys_url=auth.openid_keys_url,
            ca_file=auth.openid_ca_file,
            token_file=auth.openid_token_file,
        )
        log = identity_log(audit, count)
        return Identities(
            metadata, key, root(config), fixed, configured, openid if auth.openid_config_url else None, log
        )

    return identities


def _keys(encryption: Encryption) -> Keys:
    """Return the configured master keys for object encryption. Raises: ConfigError if a KMS's package is missing."""
    return Keys(
        key_ring(encryption) if encryption.keys else None,
        _kms(encryption, "kms", encryption.kms, encryption.kms_endpoint_url),
        former_kms=_kms(encryption, "former_kms", encryption.former_kms, encryption.former_kms_endpoint_url),
        by_default=encryption.by_default is True,
        implies_default=encryption.by_default == "auto",
    )


def key_ring(encryption: Encryption) -> KeyRing:
    from bleepstore.keys.ring import KeyRing

    return KeyRing({each.name: each.key for each in encryption.keys})


def _kms(encryption: Encryption, setting: str, service: str, endpoint_url: str) -> MasterKeys | None:
    """Return a client for a key management service (KMS), or None if no service is configured.

    `service` is "vault" or "aws". Raises: ConfigError if the service's package is not installed.
    """
    try:
        if service == "vault":
            from bleepstore.keys.vault import Transit

            return Transit(encryption.kms_key_id, endpoint_url, encryption.kms_token_file)
        if service == "aws":
            from bleepstore.keys.aws import AwsKms

            return AwsKms(encryption.kms_key_id, encryption.kms_region, endpoint_url)
    except ImportError:
        raise ConfigError(extras.needs(f"encryption.{setting}: {service}", service)) from None
    return None


def _ownership_monitor(config: Config, metadata: MetadataStore, mode: Mode) -> OwnershipMonitor:
    """Return a monitor for checking that this store owns its blob directories and remote buckets.

    The monitor starts out empty. Each storage location is added later, when its backend is built.
    """
    seen_as = f"{describe_locations(config)['metadata']} on {socket.gethostname()}"
    home = partial(home_in, config.data_dir)
    why_read_only = partial(mode.refusal, Effect.CHANGE)
    return OwnershipMonitor(metadata, home, seen_as=seen_as, adopt=config.storage.adopt, why_read_only=why_read_only)


def _guard(config: Config, monitor: OwnershipMonitor, mode: Mode) -> Callable[[str, ObjectStorage], ObjectStorage]:
    locations = describe_locations(config)

    def guard(name: str, storage: ObjectStorage) -> ObjectStorage:
        """Wrap a backend in a guard that checks that the backend's directory or bucket belongs to this store.

        The check relies on an ownership marker, a small document that is stored alongside the blobs and names their
        owner. A backend that cannot store a marker is returned unwrapped.
        """
        if not storage.keeps_mark:
            return storage
        # A fenced store still owns its hot tier, but it may share any other location with the server that replaced it.
        why_read_only = partial(mode.why, READ_ONLY, SALVAGED) if name == MAIN else monitor.why_read_only
        monitor.add(name, storage, locations["storage" if name == MAIN else f"storage.{name}"], why_read_only)
        return GuardedBackend(name, storage, monitor, why_read_only=why_read_only)

    return guard
