"""Serves the MinIO-compatible admin API: routes its requests and renders its errors. See specs/minio-admin.md.

The clients are `mc admin`, `mc quota` and minio-py's MinioAdmin. A request looks like this:

    PUT /minio/admin/v3/add-user?accessKey=ann HTTP/1.1
    Authorization: AWS4-HMAC-SHA256 Credential=…//s3/…

An error response looks like this:

    HTTP/1.1 404 Not Found
    {"Code": "XMinioAdminNoSuchUser", "Message": …, …}
"""

from __future__ import annotations

import json
import re
from typing import Final

from bleepstore.admin.minio.call import Call, MinioError, NoSuchOperation, absent
from bleepstore.admin.minio.operations import OPERATIONS, advice, name_of
from bleepstore.core.mode import Effect, Restricted
from bleepstore.domain.errors import AccessDenied, MethodNotAllowed, S3Error
from bleepstore.domain.identity_errors import MalformedPolicyDocument, NoSuchEntity
from bleepstore.domain.names import HOST_ID, shown
from bleepstore.s3.request import S3Request, S3Response, Target
from bleepstore.s3.routing.routed import Incoming, Routed
from bleepstore.s3.routing.rule import api_rule
from bleepstore.s3.routing.target import parse_query
from bleepstore.s3.writes import call_writing

_PATH: Final = re.compile(r"/minio/(?:admin/v[1-9]|kms/v[1-9])/(.+)")


def route(incoming: Incoming) -> Routed:
    raw_path, _, raw_query = incoming.raw_target.partition("?")
    rule = api_rule("MinioAdmin", incoming.method, _dispatch)
    return Routed(Target(raw_path, raw_query, None, None), parse_query(raw_query), rule, services=("s3",))


def rejection(error: S3Error, incoming: Incoming, request_id: str) -> S3Response:
    """Render an error in the JSON format that MinIO's clients expect."""
    if isinstance(error, Restricted):  # mc would retry a 503 for minutes, without showing the message
        error = MinioError("XMinioAdminConflict", 409, error.message)
    document = {
        "Code": error.code,
        "Message": error.message,
        "Resource": incoming.raw_target.partition("?")[0],
        "RequestId": request_id,
        "HostId": HOST_ID,
    }
    return S3Response(
        error.status, [*error.headers, ("Content-Type", "application/json")], json.dumps(document).encode()
    )


def _dispatch(request: S3Request) -> S3Response:
    """Run the operation that the path names.

    Raises: AccessDenied, NoSuchOperation, MethodNotAllowed, and the operation's own errors.
    """
    call = Call(request)
    found = _PATH.fullmatch(request.target.raw_path)
    name = found[1] if found else request.target.raw_path
    operation = OPERATIONS.get(name)
    if operation is None:
        if not call.permissions.may("admin:*"):  # only administrators learn that an operation does not exist
            raise AccessDenied
        raise NoSuchOperation(f"BleepStore does not have {shown(name)} of MinIO's admin API. {advice(name)}")
    request.operation = name_of(name)
    call.permissions.require(*operation.actions)
    if request.method != operation.method:
        raise MethodNotAllowed(headers=(("Allow", operation.method),))
    request.store.mode.admit(operation.effect, tolerates_outage=True)  # the view reports an outage, with 503
    try:
        if operation.effect & Effect.CHANGE:
            return call_writing(request, lambda _: operation.view(call))
        return operation.view(call)
    except NoSuchEntity as error:
        raise absent(operation.absent, error.message) from None
    except MalformedPolicyDocument as error:
        raise MinioError("XMinioMalformedIAMPolicy", 400, error.message) from None
