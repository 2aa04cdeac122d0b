"""A request to MinIO's admin API (its caller, parameters and body), and helpers for responses and errors."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import parse_qs

from bleepstore.admin.fields import read_json
from bleepstore.admin.permissions import Permissions
from bleepstore.auth import minio_messages
from bleepstore.auth.credentials import Credential
from bleepstore.core.identities.directory import Identities
from bleepstore.domain.errors import InvalidAccessKeyId, S3Error
from bleepstore.domain.identities import Actor
from bleepstore.domain.principals import ROOT
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response
from bleepstore.util.text_files import decoded

BODY_MAX_BYTES: Final = 256 << 10

NO_USER: Final = "XMinioAdminNoSuchUser"
NO_GROUP: Final = "XMinioAdminNoSuchGroup"
NO_POLICY: Final = "XMinioAdminNoSuchPolicy"
NO_KEY: Final = "XMinioAdminServiceAccountNotFound"
# MinIO's Terraform provider looks for these phrases to detect that a resource was deleted.
_ABSENT: Final = {
    NO_USER: "The user does not exist. {}",
    NO_GROUP: "The group does not exist. {}",
    NO_POLICY: "{}",
    NO_KEY: "The service account is not found. {}",
}


class MinioError(S3Error):
    """An error with one of MinIO's own error codes, which its clients depend on."""

    def __init__(self, code: str, status: int, message: str) -> None:
        super().__init__(message)
        self.code = code  # type: ignore[misc]  # of this error, not of its class
        self.status = status  # type: ignore[misc]


def absent(code: str, cause: str) -> MinioError:
    """Return the error for a missing identity. `code` is NO_USER, NO_GROUP, NO_POLICY or NO_KEY."""
    return MinioError(code, 404, _ABSENT[code].format(cause))


class NoSuchOperation(S3Error):
    code, status = "NotImplemented", 501


class BadRequest(S3Error):
    code, status = "XMinioAdminInvalidArgument", 400


@dataclass(frozen=True, slots=True)
class Call:
    request: S3Request

    # -- The caller ----------------------------------------------------------------------------------------------

    @property
    def identities(self) -> Identities:
        return self.request.store.identities()

    @property
    def now_ms(self) -> int:
        return self.request.store.now_ms()

    @property
    def by(self) -> Actor:
        return self.permissions.by

    @property
    def permissions(self) -> Permissions:
        return Permissions(self.request)

    def user_name(self, name: str) -> str:
        """Translate a user name from a MinIO client to BleepStore's name for that user.

        The names differ only for the root user, whom MinIO's clients identify by the root access key.
        """
        return ROOT if name == self.identities.root.access_key else name

    def shown_name(self, name: str) -> str:
        """Return the name that MinIO's clients use for a user: the access key for root, and otherwise `name` itself."""
        return self.identities.root.access_key if name == ROOT else name

    # -- Parameters and body -------------------------------------------------------------------------------------

    def get(self, name: str) -> str:
        """Return a query parameter, or an empty string if it is absent."""
        return self.request.query.get(name) or ""

    def need(self, name: str) -> str:
        """Return a required query parameter. Raises: BadRequest if it is missing or empty."""
        value = self.get(name)
        if not value:
            raise BadRequest(f"The parameter {name} is missing.")
        return value

    def all(self, name: str) -> list[str]:
        """Return the distinct values of a parameter that may be given several times."""
        return list(dict.fromkeys(parse_qs(self.request.target.raw_query).get(name, [])))

    def is_enabled(self) -> bool:
        """Return whether the `status` parameter means enabled. Raises: BadRequest."""
        return read_status(self.need("status"))

    def text(self) -> str:
        """Return the request body as text. The body may start with a byte order mark. Raises: BadRequest."""
        return _text(read_all(self.request.payload, BODY_MAX_BYTES))

    def fields(self) -> Fields:
        """Return the JSON object in the body. Raises: BadRequest."""
        return Fields.read(self.text())

    def sealed_fields(self) -> Fields:
        """Return the JSON object in an encrypted body. Raises: BadRequest."""
        return Fields.read(self.unsealed_text())

    def unsealed_text(self) -> str:
        """Decrypt the body with the caller's secret key. Raises: BadRequest."""
        body = read_all(self.request.payload, BODY_MAX_BYTES)
        credential = self._credential()
        try:
            text = minio_messages.unseal(body, credential.secret_key)
        except minio_messages.Unreadable:
            raise BadRequest(
                f"The body is not encrypted with the secret key of {credential.access_key}, or it is damaged."
            ) from None
        return _text(text)

    def _credential(self) -> Credential:
        caller, now_s = self.request.principal, self.now_ms / 1000
        token = self.request.headers.get("x-amz-security-token")
        found = self.identities.any_credential(caller.access_key, now_s, token)
        if found is None:  # the credential was deleted after the request was authenticated
            raise InvalidAccessKeyId(AWSAccessKeyId=caller.access_key)
        return found

    # -- Responses -----------------------------------------------------------------------------------------------

    def sealed(self, value: object) -> S3Response:
        """Return a JSON response that is encrypted with the caller's secret key."""
        return self.sealed_text(json.dumps(value))

    def sealed_text(self, text: str) -> S3Response:
        body = minio_messages.seal(text.encode(), self._credential().secret_key)
        return S3Response(200, [("Content-Type", "application/octet-stream")], body)


