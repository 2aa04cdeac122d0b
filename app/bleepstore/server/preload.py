"""Imports the workers' code in the master, so that they share its memory. At a start, this runs during recovery."""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any

from bleepstore.bootstrap.extensions import front_of
from bleepstore.config import Config
from bleepstore.s3 import xml

if TYPE_CHECKING:
    from bleepstore.server.worker import BleepWorker

# Modules that every worker needs, but that building the application does not import.
PRELOADED_MODULES = (
    "bleepstore.server.worker",
    "bleepstore.core.lifecycle.worker",
    "bleepstore.core.gc.sweep",
    "gevent.lock",
)
# Modules that build the application under any settings.
EARLY_MODULES = ("bleepstore.server.settings", "bleepstore.bootstrap.app_factory")


def import_early(config: Config) -> None:
    """Import what a supervised master will need, before it may start."""
    engine = ["bleepstore.metadata.rqlite.store"] if config.manages_rqlite else []
    pool = ["bleepstore.storage.erasure.backend", "bleepstore.healing.healer"] if config.storage.uses_pool else []
    for name in (*EARLY_MODULES, *engine, *pool, *PRELOADED_MODULES):
        import_module(name)


def preload(server: Any, config: Config) -> None:
    """Import the modules that the workers will share. `server` is Gunicorn's arbiter."""
    for name in PRELOADED_MODULES:
        import_module(name)
    if server.cfg.workers > 1:
        _load_optional_modules(server, config)


def create_worker(*arguments: Any) -> BleepWorker:
    """Stand in for the worker class in Gunicorn's settings. Gunicorn would import that class before recovery begins."""
    from bleepstore.server.worker import BleepWorker

    return BleepWorker(*arguments)


create_worker.opens_store = True  # type: ignore[attr-defined]  # as on the class


def _load_optional_modules(server: Any, config: Config) -> None:
    """Load Flask, the S3 XML modules and prometheus_client. A single worker imports each when a request needs it."""
    front = front_of(server.app.wsgi())
    if front is not None:
        front.load()
        for name in xml.MODULES:
            import_module(f"{xml.__name__}.{name}")
        if config.observability.metrics:
            import_module("prometheus_client")
