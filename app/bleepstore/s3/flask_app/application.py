"""The Flask application that `create_app` returns.

It differs from an ordinary one in three ways. The S3 router chooses the endpoint of an S3 request, because Werkzeug's
alters keys and cannot see sub-resources. Errors become S3's error documents. Responses are sent as the hooks leave
them, without Werkzeug's corrections.
"""

from __future__ import annotations

import logging
from collections import defaultdict
from collections.abc import Callable, Iterable
from functools import cached_property, partial
from typing import Any

import flask
from werkzeug.exceptions import HTTPException

from bleepstore.domain.errors import S3Error
from bleepstore.observe.endpoints import service_blueprint
from bleepstore.observe.metrics import flask_exporter
from bleepstore.s3.flask_app import blueprints, hooks, own_routes
from bleepstore.s3.flask_app.errors import plain_error_response, s3_error_of
from bleepstore.s3.flask_app.exchange import EXCHANGE, Backing, Exchange, Front, current_exchange
from bleepstore.s3.flask_app.request import Request
from bleepstore.s3.wsgi_adapter import Environ


class S3Flask(flask.Flask):
    """The server's Flask application. A reload replaces what is behind it (`attach`), so its hooks stay."""

    request_class = Request

    def __init__(self, backing: Backing) -> None:
        super().__init__("bleepstore", static_folder=None, template_folder=None)
        self.backing = backing
        self.after_auth_funcs: defaultdict[str | None, list[Callable[[], Any]]] = defaultdict(list)
        self.own_segments: set[str] = set()  # the first path segments of the routes that extensions have added
        self._has_exporter = self._is_built = False
        self.register_blueprint(service_blueprint(lambda: self.backing.services))
        self.s3_rules = blueprints.register_all(self)
        self.register_error_handler(S3Error, _refuse)
        self._is_built = True

    def attach(self, backing: Backing) -> None:
        self.backing = backing
        if self._has_exporter:
            flask_exporter.include_in(backing.services.metrics)

    def after_auth[Hook: Callable[[], Any]](self, function: Hook) -> Hook:
        """Register a function that runs once an S3 request is authorised, and before it has any effect.

        It finds the caller in `request.caller`, and can end the request as a `before_request` function can.
        """
        self._check_setup_finished("after_auth")
        self.after_auth_funcs[None].append(function)
        return function

    def add_url_rule(self, rule: str, *arguments: Any, **options: Any) -> None:
        """Add a route below a path that cannot be a bucket. Raises: ValueError for any other path."""
        if self._is_built:
            if flask_exporter.is_its_route(rule, *arguments, *options.values()):
                flask_exporter.include_in(self.backing.services.metrics)
                self._has_exporter = True
                return
            self.own_segments.add(own_routes.checked_segment(rule))
        super().add_url_rule(rule, *arguments, **options)

    def end_setup(self, review: Callable[[], None]) -> None:
        """Reject further hooks, and call `review` whenever a signal gets a new receiver.

        Flask would reject them after its first request, but the fast path may take all requests.
        """
        self._got_first_request = True
        hooks.on_new_receiver(review)

    def hooked_operations(self) -> tuple[frozenset[str], list[str]]:
        return hooks.hooked_operations(self)

    @cached_property
    def logger(self) -> logging.Logger:
        return logging.getLogger("bleepstore.extension")

    @property
    def front(self) -> Front:
        return self.backing.front

    @property
    def lifecycle(self) -> Any:
        return self.front.lifecycle

    @property
    def console_port(self) -> int | None:
        return self.front.console_port

    @console_port.setter
    def console_port(self, port: int | None) -> None:
        self.front.console_port = port

    def run(self, *_: Any, **__: Any) -> None:
        raise RuntimeError(NEEDS_GUNICORN)

    # -- one request ---------------------------------------------------------------------------------------------

    def wsgi_app(self, environ: Environ, start_response: Any) -> Iterable[bytes]:
        """Serve a request from any listener, so that middleware around this method sees them all."""
        if "bleepstore.target" not in environ:
            raise RuntimeError(NEEDS_GUNICORN)
        return self.backing.front(environ, start_response)

    def serve_route(self, environ: Environ, start_response: Any) -> Iterable[bytes]:
        """Serve a request that Werkzeug routes: one for a service path, or for a route of an extension."""
        return super().wsgi_app(environ, start_response)

    def serve_s3(self, environ: Environ, start_response: Any, website: str | None = None) -> Iterable[bytes]:
        """Serve a request for S3, for another API on its port, or for the website of the bucket `website`."""
        with Exchange(self, environ, website):
            return super().wsgi_app(environ, start_response)

    def create_url_adapter(self, request: flask.Request | None) -> Any:
        exchange: Exchange | None = None if request is None else request.environ.get(EXCHANGE)
        if exchange is None:
            return super().create_url_adapter(request)
        exchange.request = request
        make_real = partial(super().create_url_adapter, request)
        if self.config["TRUSTED_HOSTS"] is not None:
            make_real()  # checks the host
        return blueprints.Match(self.s3_rules[exchange.operation], exchange.view_args, make_real)

    def make_response(self, rv: Any) -> flask.Response:
        if isinstance(rv, HTTPException) and (exchange := current_exchange()) and (error := s3_error_of(rv)):
            rv = exchange.refuse(error)
        return super().make_response(rv)

    def finalize_request(self, rv: Any, from_error_handler: bool = False) -> Any:
        try:
            response = super().finalize_request(rv, from_error_handler)
        except (S3Error, HTTPException) as error:  # from `after_request`; Flask would make a 500 of it
            response = self.make_response(self.handle_user_exception(error))
        exchange = current_exchange()
        return response if exchange is None else partial(exchange.send, response)


NEEDS_GUNICORN = (
    "BleepStore runs only under Gunicorn with its own settings and worker class, which recover and lock the store. "
    "Run `gunicorn -c gunicorn.conf.py`, without --worker-class. See docs/connect/extending.md"
)


def _refuse(error: S3Error) -> flask.Response:
    exchange = current_exchange()
    return plain_error_response(error) if exchange is None else exchange.refuse(error)
