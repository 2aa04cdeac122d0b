"""Builds the store and the WSGI application from a configuration.

This is the only module that wires together the configuration, the engines, the core and the blueprints. Imports are
inside the functions, so that the command line does not load Flask and the server does not load the command line.
"""

from __future__ import annotations

import time
from functools import partial
from typing import TYPE_CHECKING

from bleepstore.bootstrap.worker_hooks import Lifecycle

if TYPE_CHECKING:
    from collections.abc import Callable

    from bleepstore.auth.credentials import Credential
    from bleepstore.config import Config
    from bleepstore.config.model import Encryption
    from bleepstore.core.encryption.data_keys import Keys
    from bleepstore.core.identities.directory import Identities
    from bleepstore.core.ownership.monitor import OwnershipMonitor
    from bleepstore.core.store import Store
    from bleepstore.domain.config.lifecycle import Configuration
    from bleepstore.domain.principals import Principal
    from bleepstore.keys.base import MasterKeys
    from bleepstore.keys.ring import KeyRing
    from bleepstore.metadata.base import MetadataStore
    from bleepstore.observe.health import HealthChecks
    from bleepstore.observe.metrics.registry import Metrics, NoMetrics
    from bleepstore.observe.traces import Traces
    from bleepstore.s3.access.rate_limits import FailureLimit, RequestLimits
    from bleepstore.s3.flask_adapter import S3Flask
    from bleepstore.s3.outcome import Recorder
    from bleepstore.s3.parsing.proxies import TrustedProxies
    from bleepstore.s3.pipeline import Pipeline, Settings
    from bleepstore.s3.wsgi_app import WsgiApp
    from bleepstore.storage.base import ObjectStorage

DEFAULT_REGION = "us-east-1"


def build_store(config: Config, counters: Metrics | NoMetrics | None = None) -> Store:
    """Build the store for a configuration, without opening its metadata engine or storage backends.

    If `counters` is given, the engine and the backends record their metrics in it. Raises: ConfigError.
    """
    from bleepstore import registry, runtime
    from bleepstore.config.kinds import chosen
    from bleepstore.config.spool_dir import access_log_spool_dir
    from bleepstore.core.access_logs.spool import Spool
    from bleepstore.core.clock.local_clock import LocalClock
    from bleepstore.core.ownership.delete_gate import OpenDeleteGate
    from bleepstore.core.placement import Placement, Rule
    from bleepstore.core.store import KnownUsers, Limits, Store, no_identities

    metadata = registry.metadata_store(config.metadata.engine, config)
    metrics = _if_enabled(counters)
    if metrics is not None and isinstance(metadata, registry.Instrumented):
        metadata.watch = metrics.sqlite()
    monitor = _ownership_monitor(config, metadata) if metadata.keeps_notes else None
    guard = None if monitor is None else _guard(config, monitor)
    storage = registry.object_storages(config, None if metrics is None else metrics.backend, guard)
    rules = [
        Rule(each.name, each.buckets, each.location, each.is_default, each.storage_class)
        for each in config.storage.backends
    ]
    limits = Limits(
        max_object_size_bytes=config.server.max_object_size_bytes,
        inline_max_bytes=min(config.storage.inline_max_bytes, metadata.inline_max_bytes),
        garbage_grace_s=chosen(config.storage.garbage_grace_s, storage.garbage_grace_s),
        orphan_grace_s=config.storage.orphan_grace_s,
        orphan_keep_s=config.storage.orphan_keep_s if metadata.keeps_notes else 0,
        upload_expiry_s=config.storage.upload_expiry_days * 86_400,
        lifecycle_day_s=config.lifecycle.day_seconds,
    )
    names = {known.principal.id: known.principal.name for known in credentials(config).values()}
    identities = _identities(config, metadata, None if metrics is None else metrics.identity_changed)
    directory = KnownUsers(names, lambda name: identities().is_known(name)) if identities else KnownUsers(names)
    is_encrypted = config.storage.encrypted_at_rest
    spool_dir = access_log_spool_dir(config)
    clock = LocalClock(runtime.now_ms, is_trusted=config.server.trust_clock)
    return Store(
        metadata,
        storage,
        clock.stamp_ms,
        limits,
        config.server.region,
        directory,
        is_encrypted,
        placement=Placement(storage, rules) if rules else None,
        delete_gate=monitor or OpenDeleteGate(),
        keys=_keys(config.encryption),
        access_logs=None if spool_dir is None else Spool(spool_dir, is_alone=config.data_dir is None),
        identities=identities or no_identities,
        local_clock=clock,
    )


