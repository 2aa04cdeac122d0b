"""Builds the WSGI application from a configuration: the request pipeline, the blueprints, metrics and health checks."""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial
from importlib.util import find_spec
from typing import TYPE_CHECKING

from bleepstore import runtime
from bleepstore.auth.credentials import Credential
from bleepstore.auth.disabled import DisabledAuthenticator
from bleepstore.auth.sigv2 import DualVersionAuthenticator
from bleepstore.auth.sigv4 import Authenticator
from bleepstore.bootstrap import extensions
from bleepstore.bootstrap.api_dispatch import apis
from bleepstore.bootstrap.monitoring import health_checks
from bleepstore.bootstrap.request_logging import request_recorder
from bleepstore.bootstrap.store_factory import build_store, credentials, if_enabled, root
from bleepstore.bootstrap.transfers import limit_transfers
from bleepstore.bootstrap.worker_hooks import Lifecycle
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.config.values.addresses import domains_in
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.observe.metrics.families import AUTH_SAMPLED_OF
from bleepstore.observe.metrics.registry import Metrics, NoMetrics, for_config
from bleepstore.observe.metrics.token import guard
from bleepstore.s3 import views
from bleepstore.s3.access.rate_limits import FailureLimit, LoginLimit, RequestLimits
from bleepstore.s3.fast_path import FastPath
from bleepstore.s3.parsing.proxies import TrustedProxies
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.routing.router import Router
from bleepstore.s3.routing.service_paths import METRICS_PATHS
from bleepstore.s3.routing.subresources import BUCKET_SUBRESOURCES
from bleepstore.s3.settings import Settings
from bleepstore.s3.wsgi_adapter import serve_s3
from bleepstore.s3.wsgi_app import Application, WsgiApp
from bleepstore.util import extras
from bleepstore.util.callbacks import do_nothing
from bleepstore.util.text_files import decoded

if TYPE_CHECKING:
    from flask import Flask

    from bleepstore.admin.server import Server
    from bleepstore.domain.config.lifecycle import Configuration
    from bleepstore.observe.traces import Traces
    from bleepstore.s3.flask_app.application import S3Flask
    from bleepstore.s3.outcome import Recorder


def create_app(config: Config) -> S3Flask:
    """Return the server's Flask application. No engine or backend is opened until `Lifecycle.open` is called."""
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
    _require_oidc(config)
    counters = for_config(config)
    return assemble_app(config, build_store(config, counters), counters, Pipeline)


def assemble_app(
    config: Config, store: Store, counters: Metrics | NoMetrics, make_pipeline: Callable[..., Pipeline]
) -> WsgiApp:
    """Return the application for a store. `bleepstore.testing` brings its own clock and pipeline."""
    metrics = if_enabled(counters)
    domains = domains_in(config.server.domain)
    traces = _traces(config)
    record = request_recorder(config, store.audit, traces, metrics)
    proxies = TrustedProxies(config.server.trusted_proxies) if config.server.trusted_proxies else None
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
    store.features.provide(pipeline, Pipeline)
    websites = None
    if config.server.website_domain or config.server.website_bind:
        from bleepstore.s3.web.website import Websites

        websites = Websites(store, settings, record, None if metrics is None else metrics.requests)
    probes = health_checks(config, store) if config.observability.health_check else None
    lifecycle = Lifecycle(config, store, record, metrics, FastPath(pipeline) if config.server.short_way else None)
    if traces is not None:
        store.tasks.on_exit.append(partial(runtime.offload_scan, traces.close))

    def make_flask(reused: S3Flask | None) -> S3Flask:
        from bleepstore.observe.endpoints import Services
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
        return Server(
            config=config, store=store, authenticator=pipeline.authenticator, record=record, health=health,
            proxies=proxies, metrics=metrics, failures=pipeline.failures,
        )  # fmt: skip

    def make_administration() -> Flask:
        from flask import Flask

        from bleepstore.admin.api import admin_blueprint

        application = Flask("bleepstore.admin", static_folder=None, template_folder=None)
        application.url_map.merge_slashes = False
        application.register_blueprint(admin_blueprint(administered()))
        return application

    logins = LoginLimit() if config.console_address and config.server.console_enabled else None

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


def _require_oidc(config: Config) -> None:
    """Check that the package for OpenID Connect is installed if a provider is configured. Raises: ConfigError."""
    if config.auth.openid_config_url and find_spec("joserfc") is None:
        raise ConfigError(extras.needs("auth.openid_config_url", "oidc"))


def read_lifecycle_rules(document: bytes) -> Configuration:
    """Parse lifecycle rules in S3's XML or in the JSON format of `aws s3api`. Raises: S3Error, ValueError."""
    from bleepstore.s3.xml.lifecycle import read_lifecycle, read_lifecycle_json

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
    server = config.server

    def find_session(access_key: str, token: str) -> Credential | None:
        return store.identities().session(access_key, token, time.time())

    known = (_credential_finder(config, store), server.region, server.signing_hosts, time.time, find_session)
    authenticator = Authenticator(*known)
    if config.auth.allow_v2:
        takes_headers = config.auth.allow_v2 != "presigned"
        authenticator = DualVersionAuthenticator(
            *known, settings.domains, BUCKET_SUBRESOURCES, takes_headers=takes_headers
        )
    requests, failures = _limits(config, metrics)
    if metrics is not None:
        authenticator.report_stages(metrics.auth_stage, AUTH_SAMPLED_OF)

    if config.queue.enabled and config.queue.consistency == "sync":
        from bleepstore.bootstrap.event_queue import holding_router

        router = holding_router(config, store, metrics)
    else:
        router = Router(views.rules_for, views.replica_rules)
    return make_pipeline(
        router,
        authenticator if config.auth.enabled else DisabledAuthenticator(root(config)),
        store,
        settings,
        record,
        None if metrics is None else metrics.requests,
        apis(settings.domains),
        requests,
        failures,
    )


def _limits(config: Config, metrics: Metrics | None) -> tuple[RequestLimits | None, FailureLimit]:
    """Return the request rate limiter (None if no limit is set) and the limiter for failed authentications.

    Call this before the fork, so that all workers share the limiters' counters.
    """
    limits = config.server.limits
    count_limited = do_nothing if metrics is None else metrics.limited
    count_failure = do_nothing if metrics is None else metrics.auth_failed
    requests = None
    if limits.user_requests_per_s or limits.address_requests_per_s:
        requests = RequestLimits(limits.user_requests_per_s, limits.address_requests_per_s, count_limited)
    return requests, FailureLimit(limits.address_failures_per_min, count_failure, count_limited)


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
    find_credential = _credential_finder(config, store)

    def is_valid(token: str) -> bool:
        from bleepstore.admin.minio.tokens import reads_metrics

        try:
            return reads_metrics(token, find_credential, store, proxies)
        except S3Error:  # scrapes must go on while the metadata is unavailable
            return False

    return is_valid
