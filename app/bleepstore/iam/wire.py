"""The AWS query protocol used by IAM and STS. Requests are URL-encoded forms, and responses are XML.

    POST / HTTP/1.1
    Content-Type: application/x-www-form-urlencoded

    Action=CreateUser&Version=2010-05-08&UserName=ann

    <CreateUserResponse xmlns="https://iam.amazonaws.com/doc/2010-05-08/">
      <CreateUserResult><User>…</User></CreateUserResult>
      <ResponseMetadata><RequestId>…</RequestId></ResponseMetadata>
    </CreateUserResponse>

Source: "Making query requests", AWS IAM user guide; "Common parameters" and "Common errors", AWS IAM and STS API
references.
"""

from __future__ import annotations

from typing import Final

from bleepstore.core.mode import Effect
from bleepstore.domain.errors import S3Error, S3NotImplemented
from bleepstore.domain.identity_errors import SessionMayNotCallIam
from bleepstore.domain.names import shown
from bleepstore.domain.xml_text import element
from bleepstore.iam.actions import ACTIONS
from bleepstore.iam.call import Call, InvalidAction, MissingAuthenticationToken, read_parameters
from bleepstore.iam.unsupported import UNSUPPORTED
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, Target
from bleepstore.s3.routing.routed import Incoming, Routed
from bleepstore.s3.routing.rule import api_rule
from bleepstore.s3.routing.target import parse_query
from bleepstore.s3.writes import call_writing

BODY_MAX_BYTES: Final = 256 << 10
NAMESPACES: Final = {
    "iam": "https://iam.amazonaws.com/doc/2010-05-08/",
    "sts": "https://sts.amazonaws.com/doc/2011-06-15/",
}
# Maps S3's authentication error codes to their IAM and STS equivalents.
CODES: Final = {"InvalidAccessKeyId": "InvalidClientTokenId", "InvalidToken": "InvalidClientTokenId"}
# These configure AWS Sign-In and IAM Identity Center. Ignoring one would drop a setting silently.
_UNSUPPORTED_PARAMETERS: Final = frozenset({"ContextProvider", "IdentityCenterInstanceArn", "MaxSigninSessionDuration"})


def route(incoming: Incoming) -> Routed:
    raw_path, _, raw_query = incoming.raw_target.partition("?")
    rule = api_rule("IAM", incoming.method, _dispatch)
    return Routed(Target(raw_path, raw_query, None, None), parse_query(raw_query), rule, services=tuple(NAMESPACES))


def rejection(error: S3Error, incoming: Incoming, request_id: str) -> S3Response:  # noqa: ARG001 - as for all APIs
    """Render an error response in the IAM and STS format, because their clients cannot parse S3 error documents."""
    kind = "Sender" if error.status < 500 else "Receiver"
    code = CODES.get(error.code, error.code)
    text = (
        f'<ErrorResponse xmlns="{NAMESPACES["iam"]}"><Error><Type>{kind}</Type>{element("Code", code)}'
        f"{element('Message', error.message)}</Error><RequestId>{request_id}</RequestId></ErrorResponse>"
    )
    return _xml(text, error.status, error.headers)


def _dispatch(request: S3Request) -> S3Response:
    """Run the requested action and render its response. Raises: InvalidAction, and the errors of the action."""
    body = read_all(request.payload, BODY_MAX_BYTES) if request.method == "POST" else b""
    parameters = read_parameters(request.target.raw_query, body)
    name = parameters.get("Action", "")
    action = ACTIONS.get(name)
    if action is None:
        if name in UNSUPPORTED:
            raise S3NotImplemented(f"This server does not have the action {name}.")
        raise InvalidAction(f"Could not find operation {shown(name)} for this service.")
    if action.service == "iam" and request.principal.is_anonymous and request.enforces_access:
        raise MissingAuthenticationToken
    request.operation = name
    if parameters.get("TokenRevokeType"):
        raise S3NotImplemented("TokenRevokeType is not implemented: this server cannot revoke sessions by type.")
    if lacking := _UNSUPPORTED_PARAMETERS.intersection(each.partition(".")[0] for each in parameters):
        raise S3NotImplemented(f"{min(lacking)} is not implemented.")
    call = Call(request, parameters)
    if action.service == "iam" and not request.principal.origin.may_call_iam:
        call.identities.log(call.by, name, "", SessionMayNotCallIam.code)
        raise SessionMayNotCallIam
    request.store.mode.admit(action.effect)
    result = call_writing(request, lambda _: action.view(call)) if action.effect & Effect.CHANGE else action.view(call)
    text = (
        f'<{name}Response xmlns="{NAMESPACES[action.service]}">'
        f"{'' if result is None else f'<{name}Result>{result}</{name}Result>'}"
        f"<ResponseMetadata><RequestId>{request.request_id}</RequestId></ResponseMetadata></{name}Response>"
    )
    return _xml(text, 200)


def _xml(text: str, status: int, headers: tuple[tuple[str, str], ...] = ()) -> S3Response:
    document = text.encode()
    return S3Response(status, [*headers, ("Content-Type", "text/xml")], document, len(document))