def _if_enabled(counters: Metrics | NoMetrics | None) -> Metrics | None:
    """Return `counters`, or None if metrics are disabled. Components that get None skip counting altogether."""
    if counters is None:
        return None
    from bleepstore.observe.metrics.registry import NoMetrics

    return None if isinstance(counters, NoMetrics) else counters


def _identities(
    config: Config, metadata: MetadataStore, count: Callable[[str, str], object] | None
) -> Callable[[], Identities] | None:
    """Return a function that returns the store's IAM identities, which are set up on its first call.

    Return None if the metadata engine cannot store identities.
    """
    from functools import cache

    if not metadata.keeps_identities:
        return None

    @cache
    def identities() -> Identities:
        from bleepstore.core.identities.directory import Identities, OpenId
        from bleepstore.core.identities.sealing_key import IdentityKey
        from bleepstore.observe.identity_log import identity_log

        auth = config.auth
        text = auth.identity_key or auth.secret_key
        key = IdentityKey(metadata, text, auth.former_identity_key, auth.literal_identity_keys)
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
        log = identity_log(config.observability.audit_file, count)
        return Identities(
            metadata, key, root(config), fixed, configured, openid if auth.openid_config_url else None, log
        )

    return identities


def _keys(encryption: Encryption) -> Keys:
    """Return the configured master keys for object encryption. Raises: ConfigError if a KMS's package is missing."""
    from bleepstore.core.encryption.data_keys import Keys

    return Keys(
        _ring(encryption) if encryption.keys else None,
        _kms(encryption, "kms", encryption.kms, encryption.kms_endpoint_url),
        former_kms=_kms(encryption, "former_kms", encryption.former_kms, encryption.former_kms_endpoint_url),
        by_default=encryption.by_default,
    )


def _ring(encryption: Encryption) -> KeyRing:
    from bleepstore.keys.ring import KeyRing

    return KeyRing({each.name: each.key for each in encryption.keys})


def _kms(encryption: Encryption, setting: str, service: str, endpoint_url: str) -> MasterKeys | None:
    """Return a client for the key management service named by `service`, "vault" or "aws", or None if it is not set.

    Raises: ConfigError if the service's package is not installed.
    """
    from bleepstore.config.kinds import ConfigError

    try:
        if service == "vault":
            from bleepstore.keys.vault import Transit

            return Transit(encryption.kms_key_id, endpoint_url, encryption.kms_token_file)
        if service == "aws":
            from bleepstore.keys.aws import AwsKms

            return AwsKms(encryption.kms_key_id, encryption.kms_region, endpoint_url)
    except ImportError:
        raise ConfigError(f"encryption.{setting}: {service} requires the package bleepstore[{service}]") from None
    return None


def check_master_keys(config: Config, store: Store, *, may_read_all: bool = True, records: bool = True) -> None:
    """Check that each master key in `encryption.keys` is the key that the store has used under that name.

    The metadata must be open. Raises: S3Error.
    """
    if config.encryption.keys:
        from bleepstore.core.encryption import key_checks

        key_checks.check(store.metadata, _ring(config.encryption), may_read_all=may_read_all, records=records)


