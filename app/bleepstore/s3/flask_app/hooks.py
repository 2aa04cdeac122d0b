"""Finds out which S3 operations an application's hooks concern, so that the fast path leaves them to Flask."""

from __future__ import annotations

from collections.abc import Callable
from inspect import isfunction
from typing import Any

import flask

from bleepstore.s3.flask_app.blueprints import HOOK_TABLES
from bleepstore.s3.flask_app.exchange import serve_operation

_SIGNALS = (
    flask.request_started, flask.request_finished, flask.request_tearing_down, flask.got_request_exception,
    flask.appcontext_pushed, flask.appcontext_popped, flask.appcontext_tearing_down,
)  # fmt: skip


def hooked_operations(app: Any) -> tuple[frozenset[str], list[str]]:
    """Return the operations that must pass through the `S3Flask`, and the names of the hooks that make it so."""
    app_wide = _app_wide(app)
    if app_wide:
        return frozenset(app.s3_rules), app_wide
    by_operation = {operation: _of_endpoint(app, rule.endpoint) for operation, rule in app.s3_rules.items()}
    names = {name for names in by_operation.values() for name in names} | set(_of_blueprint(app, "observe"))
    return frozenset(operation for operation, names in by_operation.items() if names), sorted(names)


def on_new_receiver(callback: Callable[[], None]) -> None:
    """Call back when one of Flask's signals gets a receiver. Unlike a hook, that can happen while requests are served."""
    for signal in _SIGNALS:
        signal.receiver_connected.connect(lambda *_, **__: callback(), weak=False)


def _app_wide(app: Any) -> list[str]:
    names = _of_blueprint(app, None)
    names += [signal.name.replace("-", "_") for signal in _SIGNALS if any(signal.receivers_for(app))]
    # Middleware replaces `wsgi_app`, and some extensions replace other methods.
    names += [name for name in vars(app) if isfunction(getattr(type(app), name, None))]
    if app.teardown_appcontext_funcs:
        names.append("teardown_appcontext")
    if app.config["TRUSTED_HOSTS"] is not None:
        names.append("TRUSTED_HOSTS")
    return names


def _of_endpoint(app: Any, endpoint: str) -> list[str]:
    names = _of_blueprint(app, endpoint.partition(".")[0])
    return names if app.view_functions[endpoint] is serve_operation else [*names, endpoint]


def _of_blueprint(app: Any, name: str | None) -> list[str]:
    kinds = [table.removesuffix("_funcs").removesuffix("s") for table in HOOK_TABLES if getattr(app, table).get(name)]
    return kinds if name is None else [f"{name}.{kind}" for kind in kinds]
