"""Builds the WSGI application from a configuration: the request pipeline, the blueprints, metrics and health checks.

Imports are inside the functions, so that commands which only need the store do not load the server's code.
"""

from __future__ import annotations

import time
from functools import partial
from typing import TYPE_CHECKING

from bleepstore.bootstrap.monitoring import health_checks, register_scraped
from bleepstore.bootstrap.store_factory import build_store, credentials, ensure_default_buckets, if_enabled, root
from bleepstore.bootstrap.worker_hooks import Lifecycle
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from collections.abc import Callable

    from flask import Flask

    from bleepstore.admin.server import Server
    from bleepstore.auth.credentials import Credential
    from bleepstore.config import Config
    from bleepstore.core.store import Store
    from bleepstore.domain.config.lifecycle import Configuration
    from bleepstore.observe.metrics.registry import Metrics, NoMetrics
    from bleepstore.observe.traces import Traces
    from bleepstore.s3.access.rate_limits import FailureLimit, RequestLimits
    from bleepstore.s3.flask_app.application import S3Flask
    from bleepstore.s3.outcome import Recorder
    from bleepstore.s3.parsing.proxies import TrustedProxies
    from bleepstore.s3.pipeline import Pipeline
    from bleepstore.s3.routing.blueprint import S3Blueprint
    from bleepstore.s3.routing.rule import Rule
    from bleepstore.s3.settings import Settings
    from bleepstore.s3.wsgi_app import Application, WsgiApp

SAFETY_COPY_DELAY_S = 600  # after a start, so that a copy does not compete with it


def create_app(config: Config) -> S3Flask:
    """Return the server's Flask application. No engine or backend is opened until `Lifecycle.open` is called."""
    from bleepstore.bootstrap import extensions

    extensions.require_own_worker()
    application = create_front(config).load()
    extensions.CREATED.add(application)
    if config.server.extension:
        extensions.load_extension(config.server.extension, application)
    return application


def create_served(config: Config) -> WsgiApp | S3Flask:
    """Return the application for `bleepstore serve`, which loads Flask at the start only for an extension."""
    return create_app(config) if config.server.extension else create_front(config)


def create_front(config: Config) -> WsgiApp:
    from bleepstore.observe.metrics.registry import for_config
    from bleepstore.s3.pipeline import Pipeline

    _require_oidc(config)
    counters = for_config(config)
    return assemble_app(config, build_store(config, counters), counters, Pipeline)