def _ownership_monitor(config: Config, metadata: MetadataStore) -> OwnershipMonitor:
    """Return the monitor that checks that the storage locations belong to this store.

    The monitor starts out empty. Each location is added later, when its backend is built.
    """
    import socket

    from bleepstore.config.locations import places
    from bleepstore.core.ownership.marker_store import home_in
    from bleepstore.core.ownership.monitor import OwnershipMonitor

    seen_as = f"{places(config)['metadata']} on {socket.gethostname()}"
    return OwnershipMonitor(metadata, partial(home_in, config.data_dir), seen_as=seen_as, adopt=config.storage.adopt)


def _guard(config: Config, monitor: OwnershipMonitor) -> Callable[[str, ObjectStorage], ObjectStorage]:
    from bleepstore.config.locations import places
    from bleepstore.storage.base import MAIN
    from bleepstore.storage.guard import GuardedBackend

    locations = places(config)

    def guard(name: str, storage: ObjectStorage) -> ObjectStorage:
        """Wrap a backend in a guard that checks that its storage location belongs to this store.

        A backend that cannot store an ownership marker is returned unwrapped.
        """
        if not storage.keeps_mark:
            return storage
        monitor.add(name, storage, locations["storage" if name == MAIN else f"storage.{name}"])
        return GuardedBackend(name, storage, monitor)

    return guard


def create_app(config: Config) -> WsgiApp:
    """Return the server's WSGI application. No engine or backend is opened until `Lifecycle.open` is called."""
    from bleepstore.bootstrap.request_logging import request_recorder
    from bleepstore.config.addresses import domains_in
    from bleepstore.observe.metrics.registry import for_config
    from bleepstore.s3.fast_path import FastPath
    from bleepstore.s3.pipeline import Settings
    from bleepstore.s3.routing.service_paths import METRICS_PATHS
    from bleepstore.s3.wsgi_app import WsgiApp

    _require_oidc(config)
    counters = for_config(config)
    metrics = _if_enabled(counters)
    store = build_store(config, counters)
    domains = domains_in(config.server.domain)
    traces = _traces(config)
    record, proxies = request_recorder(config, traces), _proxies(config)
    settings = Settings(
        domains,
        enforces_access=config.auth.enabled,
        proxies=proxies,
        traces=traces is not None,
        website_domains=domains_in(config.server.website_domain),
        cors_origins=config.server.cors_origins,
    )
    pipeline = _pipeline(config, store, metrics, settings, record)
    websites = None
    if config.server.website_domain or config.server.website_bind:
        from bleepstore.s3.web.website import Websites

        websites = Websites(store, settings, record, None if metrics is None else metrics.requests)
    probes = _health_checks(store) if config.observability.health_check else None
    # If several processes share the metadata, recovery has already created the default buckets.
    prepare = None if store.metadata.shared else partial(ensure_default_buckets, config, store)
    lifecycle = Lifecycle(store, FastPath(pipeline) if config.server.short_way else None, prepare, metrics, traces)

    if metrics is not None:
        _register_scraped(config, store, metrics)

    def make_flask() -> S3Flask:
        from bleepstore.observe.endpoints import service_blueprint
        from bleepstore.observe.metrics.token import guard
        from bleepstore.s3.flask_adapter import S3Flask
        from bleepstore.s3.views import BLUEPRINTS

        application = S3Flask(pipeline, domains, BLUEPRINTS)
        may_read = guard(config.observability.metrics_token, _scrape_token_checker(config, store, proxies))
        address = f"{config.server.host}:{config.server.port}"
        application.register_blueprint(service_blueprint(probes, counters, may_read, address))
        return application

    def make_administration() -> S3Flask:
        from bleepstore.admin.api import admin_blueprint
        from bleepstore.admin.server import Server
        from bleepstore.s3.flask_adapter import S3Flask

        health = probes or _health_checks(store)
        server = Server(config, store, pipeline.authenticator, record, health, proxies, metrics, pipeline.failures)
        application = S3Flask(pipeline, domains, ())
        application.register_blueprint(admin_blueprint(server))
        return application

    elsewhere = METRICS_PATHS if config.observability.metrics_bind else ()
    count = None if metrics is None else metrics.requests.service
    # Without authentication, "/" lists the buckets for everyone, so browsers are not redirected to the start page.
    return WsgiApp(
        make_flask,
        lifecycle,
        probes,
        domains,
        elsewhere,
        count,
        greets_browsers=config.auth.enabled,
        websites=websites,
        make_administration=make_administration if config.admin_address else None,
    )


