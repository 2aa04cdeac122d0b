"""Builds a server's health checks from the store's and the features'."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from bleepstore.bootstrap import features
from bleepstore.config import Config
from bleepstore.core.mode import SALVAGED
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import Health
from bleepstore.observe.health import Check, HealthChecks
from bleepstore.observe.metrics.store_collector import databases_of
from bleepstore.storage.base import MAIN
from bleepstore.util.sqlite_files import DAMAGED, is_marked_damaged


def health_checks(config: Config, store: Store) -> HealthChecks:
    """Return the health checks for the metadata engine, every storage backend and the features.

    Only one backend must be healthy for the server to report that it is ready: the backend on which new buckets are
    created. By default, that is the main backend. A failure of any other backend affects only the buckets stored there.
    """
    needed = MAIN if store.placement is None else store.placement.default
    backends = store.storage.members()
    names = {name: "storage" if name == MAIN else f"storage.{name}" for name in backends}
    checks = {"metadata": store.metadata.check, **{names[name]: each.check for name, each in backends.items()}}
    optional, enabled = [names[name] for name in backends if name != needed], features.enabled(config)
    for probe in (probe for feature in enabled for probe in feature.health(store)):
        checks[probe.name] = probe.check
        if probe.is_optional:
            optional.append(probe.name)
    if databases := databases_of(config):
        for name, check in checks.items():
            notice = partial(store.mode.why, SALVAGED) if name == "metadata" else str
            checks[name] = partial(_despite_damage, check, databases.get(name), notice)

    def obstacles() -> list[str]:
        return [text for feature in enabled for text in feature.obstacles(store)]

    return HealthChecks(checks, optional=optional, obstacles=obstacles)


def _despite_damage(check: Check, database: str | None, notice: Callable[[], str]) -> Health:
    """Run a check, and add a notice and the known damage of its SQLite file to the text.

    Damage fails no probe, because no restart cures it, and the requests that avoid the damaged page still succeed.
    """
    try:
        health, text = check(), notice()
    except S3Error as error:
        if DAMAGED not in error.message:
            raise
        return Health(True, error.message)
    if DAMAGED in health.detail:
        return Health(True, health.detail)
    if database is not None and is_marked_damaged(database):
        text = f"The {DAMAGED}, so some requests fail. See docs/operate/integrity.md."
    return Health(health.ok, f"{text} {health.detail}".strip())
