"""A client of the administration API that validates every response against the OpenAPI document."""

from __future__ import annotations

import hashlib
import http.client
import json
import re
import time
from dataclasses import dataclass, field
from functools import cache
from typing import Any, NamedTuple

import yaml

from bleepstore.auth.credentials import Credential
from bleepstore.auth.signing import sign_headers
from bleepstore.domain.principals import Principal
from tests import ROOT
from tests.support.components import require_python
from tests.support.waiting import PATIENCE_S

SCHEMA = ROOT / "schemas" / "admin-api.openapi.yaml"
METHODS = ("get", "post", "put", "patch", "delete")


class Keys(NamedTuple):
    access_key: str
    secret_key: str


class Answer(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: Any  # parsed JSON, or text

    @property
    def code(self) -> str:
        """Return the error code."""
        code: str = self.body["code"]
        return code


class Operation(NamedTuple):
    name: str
    method: str
    path: str
    node: dict[str, Any]


@cache
def document() -> Any:
    return yaml.load(SCHEMA.read_bytes(), yaml.CSafeLoader)


@cache
def operations() -> dict[str, Operation]:
    return {
        item[method]["operationId"]: Operation(item[method]["operationId"], method.upper(), path, item[method])
        for path, item in document()["paths"].items()
        for method in METHODS
        if method in item
    }


def operation_of(method: str, target: str) -> Operation | None:
    path = target.partition("?")[0]
    found = [
        each
        for each in operations().values()
        if each.method == method and re.fullmatch(re.sub(r"{\w+}", "[^/]+", each.path), path)
    ]
    return found[0] if found else None


def check_schema(schema: dict[str, Any], value: object) -> None:
    """Validate a value against a schema of the OpenAPI document. Raises: jsonschema.ValidationError."""
    jsonschema = require_python("jsonschema", "openapi-spec-validator")
    jsonschema.Draft202012Validator({**schema, "components": document()["components"]}).validate(value)


@dataclass
class Admin:
    """Sends requests to the API on a loopback port, authenticated with the token by default."""

    port: int
    token: str
    answered: set[str] = field(default_factory=set)  # operations that returned a successful response

    def ask(
        self,
        method: str,
        target: str,
        body: object = None,
        *,
        keys: Keys | None = None,
        headers: dict[str, str] | None = None,
    ) -> Answer:
        """Send a request and validate the response.

        The request is signed with `keys` if they are given. `headers`, if given, replace both the token and the
        signature. `body` is sent as JSON unless it is bytes.
        """
        sent = body if isinstance(body, bytes) else b"" if body is None else json.dumps(body).encode()
        if headers is None:
            headers = (
                {"Authorization": f"Bearer {self.token}"}
                if keys is None
                else signed(method, f"http://127.0.0.1:{self.port}{target}", sent, keys)
            )
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_S)
        try:
            connection.request(method, target, sent or None, headers)
            response = connection.getresponse()
            text = response.read()
        finally:
            connection.close()
        is_json = response.headers.get("Content-Type") == "application/json"
        answer = Answer(response.status, response.headers, json.loads(text) if is_json else text.decode())
        if target.startswith("/admin/"):
            self._check(method, target, answer)
        return answer

    def _check(self, method: str, target: str, answer: Answer) -> None:
        assert answer.headers["Cache-Control"] == "no-store"
        operation = operation_of(method, target)
        if answer.status >= 400 and method != "HEAD":
            check_schema({"$ref": "#/components/schemas/Error"}, answer.body)
            assert answer.body["request_id"] == answer.headers["x-amz-request-id"]
            documented = operation is None or answer.status in (
                401,
                403,
                405,
                413,
                503,
            )  # statuses that any request may receive
            assert documented or str(answer.status) in operation.node["responses"], (operation, answer)
        elif operation is not None:
            response = operation.node["responses"][str(answer.status)]
            kind = "application/json" if not isinstance(answer.body, str) else "text/plain"
            if "content" in response:
                check_schema(response["content"][kind]["schema"], answer.body)
            else:
                assert answer.body == ""
            self.answered.add(operation.name)


def signed(method: str, url: str, body: bytes, keys: Keys) -> dict[str, str]:
    credential = Credential(*keys, Principal(""))
    payload_hash = hashlib.sha256(body).hexdigest()
    return dict(
        sign_headers(
            method, url, (), credential, region="us-east-1", now_s=time.time(), payload_hash=payload_hash
        ).headers
    )
