"""The Flask blueprint of the administration API: routing, authentication, request logging and error responses.

An error response looks like this:

    {"code": "NoSuchEntity", "message": "The user with name ann cannot be found.", "request_id": "…"}

The API is served only on the `server.admin_bind` listener. schemas/admin-api.openapi.yaml describes every operation.
"""

from __future__ import annotations

import logging
from time import perf_counter
from typing import Any, Final, cast
from urllib.parse import unquote

import flask

from bleepstore.admin import (
    access,
    audit,
    buckets,
    cluster,
    credentials,
    events,
    groups,
    history,
    monitoring,
    origins,
    policies,
    replication,
    reports,
    requests,
    roles,
    tables,
    trash,
    users,
)
from bleepstore.admin.call import Call, call
from bleepstore.admin.callers import AdminAuthenticator
from bleepstore.admin.errors import NotFound
from bleepstore.admin.server import Server
from bleepstore.admin.state_file import views as declared
from bleepstore.domain.errors import InternalError, MethodNotAllowed, S3Error
from bleepstore.domain.names import new_request_id
from bleepstore.domain.principals import ANONYMOUS
from bleepstore.observe.health import SERVICE_HEADERS
from bleepstore.s3.error_responses import record_signer
from bleepstore.s3.outcome import Outcome, tell_watchers
from bleepstore.s3.routing.service_paths import ADMIN_METHODS, path_of
from bleepstore.s3.wsgi_adapter import incoming_of

BLUEPRINTS: Final = (
    monitoring.bp, cluster.bp, users.bp, groups.bp, policies.bp, credentials.bp, buckets.bp, replication.bp, events.bp, reports.bp,
    access.bp, audit.bp, declared.bp, origins.bp, history.bp, trash.bp, roles.bp, requests.bp, tables.bp,
)  # fmt: skip
_FALLBACK: Final = "nothing_here"

_log = logging.getLogger("bleepstore.admin")


def admin_blueprint(server: Server) -> flask.Blueprint:
    """Return a blueprint with all routes of the API."""
    api = flask.Blueprint("admin", __name__, url_prefix="/admin")
    for blueprint in BLUEPRINTS:
        api.register_blueprint(blueprint)
    api.add_url_rule("/<path:rest>", _FALLBACK, _fallback_view, methods=ADMIN_METHODS)
    api.add_url_rule("/", _FALLBACK, _fallback_view, methods=ADMIN_METHODS)
    api.record_once(lambda state: _route_by_raw_path(cast("flask.Flask", state.app)))
    callers = AdminAuthenticator(server)

    @api.before_request
    def begin() -> None:
        request = flask.request
        headers, address = request.environ["bleepstore.fields"], request.remote_addr or ""
        if server.proxies is not None:
            address = server.proxies.client(headers, address)
        outcome = Outcome(new_request_id(), request.method, _operation(), remote_address=address)
        outcome.bucket = (request.view_args or {}).get("bucket", "")
        outcome.incoming = incoming_of(request.environ, reads_body=False)
        outcome.via = request.environ.get("bleepstore.via", "")
        flask.g.call = Call(server, outcome, ANONYMOUS)
        target, wire = request.environ["bleepstore.target"], request.environ["bleepstore.body"]
        principal, body = callers.receive(request.method, target, headers, wire)
        outcome.principal, outcome.bytes_in = principal, len(body)
        flask.g.call = Call(server, outcome, principal, body)

    api.after_request(_end)
    api.register_error_handler(Exception, _error_response)
    return api


def _route_by_raw_path(application: flask.Flask) -> None:
    """Make Flask route on the undecoded path, and decode the names in the path afterwards.

    If the path were decoded first, "%2F" in a policy name would become a slash and split the name in two.
    """
    wsgi_app = application.wsgi_app

    def with_raw_path(environ: dict[str, Any], start_response: Any) -> Any:
        return wsgi_app({**environ, "PATH_INFO": path_of(environ)}, start_response)

    application.wsgi_app = with_raw_path  # type: ignore[method-assign]  # Flask's way to add middleware

    @application.url_value_preprocessor
    def decode(_: str | None, names: dict[str, Any] | None) -> None:
        if names:
            names.update({name: unquote(value) for name, value in names.items()})


def _operation() -> str:
    """Return the operation name for the log, such as AdminCreateUser for the view `create_user`."""
    view = (flask.request.endpoint or "").rpartition(".")[2]
    return "Unknown" if view == _FALLBACK else f"Admin{view.title().replace('_', '')}"


def _end(response: flask.Response) -> flask.Response:
    """Add the common response headers and log the request."""
    outcome = call().outcome
    response.headers["x-amz-request-id"] = outcome.request_id
    response.headers.extend(SERVICE_HEADERS)
    outcome.status = response.status_code
    outcome.bytes_out = 0 if outcome.method == "HEAD" else response.content_length or 0
    seconds = perf_counter() - outcome.started
    tell_watchers(outcome, seconds)
    outcome.incoming = None
    call().server.record(outcome, seconds)
    return response


def _error_response(error: Exception) -> flask.Response:
    outcome = call().outcome
    if not isinstance(error, S3Error):
        _log.error("request.failed", exc_info=error, extra={"request_id": outcome.request_id})
        error = InternalError()
    record_signer(error, outcome, call().store)
    failures = call().server.failures
    if failures is not None:
        error = failures.judge(error, outcome.remote_address)
    outcome.fail_with(error)
    response = flask.jsonify(code=error.code, message=error.message, request_id=outcome.request_id)
    response.status_code = error.status
    response.headers.extend(error.headers)
    return response


def _fallback_view(rest: str = "") -> flask.Response:  # noqa: ARG001 - the path's variable
    """Reject a request that matches no view.

    Raises: MethodNotAllowed if the path exists for another HTTP method, and NotFound otherwise.
    """
    adapter = flask.globals.request_ctx.url_adapter
    assert adapter is not None
    allowed = []
    for method in ADMIN_METHODS:
        rule, _ = adapter.match(method=method, return_rule=True)
        if not rule.endpoint.endswith(_FALLBACK):
            allowed.append(method)
    if allowed:
        raise MethodNotAllowed(headers=(("Allow", ", ".join(allowed)),))
    raise NotFound
