"""Connects Flask to the S3 pipeline. No other S3 module uses Flask's objects.

`S3Flask` routes S3 requests with the S3 router instead of Werkzeug's. Only the service paths, such as metrics and docs,
are ordinary Flask blueprints. All S3 endpoints share one view function, which leads to wsgi_adapter.py.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any

import flask
from werkzeug.routing import BaseConverter, Rule as FlaskRule

from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.service_paths import asks_service
from bleepstore.s3.wsgi_adapter import serve_s3

_S3_ENDPOINT = "s3"
_S3_RULE = FlaskRule("/", endpoint=_S3_ENDPOINT)
_S3_RULE.provide_automatic_options = False  # type: ignore[attr-defined]


class KeyConverter(BaseConverter):
    """The URL converter for `<key:key>`, which accepts any string, including slashes.

    It exists only so that Flask can list the S3 routes. The S3 router does the actual matching.
    """

    part_isolating = False
    regex = ".+"


class _S3Match:
    """A stand-in for Flask's URL adapter that matches every request to the single S3 endpoint."""

    def match(self, return_rule: bool = False) -> tuple[FlaskRule, dict[str, Any]]:
        return _S3_RULE, {}

    def allowed_methods(self) -> list[str]:
        return []


class S3Flask(flask.Flask):
    """A Flask application that sends requests to the S3 pipeline, except those for service paths such as /metrics."""

    def __init__(self, pipeline: Pipeline, domains: Iterable[str], blueprints: Iterable[S3Blueprint]) -> None:
        super().__init__("app", static_folder=None, template_folder=None)
        self._domains = tuple(domains)
        self.url_map.converters["key"] = KeyConverter
        self.url_map.merge_slashes = False
        self._serve_s3 = self.view_functions[_S3_ENDPOINT] = _view(pipeline)
        for blueprint in blueprints:
            self.register_blueprint(self._routes(blueprint))

    def _routes(self, blueprint: S3Blueprint) -> flask.Blueprint:
        routes = flask.Blueprint(blueprint.name, __name__)
        for rule in blueprint.rules:
            routes.add_url_rule(
                rule.path,
                endpoint=rule.operation,
                view_func=self.view_functions[_S3_ENDPOINT],
                methods=[rule.method],
                provide_automatic_options=False,
            )
        return routes

    def full_dispatch_request(self) -> Any:
        """Dispatch S3 requests directly to the pipeline, skipping Flask's signals, hooks and sessions."""
        adapter: Any = flask.globals.request_ctx.url_adapter
        if isinstance(adapter, _S3Match):
            return self._serve_s3()
        return super().full_dispatch_request()

    def create_url_adapter(self, request: flask.Request | None) -> Any:
        if request is not None and not asks_service(request.environ, self._domains):
            return _S3Match()
        return super().create_url_adapter(request)


def _view(pipeline: Pipeline) -> Callable[..., Any]:
    def view(**names: str) -> Callable[..., Iterable[bytes]]:
        """Return a WSGI application. Werkzeug's `Response` would alter the headers and the responses to HEAD."""
        if names:
            flask.abort(404)  # an unknown path below SERVICE_PREFIX, which is never a valid bucket name
        return partial(serve_s3, pipeline)

    return view
