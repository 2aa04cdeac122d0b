"""Calls the S3 pipeline and the admin API within this process, with requests that the visitor's credential signs.

They are authenticated, authorised, limited, counted and audited like the requests of any other client.
"""

from __future__ import annotations

import base64
import hashlib
import json
import time
from collections.abc import Callable, Mapping
from http import HTTPStatus
from typing import Any, Final, NamedTuple
from urllib.parse import quote, urlencode

import flask
from lxml import etree

from bleepstore.auth.authz.reasons import NOT_AUTHORIZED
from bleepstore.auth.payload_mode import UNSIGNED_PAYLOAD
from bleepstore.auth.signer_cache import TOKEN
from bleepstore.auth.signing import sign_headers
from bleepstore.console import xml
from bleepstore.console.context import region, services, visitor
from bleepstore.console.errors import Failure
from bleepstore.core.mode import Effect
from bleepstore.domain.errors import MalformedXML
from bleepstore.s3 import internal_client
from bleepstore.s3.internal_client import Refused, Stream
from bleepstore.s3.outcome import PLAIN
from bleepstore.s3.parsing.body import Wire
from bleepstore.s3.parsing.unhashed_body import ReceivedBody
from bleepstore.s3.request import Headers, S3Request, S3Response
from bleepstore.s3.routing.routed import Incoming, Routed
from bleepstore.s3.routing.router import level_of
from bleepstore.s3.routing.rule import Needs, Rule
from bleepstore.s3.routing.service_paths import ADMIN, LISTENER
from bleepstore.s3.routing.target import parse_target
from bleepstore.util import xml_reader

HOST: Final = "console"  # without a dot, so that it can never name a bucket or a website
_PASSED_ON: Final = ("user-agent", "x-forwarded-for", "x-forwarded-proto")
_PLAINER: Final = {
    **dict.fromkeys(("Access Denied", "Forbidden"), "Your permissions do not allow this."),
    MalformedXML.default: "A value in this form is missing or out of range.",
}

Fields = Mapping[str, str | None]  # query parameters or headers; those that are None are left out


class Reply(NamedTuple):
    headers: dict[str, str]
    content: bytes

    @property
    def document(self) -> xml.Element:
        return xml_reader.parse(self.content, is_lenient=True)


def target(bucket: str = "", key: str | None = None, query: Fields | None = None) -> str:
    """Return the path and query of an S3 request."""
    if key == "":  # the request would apply to the bucket
        raise Failure("The object has no name.")
    return internal_client.target(bucket, key, _query(query).removeprefix("?"))


def s3(method: str, path: str, body: bytes | xml.Element | Wire = b"", headers: Fields | None = None) -> Reply:
    """Send a request to the S3 port's APIs, and read the whole response. Raises: Failure."""
    found = stream(method, path, body, headers)
    return Reply(found.headers, found.read())


def stream(method: str, path: str, body: bytes | xml.Element | Wire = b"", headers: Fields | None = None) -> Stream:
    """Like `s3`, but leave the response's body unread."""
    sent = etree.tostring(body, encoding="utf-8") if isinstance(body, xml.Element) else body
    return _handle(_signed(method, path, sent, headers or {}), None)


def run[T](operation: str, action: str, path: str, view: Callable[[S3Request], T]) -> T:
    """Pass an operation of the console through the pipeline, and return the result of its view. Raises: Failure.

    The visitor needs `action`. Without one, the view must authorise the request itself.
    """
    results: list[T] = []

    def respond(request: S3Request) -> S3Response:
        results.append(view(request))
        return S3Response()

    parsed, query = parse_target(path, HOST, ())
    needs = Needs.NOTHING if parsed.bucket is None else Needs.BUCKET
    rule = Rule(
        operation=operation,
        method="GET",
        level=level_of(parsed),
        action=action,
        effect=Effect.READ,
        view=respond,
        needs=needs,
        parameters=frozenset(query),
        authorises_itself=not action,
    )
    _handle(_signed("GET", path, b"", {}), Routed(parsed, query, rule)).read()
    return results[0]


def admin(method: str, *segments: str, query: Fields | None = None, body: object = None) -> Any:
    """Call the admin API and return its JSON. `body` is sent as JSON, unless it is bytes. Raises: Failure."""
    path = f"/admin/{'/'.join(quote(each, safe='') for each in segments)}{_query(query)}"
    sent = b"" if body is None else body if isinstance(body, bytes) else json.dumps(body).encode()
    incoming = _signed(method, path, sent, {})
    environ = {
        **{name: value for name, value in flask.request.environ.items() if not name.startswith("HTTP_")},
        LISTENER: ADMIN,
        "REQUEST_METHOD": method,
        "SCRIPT_NAME": "",
        "QUERY_STRING": path.partition("?")[2],
        "bleepstore.target": path,
        "bleepstore.fields": incoming.headers,
        "bleepstore.body": incoming.wire,
        "bleepstore.via": incoming.protocols.via,
    }
    response = flask.Response.from_app(services().administration, environ, buffered=True)
    document: Any = response.json
    if response.status_code >= 400:
        raise Failure(document["message"], response.status_code, document["code"])
    return document


def iam(action: str, version: str = "2010-05-08", **parameters: object) -> xml.Element:
    """Call an action of IAM or, before the login and with that API's version, of STS. Raises: Failure."""
    form = urlencode({"Action": action, "Version": version, **parameters}).encode()
    incoming = _signed("POST", "/", form, {"content-type": "application/x-www-form-urlencoded"}, "iam")
    return xml_reader.parse(_handle(incoming, None).read(), is_lenient=True)


def _query(fields: Fields | None) -> str:
    given = {name: value for name, value in (fields or {}).items() if value is not None}
    return f"?{urlencode(given, quote_via=quote)}" if given else ""


def _signed(method: str, path: str, body: bytes | Wire, fields: Fields, service: str = "s3") -> Incoming:
    """Return a request that seems to come from the browser's address. It is anonymous before the login."""
    request, digest = flask.request, UNSIGNED_PAYLOAD
    headers = [("host", HOST), *((name, value) for name, value in fields.items() if value is not None)]
    if isinstance(body, bytes):
        wire = ReceivedBody(request.environ["bleepstore.body"], body)
        wire.length, wire.is_chunked, digest = len(body), False, hashlib.sha256(body).hexdigest()
        if body:
            headers.append(("content-md5", base64.b64encode(hashlib.md5(body).digest()).decode()))
        body = wire
    if "visitor" in flask.g:
        token, credential = visitor().token, visitor().credential
        headers += [] if token is None else [(TOKEN, token)]
        headers, _ = sign_headers(
            method, path, headers, credential, region=region(), now_s=time.time(), payload_hash=digest, service=service
        )
    headers += [each for each in request.environ["bleepstore.fields"] if each[0] in _PASSED_ON]
    protocols = request.environ.get("bleepstore.protocols", PLAIN[1])._replace(via="console")
    return Incoming(
        method=method, raw_target=path, headers=Headers(headers), wire=body, remote_address=request.remote_addr or "",
        is_secure=request.is_secure, protocols=protocols,
    )  # fmt: skip


def _handle(incoming: Incoming, routed: Routed | None) -> Stream:
    try:
        return internal_client.send(services().pipeline, incoming, routed)
    except Refused as error:
        message = error.reason or HTTPStatus(error.status).phrase
        if needed := message.partition(NOT_AUTHORIZED)[2] if message.startswith("User: ") else "":
            message = f"{_PLAINER['Forbidden']} It needs {needed.partition(' ')[0]}."
        raise Failure(_PLAINER.get(message, message), error.status, error.code, error.key) from None