def assemble_app(
    config: Config, store: Store, counters: Metrics | NoMetrics, make_pipeline: Callable[..., Pipeline]
) -> WsgiApp:
    """Return the application for a store. `bleepstore.testing` brings its own clock and pipeline."""
    from bleepstore.bootstrap.request_logging import request_recorder
    from bleepstore.bootstrap.transfers import limit_transfers
    from bleepstore.config.values.addresses import domains_in
    from bleepstore.core.integrity.schedule import Schedule
    from bleepstore.s3.access.rate_limits import LoginLimit
    from bleepstore.s3.fast_path import FastPath
    from bleepstore.s3.routing.service_paths import METRICS_PATHS
    from bleepstore.s3.settings import Settings
    from bleepstore.s3.wsgi_adapter import serve_s3
    from bleepstore.s3.wsgi_app import WsgiApp

    metrics = if_enabled(counters)
    domains = domains_in(config.server.domain)
    traces = _traces(config)
    record, proxies = request_recorder(config, traces, metrics), _proxies(config)
    limit_transfers(config, metrics)
    settings = Settings(
        domains,
        enforces_access=config.auth.enabled,
        proxies=proxies,
        traces=traces is not None,
        website_domains=domains_in(config.server.website_domain),
        cors_origins=config.server.cors_origins,
    )
    pipeline = _pipeline(config, store, metrics, settings, record, make_pipeline)
    websites = None
    if config.server.website_domain or config.server.website_bind:
        from bleepstore.s3.web.website import Websites

        websites = Websites(store, settings, record, None if metrics is None else metrics.requests)
    probes = health_checks(config, store) if config.observability.health_check else None
    # If several processes share the metadata, recovery has already created the default buckets.
    prepare = None if store.metadata.shared else partial(ensure_default_buckets, config, store)
    start_healing = None
    if config.storage.uses_pool:
        from bleepstore.healing import healer

        start_healing = partial(healer.start, config, store, counters=metrics)
    fast_path = FastPath(pipeline) if config.server.short_way else None
    configured = _backup_tasks(config, store)
    tasks = _tasks(config, store, metrics, record) | configured
    lifecycle = Lifecycle(store, fast_path, prepare, metrics, traces, start_healing, tasks)
    lifecycle.scrub_schedule = Schedule(config.storage.scrub_every_days, config.storage.scrub_bytes_per_s)
    lifecycle.runs_lifecycle, lifecycle.minio_volume = config.runs_lifecycle, config.minio_volume
    lifecycle.first_tasks = (*configured, "origins") if config.storage.origins else tuple(configured)
    if config.server.state_file:
        from bleepstore.bootstrap.state_file import Provisioner

        lifecycle.provisioner = Provisioner(config.server.state_file, store, record)

    if metrics is not None:
        register_scraped(config, store, metrics)
        if config.makes_backups:
            from bleepstore.bootstrap.backups import backup_gauges
            from bleepstore.observe.metrics.store_collector import ScrapeCollector

            metrics.register(ScrapeCollector(backup=partial(backup_gauges, config, store)))

    def make_flask(reused: S3Flask | None) -> S3Flask:
        from bleepstore.observe.endpoints import Services
        from bleepstore.observe.metrics.token import guard
        from bleepstore.s3.flask_app.application import S3Flask
        from bleepstore.s3.flask_app.exchange import Backing

        observability = config.observability
        # With a listener of their own, the metrics are not served on the S3 port.
        is_public = observability.metrics_public or bool(observability.metrics_bind)
        knows = _scrape_token_checker(config, store, proxies)
        access_of = guard(observability.metrics_token, knows, is_public=is_public)
        services = Services(probes, counters, access_of, f"{config.server.host}:{config.server.port}")
        backing = Backing(front, pipeline, websites, services)
        if reused is None:
            return S3Flask(backing)
        reused.attach(backing)
        return reused

    def administered() -> Server:
        from bleepstore.admin.server import Server

        health = probes or health_checks(config, store)
        return Server(config, store, pipeline.authenticator, record, health, proxies, metrics, pipeline.failures)

    def make_administration() -> Flask:
        from flask import Flask

        from bleepstore.admin.api import admin_blueprint

        application = Flask("bleepstore.admin", static_folder=None, template_folder=None)
        application.url_map.merge_slashes = False
        application.register_blueprint(admin_blueprint(administered()))
        return application

    logins = LoginLimit() if config.console_address and config.server.console_enabled else None
    lifecycle.has_console = logins is not None

    def make_console() -> Application:
        from bleepstore.console.app import create_console
        from bleepstore.console.context import Services

        assert logins is not None
        return create_console(Services(administered(), pipeline, make_administration(), logins))

    elsewhere = METRICS_PATHS if config.observability.metrics_bind else ()
    count = None if metrics is None else metrics.requests.service
    # Without authentication, "/" lists the buckets for everyone, so browsers are not redirected to the start page.
    front = WsgiApp(
        make_flask,
        lifecycle,
        probes,
        domains,
        elsewhere,
        count,
        greets_browsers=config.auth.enabled,
        websites=websites,
        make_administration=make_administration if config.admin_address else None,
        make_console=None if logins is None else make_console,
        console_url=config.server.console_url,
        serve_s3=partial(serve_s3, pipeline) if config.server.short_way else None,
    )
    return front


def _tasks(
    config: Config, store: Store, metrics: Metrics | None, record: Recorder
) -> dict[str, Callable[[str], object]]:
    """Return the background tasks that start on first use. Each gets the name under which the worker holds leases."""
    return {
        "feed": lambda _: LazyModule("bleepstore.bootstrap.consumers").run(config, store, metrics),
        "reports": lambda holder: LazyModule("bleepstore.bootstrap.reports").run(store, holder, metrics),
        "origins": lambda _: LazyModule("bleepstore.bootstrap.origins").run(config, store, metrics),
        "history": lambda _: LazyModule("bleepstore.history.task").run_forever(store),
        "batch": lambda _: LazyModule("bleepstore.bootstrap.batch_jobs").run(config, store, metrics, record),
    }