@dataclass(frozen=True, slots=True)
class Fields:
    """Typed access to the fields of a JSON object. A null field counts as absent."""

    values: Mapping[str, Any]

    @classmethod
    def read(cls, text: str) -> Fields:
        """Parse a JSON object. Raises: BadRequest."""
        try:
            values = read_json(text)
        except ValueError:
            raise BadRequest("The body is not JSON.") from None
        if not isinstance(values, dict):
            raise BadRequest("The body is not a JSON object.")
        return cls(values)

    def text(self, name: str) -> str:
        """Return a string field, or "" if it is absent. Raises: BadRequest."""
        value = self.values.get(name)
        if value is not None and not isinstance(value, str):
            raise BadRequest(f"{name} is not a string.")
        return value or ""

    def optional(self, name: str) -> str | None:
        """Return a string field, or None if it is absent. Raises: BadRequest."""
        return None if self.values.get(name) is None else self.text(name)

    def texts(self, name: str) -> list[str]:
        """Return a field that holds a list of strings, with duplicates removed.

        A field that holds a single string is treated as a list with one element. Raises: BadRequest.
        """
        value = self.values.get(name) or []
        found = [value] if isinstance(value, str) else value
        if not isinstance(found, list) or not all(isinstance(each, str) for each in found):
            raise BadRequest(f"{name} is not a list of strings.")
        return list(dict.fromkeys(found))

    def refuse(self, *names: str) -> None:
        """Check that fields which the server cannot honour are absent or empty. Raises: NoSuchOperation."""
        for name in filter(self.values.get, names):
            raise NoSuchOperation(f"BleepStore does not support the field {name} in this request.")

    def number(self, name: str) -> int:
        """Return a non-negative integer field, or 0 if it is absent. Raises: BadRequest."""
        value = self.values.get(name) or 0
        if not isinstance(value, int) or isinstance(value, bool) or value < 0:
            raise BadRequest(f"{name} is not a non-negative integer.")
        return value


def read_status(text: str) -> bool:
    """Return True for the status "enabled" or "on", and False for "disabled" or "off". Raises: BadRequest."""
    if text not in ("enabled", "on", "disabled", "off"):
        raise BadRequest("A status is enabled or disabled.")
    return text in ("enabled", "on")


def status(is_enabled: bool) -> str:
    return "enabled" if is_enabled else "disabled"


def json_response(value: object = None) -> S3Response:
    """Return a 200 response with `value` as JSON, or with no body if `value` is None."""
    if value is None:
        return S3Response()
    return S3Response(200, [("Content-Type", "application/json")], json.dumps(value).encode())


def no_content() -> S3Response:
    """Return 204 No Content, which MinIO's clients expect from some operations that make changes."""
    return S3Response(204)


def _text(body: bytes) -> str:
    try:
        return decoded(body)
    except ValueError as error:
        raise BadRequest(f"The body cannot be read: {error}") from None