def _require_oidc(config: Config) -> None:
    """Check that the package for OpenID Connect is installed if a provider is configured. Raises: ConfigError."""
    from importlib.util import find_spec

    from bleepstore.config.kinds import ConfigError

    if config.auth.openid_config_url and find_spec("joserfc") is None:
        raise ConfigError("auth.openid_config_url requires the package bleepstore[oidc]")


def read_lifecycle_rules(document: bytes) -> Configuration:
    """Parse lifecycle rules in S3's XML or in the JSON format of `aws s3api`. Raises: S3Error, ValueError."""
    from bleepstore.s3.xml.lifecycle import read_lifecycle, read_lifecycle_json
    from bleepstore.util.text_files import decoded

    text = decoded(document)
    return read_lifecycle(text.strip().encode()) if text.lstrip().startswith("<") else read_lifecycle_json(text)


def _register_scraped(config: Config, store: Store, metrics: Metrics) -> None:
    """Register the collectors that run at each scrape, for metrics about the store's contents and the processes."""
    from bleepstore.core.clock.store_clock import StoreClock
    from bleepstore.core.gc.quarantine import quarantines
    from bleepstore.observe.metrics.process_collector import ProcessCollector
    from bleepstore.observe.metrics.store_collector import (
        ClockCollector,
        OrphanCollector,
        Sources,
        StoreCollector,
        disks_of,
    )

    metadata, labels_max = store.metadata, config.observability.bucket_labels_max
    metrics.register(StoreCollector(Sources(metadata.usage, metadata.file_bytes, disks_of(config), labels_max)))
    metrics.register(OrphanCollector(partial(quarantines, store)))
    metrics.register(ClockCollector(lambda: StoreClock(store).difference_s()))
    metrics.register(ProcessCollector())


def ensure_default_buckets(config: Config, store: Store) -> None:
    """Create the missing buckets of `server.default_buckets`. The store's metadata must be open. Raises: S3Error."""
    buckets = config.server.default_buckets
    if buckets:
        from bleepstore.core.buckets import defaults as default_buckets

        default_buckets.ensure(store, buckets, root(config).id)


def _health_checks(store: Store) -> HealthChecks:
    """Return the health checks for the metadata engine and every storage backend.

    Of the backends, only the default for new buckets affects readiness. That is the main backend unless another is
    configured. If any other backend fails, only its own buckets are unavailable, so the server stays ready.
    """
    from bleepstore.observe.health import HealthChecks
    from bleepstore.storage.base import MAIN

    needed = MAIN if store.placement is None else store.placement.default
    members = store.storage.members()
    names = {name: "storage" if name == MAIN else f"storage.{name}" for name in members}
    checks = {"metadata": store.metadata.check, **{names[name]: each.check for name, each in members.items()}}
    return HealthChecks(checks, optional=[names[name] for name in members if name != needed])


def _traces(config: Config) -> Traces | None:
    """Return the trace exporter, or None if tracing is disabled. Raises: ConfigError if a package is missing."""
    observability = config.observability
    if not observability.traces_endpoint_url:
        return None
    from bleepstore.observe.traces import Traces

    return Traces(observability.traces_endpoint_url, observability.traces_sample_percent / 100)


