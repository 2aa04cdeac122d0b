"""Routes the requests below /_iceberg/, and renders their errors."""

from __future__ import annotations

import re
from contextlib import closing
from functools import partial
from typing import Final

from bleepstore.auth import bearer
from bleepstore.domain.errors import AccessDenied, S3Error
from bleepstore.domain.names import shown
from bleepstore.iceberg import tokens
from bleepstore.iceberg.call import Call, json_response
from bleepstore.iceberg.errors import (
    IcebergError,
    NoSuchNamespaceException,
    NoSuchTableException,
    NoSuchViewException,
    NoSuchWarehouseException,
    UnsupportedOperationException,
)
from bleepstore.iceberg.operations import GET_TOKEN, OPERATIONS, Operation
from bleepstore.s3.access.rate_limits import REASONS
from bleepstore.s3.request import S3Request, S3Response, Target
from bleepstore.s3.routing.routed import Incoming, Routed
from bleepstore.s3.routing.rule import Rule, api_rule
from bleepstore.s3.routing.service_paths import ICEBERG_PREFIX
from bleepstore.s3.routing.target import decode, parse_query

_BASE: Final = f"{ICEBERG_PREFIX}v1/"
_SERVICES: Final = ("s3", "s3tables", bearer.TOKENS)
_ABSENT: Final = (NoSuchNamespaceException, NoSuchTableException, NoSuchViewException)
_TYPES: Final = {
    400: "BadRequestException", 401: "NotAuthorizedException", 403: "ForbiddenException",
    406: "UnsupportedOperationException", 503: "ServiceUnavailableException",
}  # fmt: skip


def _serve(operation: Operation, path: re.Pattern[str], request: S3Request) -> S3Response:
    found = path.fullmatch(request.target.raw_path)
    assert found is not None, "the request was routed by this pattern"
    request.store.mode.admit(operation.effect)
    call = Call(request, {name: decode(raw) for name, raw in found.groupdict().items()}, operation.kind)
    with closing(call.memory):
        return _answer(operation, call, found.groupdict()) or S3Response(204)


def _answer(operation: Operation, call: Call, raw_parameters: dict[str, str]) -> S3Response | None:
    try:
        return operation.view(call)
    except _ABSENT as error:
        if "+" not in call.request.target.raw_path or operation.drops:
            raise
        absence = error.with_traceback(None)
    # Some Java clients write a blank as "+", and escape a real one. Other clients send a real one as it is.
    call.reinterpret({name: decode(raw.replace("+", " ")) for name, raw in raw_parameters.items()}, absence)
    return operation.view(call)


def _refuse(request: S3Request) -> S3Response:
    raise UnsupportedOperationException(
        f"This catalogue has no {request.method} {shown(request.target.raw_path, 300)}. Its URI ends in "
        f"{ICEBERG_PREFIX[:-1]}, and GET {_BASE}config lists its endpoints."
    )


def _routes() -> dict[str, list[tuple[re.Pattern[str], Rule]]]:
    routes: dict[str, list[tuple[re.Pattern[str], Rule]]] = {}
    for each in OPERATIONS:
        path = re.compile(_BASE + re.sub(r"\{(\w+)\}", r"(?P<\1>[^/]+)", each.path) + "/?")
        rule = api_rule(f"Iceberg{each.name}", each.method, partial(_serve, each, path))
        routes.setdefault(each.method, []).append((path, rule))
    return routes


_ROUTES: Final = _routes()


def route(incoming: Incoming) -> Routed:
    raw_path, _, raw_query = incoming.raw_target.partition("?")
    matches = ((rule, path.fullmatch(raw_path)) for path, rule in _ROUTES.get(incoming.method, ()))
    rule, parameters = next(((rule, found.groupdict()) for rule, found in matches if found), (None, {}))
    services = (bearer.NO_CALLER,) if _asks_for_token(incoming) or _is_anonymous(incoming) else _SERVICES
    target = Target(raw_path, raw_query, parameters.get("prefix"), None)
    return Routed(
        target, parse_query(raw_query), rule or api_rule("Iceberg", incoming.method, _refuse), services=services
    )


def rejection(error: S3Error, incoming: Incoming, request_id: str) -> S3Response:  # noqa: ARG001 - as for all APIs
    if _asks_for_token(incoming) and error.status < 500:
        return tokens.rejection(error)
    if error.code == "NoSuchBucket":
        error = NoSuchWarehouseException("The warehouse must be a bucket that exists. Create the bucket first.")
    status, message = _status(error, incoming), error.message
    if isinstance(error, IcebergError):
        kind = error.code
    else:
        kind, message = _TYPES.get(status, "InternalServerError"), f"{error.code}: {message}"
    if status == 401 and _is_anonymous(incoming):
        message = "Send a token or sign the request. In most clients, set credential to KEY:SECRET."
    body = {"error": {"message": message.encode(errors="replace").decode(), "type": kind, "code": status}}
    return json_response(body, status, error.headers)


def _is_anonymous(incoming: Incoming) -> bool:
    return incoming.headers.get("authorization") in (None, "Bearer None")  # PyIceberg sends that without a credential


def _asks_for_token(incoming: Incoming) -> bool:
    return incoming.raw_target.partition("?")[0].rstrip("/") == _BASE + GET_TOKEN.path


def _status(error: S3Error, incoming: Incoming) -> int:
    """Choose a status that cannot be mistaken: a client reads 404 as a missing table, and 409 as a lost race."""
    if isinstance(error, IcebergError):
        return error.status
    if error.code in REASONS or (error.code == AccessDenied.code and _is_anonymous(incoming)):
        return 401
    if error.status == 501:
        return 406
    return error.status if error.status in (403, 500, 503) else 400 if error.status < 500 else 503
