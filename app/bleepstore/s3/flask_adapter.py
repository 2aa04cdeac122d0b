"""The only module where Flask's objects and ours meet.

`S3Flask` uses our router instead of Werkzeug's for every path that is not a service path. All S3 endpoints are one
function: environ -> Incoming -> pipeline -> WSGI body. Service paths are ordinary Flask blueprints.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

import flask
from werkzeug.routing import BaseConverter, Rule as FlaskRule

from bleepstore.s3.outcome import PLAIN, Ending
from bleepstore.s3.pipeline import Pipeline
from bleepstore.s3.request import S3Response
from bleepstore.s3.response import SentBody, start_line
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.routed import Incoming
from bleepstore.s3.routing.service_paths import asks_service

_S3_ENDPOINT = "s3"
_S3_RULE = FlaskRule("/", endpoint=_S3_ENDPOINT)
_S3_RULE.provide_automatic_options = False  # type: ignore[attr-defined]


class KeyConverter(BaseConverter):
    """`<key:key>` stands for any text, slashes included. It only documents routes: our own router does the matching."""

    part_isolating = False
    regex = ".+"


class _S3Match:
    """Takes the place of Flask's bound URL map for S3 requests."""

    def match(self, return_rule: bool = False) -> tuple[FlaskRule, dict[str, Any]]:
        return _S3_RULE, {}

    def allowed_methods(self) -> list[str]:
        return []


class S3Flask(flask.Flask):
    """Flask with the S3 pipeline behind every path that is not the service's."""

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
        """Call the pipeline without what Flask does around a view: signals, hooks and sessions, which S3 does not use."""
        adapter: Any = flask.globals.request_ctx.url_adapter
        if isinstance(adapter, _S3Match):
            return self._serve_s3()
        return super().full_dispatch_request()

    def create_url_adapter(self, request: flask.Request | None) -> Any:
        if request is not None and not asks_service(request.environ, self._domains):
            return _S3Match()
        return super().create_url_adapter(request)


def _view(pipeline: Pipeline) -> Callable[..., Any]:
    def serve_s3(**names: str) -> _WsgiResponse:
        if names:
            flask.abort(404)  # a path below SERVICE_PREFIX that no service answers; no bucket can have this name
        environ = flask.request.environ
        incoming = Incoming(
            method=environ["REQUEST_METHOD"],
            raw_target=environ["bleepstore.target"],
            headers=environ["bleepstore.fields"],
            wire=environ["bleepstore.body"],
            remote_address=environ.get("REMOTE_ADDR", ""),
            is_secure=environ.get("wsgi.url_scheme") == "https",
            protocols=environ.get("bleepstore.protocols", PLAIN[1]),
        )
        return _WsgiResponse(*pipeline.handle(incoming, environ.get("bleepstore.routed")))

    return serve_s3


class _WsgiResponse:
    """An S3 answer as a WSGI application. Werkzeug's response would change headers and HEAD."""

    def __init__(self, answer: S3Response, ending: Ending) -> None:
        self._answer = answer
        self._ending = ending

    def __call__(self, environ: dict[str, Any], start_response: Callable[..., Any]) -> Iterable[bytes]:
        start_response(*start_line(self._answer))
        return SentBody(self._answer, self._ending, self._ending.begin)