def _pipeline(
    config: Config,
    store: Store,
    metrics: Metrics | None,
    settings: Settings,
    record: Recorder,
) -> Pipeline:
    from bleepstore.auth.disabled import DisabledAuthenticator
    from bleepstore.auth.sigv4 import Authenticator
    from bleepstore.bootstrap.api_dispatch import APIS
    from bleepstore.s3.pipeline import Pipeline
    from bleepstore.s3.routing.router import Router
    from bleepstore.s3.views import BLUEPRINTS

    server = config.server

    def find_session(access_key: str, token: str) -> Credential | None:
        return store.identities().session(access_key, token, time.time())

    known = (_credential_finder(config, store), server.region, server.signing_hosts, time.time, find_session)
    authenticator = Authenticator(*known)
    if config.auth.allow_v2:
        from bleepstore.auth.sigv2 import DualVersionAuthenticator
        from bleepstore.s3.routing.subresources import BUCKET_SUBRESOURCES

        takes_headers = config.auth.allow_v2 != "presigned"
        authenticator = DualVersionAuthenticator(
            *known, settings.domains, BUCKET_SUBRESOURCES, takes_headers=takes_headers
        )
    requests, failures = _limits(config, metrics)
    if metrics is not None:
        from bleepstore.observe.metrics.families import AUTH_SAMPLED_OF

        authenticator.report_stages(metrics.auth_stage, AUTH_SAMPLED_OF)
    return Pipeline(
        Router(rule for blueprint in BLUEPRINTS for rule in blueprint.rules),
        authenticator if config.auth.enabled else DisabledAuthenticator(root(config)),
        store,
        settings,
        record,
        None if metrics is None else metrics.requests,
        APIS,
        requests,
        failures,
    )


def _limits(config: Config, metrics: Metrics | None) -> tuple[RequestLimits | None, FailureLimit]:
    """Return the request rate limiter (None if no limit is set) and the limiter for failed authentications.

    Call this before the fork, so that all workers share the limiters' counters.
    """
    from bleepstore.s3.access.rate_limits import FailureLimit, RequestLimits

    limits = config.server.limits
    count_limited = _ignore if metrics is None else metrics.limited
    count_failure = _ignore if metrics is None else metrics.auth_failed
    requests = None
    if limits.user_requests_per_s or limits.address_requests_per_s:
        requests = RequestLimits(limits.user_requests_per_s, limits.address_requests_per_s, count_limited)
    return requests, FailureLimit(limits.address_failures_per_min, count_failure, count_limited)


def _ignore(label: str) -> None:
    """Do nothing. Replaces a counter when metrics are disabled."""


def _credential_finder(config: Config, store: Store) -> Callable[[str], Credential | None]:
    """Return a function that looks up an access key in the configuration, then among the stored identities."""
    fixed, has_identities = credentials(config).get, store.metadata.keeps_identities

    def find_credential(access_key: str) -> Credential | None:
        return fixed(access_key) or (store.identities().credential(access_key, time.time()) if has_identities else None)

    return find_credential


def _scrape_token_checker(config: Config, store: Store, proxies: TrustedProxies | None) -> Callable[[str], bool]:
    """Return a function that checks whether a bearer token may read the metrics.

    The function is for the tokens that MinIO's client generates for Prometheus.
    """
    find_credential = _credential_finder(config, store)

    def is_valid(token: str) -> bool:
        from bleepstore.admin.minio.tokens import reads_metrics

        return reads_metrics(token, find_credential, store, proxies)

    return is_valid


def root(config: Config) -> Principal:
    """Return the root user, who owns `auth.access_key`. The user's id stays the same when the key changes."""
    from bleepstore.domain.names import canonical_id
    from bleepstore.domain.principals import Principal

    return Principal(canonical_id("root"), "root", config.auth.access_key, is_root=True)


def credentials(config: Config) -> dict[str, Credential]:
    """Return the credentials of root and of the users in the configuration, by access key."""
    from bleepstore.auth.credentials import Credential
    from bleepstore.domain.principals import Principal

    known = {config.auth.access_key: Credential(config.auth.access_key, config.auth.secret_key, root(config))}
    for user in config.auth.users:
        principal = Principal(user.id, user.name, user.access_key)
        known[user.access_key] = Credential(user.access_key, user.secret_key, principal)
    return known


def _proxies(config: Config) -> TrustedProxies | None:
    if not config.server.trusted_proxies:
        return None
    from bleepstore.s3.parsing.proxies import TrustedProxies

    return TrustedProxies(config.server.trusted_proxies)