def _backup_tasks(config: Config, store: Store) -> dict[str, Callable[[str], object]]:
    """Return the tasks for scheduled backups and safety copies, as far as they are enabled."""
    backups = LazyModule("bleepstore.bootstrap.backups")

    def copy_later(holder: str) -> None:
        from bleepstore import runtime

        runtime.sleep(min(SAFETY_COPY_DELAY_S, config.backup.safety_copy_every_s))
        backups.run_safety_copies(config, store, holder)

    tasks: dict[str, Callable[[str], object]] = {"safety_copy": copy_later} if config.makes_safety_copies else {}
    if config.makes_backups:
        tasks["backup"] = lambda holder: backups.run_backups(config, store, holder)
    return tasks


def _require_oidc(config: Config) -> None:
    """Check that the package for OpenID Connect is installed if a provider is configured. Raises: ConfigError."""
    from importlib.util import find_spec

    from bleepstore.config.kinds import ConfigError

    if config.auth.openid_config_url and find_spec("joserfc") is None:
        from bleepstore.util import extras

        raise ConfigError(extras.needs("auth.openid_config_url", "oidc"))


def read_lifecycle_rules(document: bytes) -> Configuration:
    """Parse lifecycle rules in S3's XML or in the JSON format of `aws s3api`. Raises: S3Error, ValueError."""
    from bleepstore.s3.xml.lifecycle import read_lifecycle, read_lifecycle_json
    from bleepstore.util.text_files import decoded

    text = decoded(document)
    return read_lifecycle(text.strip().encode()) if text.lstrip().startswith("<") else read_lifecycle_json(text)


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
    make_pipeline: Callable[..., Pipeline],
) -> Pipeline:
    from bleepstore.auth.disabled import DisabledAuthenticator
    from bleepstore.auth.sigv4 import Authenticator
    from bleepstore.bootstrap.api_dispatch import APIS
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

    def rules_of(*blueprints: S3Blueprint) -> list[Rule]:
        rules = [rule for blueprint in blueprints for rule in blueprint.rules]
        if config.queue.enabled and config.queue.consistency == "sync":
            from bleepstore.bootstrap.event_queue import holding_responses

            return list(holding_responses(rules, config, store, metrics))
        return rules

    return make_pipeline(
        Router(rules_of(*BLUEPRINTS), lambda: rules_of(LazyModule("bleepstore.s3.views.objects.replicas").bp)),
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
    """Do nothing. This is used in place of a counter when metrics are disabled."""


def _credential_finder(config: Config, store: Store) -> Callable[[str], Credential | None]:
    """Return a function that looks up the credential for an access key.

    The function searches the configuration first, and then the IAM identities stored in the metadata.
    """
    fixed = credentials(config).get

    def find_credential(access_key: str) -> Credential | None:
        return fixed(access_key) or store.identities().credential(access_key, time.time())

    return find_credential


def _scrape_token_checker(config: Config, store: Store, proxies: TrustedProxies | None) -> Callable[[str], bool]:
    """Return a function that checks whether a bearer token grants access to the metrics.

    The function verifies the tokens that MinIO's client creates with `mc admin prometheus generate`.
    """
    from bleepstore.domain.errors import S3Error

    find_credential = _credential_finder(config, store)

    def is_valid(token: str) -> bool:
        from bleepstore.admin.minio.tokens import reads_metrics

        try:
            return reads_metrics(token, find_credential, store, proxies)
        except S3Error:  # scrapes must go on while the metadata is unavailable
            return False

    return is_valid


def _proxies(config: Config) -> TrustedProxies | None:
    if not config.server.trusted_proxies:
        return None
    from bleepstore.s3.parsing.proxies import TrustedProxies

    return TrustedProxies(config.server.trusted_proxies)
