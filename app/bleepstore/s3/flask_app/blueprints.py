"""Makes a Flask blueprint of each S3 resource, with an endpoint for each operation, such as `object.GetObject`."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import flask
from werkzeug.routing import BaseConverter, MapAdapter, Rule

from bleepstore.s3.flask_app.exchange import serve_operation
from bleepstore.s3.flask_app.operations import OTHER_ENDPOINTS
from bleepstore.s3.views import blueprints

# The attributes in which an application keeps its hooks, by the name of their blueprint.
HOOK_TABLES = (
    "url_value_preprocessors", "before_request_funcs", "after_auth_funcs", "after_request_funcs",
    "teardown_request_funcs",
)  # fmt: skip
_OTHER_TABLES = ("error_handler_spec", "url_default_functions", "template_context_processors")


class ResourceBlueprint(flask.Blueprint):
    """A blueprint that still accepts hooks after it has been registered, which is when extensions get it."""

    after_auth_funcs: dict[None, list[Callable[[], Any]]]

    def register(self, app: Any, options: dict[str, Any]) -> None:
        super().register(app, options)
        self._app = app
        for table in (*HOOK_TABLES, *_OTHER_TABLES):
            setattr(self, table, {None: getattr(app, table)[self.name]})

    def after_auth[Hook: Callable[[], Any]](self, function: Hook) -> Hook:
        """Like the application's `after_auth`, for the requests of this blueprint."""
        self._check_setup_finished("after_auth")
        self.after_auth_funcs[None].append(function)
        return function

    def record(self, func: Callable[[Any], None]) -> None:
        func(self.make_setup_state(self._app, {}, first_registration=True))

    def _check_setup_finished(self, f_name: str) -> None:
        self._app._check_setup_finished(f_name)


class KeyConverter(BaseConverter):
    """`<key:key>` stands for any string, including slashes."""

    part_isolating = False
    regex = ".+"


class Match:
    """Stands in for Werkzeug's URL adapter in a request that the S3 router has matched. `url_for` gets a real one."""

    __slots__ = ("_make_real", "_rule", "_view_args")

    def __init__(self, rule: Rule, view_args: dict[str, str], make_real: Callable[[], MapAdapter | None]) -> None:
        self._rule = rule
        self._view_args = view_args
        self._make_real = make_real

    def match(self, return_rule: bool = False) -> tuple[Any, dict[str, str]]:
        return self._rule if return_rule else self._rule.endpoint, self._view_args

    def __getattr__(self, name: str) -> Any:
        return getattr(self._make_real(), name)


def register_all(app: flask.Flask) -> dict[str, Rule]:
    """Register the blueprints, and return their URL rules by operation."""
    app.url_map.converters["key"] = KeyConverter
    app.url_map.merge_slashes = False
    for name, operation, methods, path in _endpoints():
        if name not in app.blueprints:
            app.register_blueprint(ResourceBlueprint(name, __name__))
        # `build_only` keeps Werkzeug from matching these rules. They are there for `flask routes` and `url_for`.
        app.blueprints[name].add_url_rule(
            path, operation, serve_operation, methods=methods, provide_automatic_options=False, build_only=True
        )
    return {rule.endpoint.partition(".")[2]: rule for rule in app.url_map.iter_rules() if rule.build_only}


def _endpoints() -> Iterator[tuple[str, str, tuple[str, ...], str]]:
    for blueprint in blueprints():
        for rule in blueprint.rules:
            yield blueprint.name, rule.operation, (rule.method,), rule.path
    yield from OTHER_ENDPOINTS
