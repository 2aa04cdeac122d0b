"""Represents one call of an IAM or STS action, with its parameters and caller, and checks the caller's permissions."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property, partial
from urllib.parse import parse_qsl

from bleepstore.auth.authz import reasons
from bleepstore.core.identities.directory import Identities
from bleepstore.core.last_use import LastUses
from bleepstore.domain.errors import AccessDenied, S3Error
from bleepstore.domain.identities import ARN_PREFIX, Actor
from bleepstore.domain.identity_errors import ValidationError
from bleepstore.domain.names import shown
from bleepstore.domain.principals import Principal
from bleepstore.domain.types import Tags
from bleepstore.s3.access import policy_context
from bleepstore.s3.request import S3Request

PARAMETERS_MAX = 1_000


ARN_SHOWN_MAX = 300  # characters of a resource ARN that an error message may quote
_NOT_IN_XML = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ufffe\uffff]")
_NUMBER = re.compile("[0-9]{1,9}")

Keys = Mapping[str, tuple[str, ...] | None]  # values of condition keys, by lower-case name
NO_KEYS: Keys = {}


class MissingAuthenticationToken(S3Error):
    code, status, default = "MissingAuthenticationToken", 403, "Request is missing Authentication Token"


class InvalidAction(S3Error):
    code, status, default = "InvalidAction", 400, "The action or operation requested is invalid."


def read_parameters(raw_query: str, body: bytes) -> dict[str, str]:
    """Return the parameters from the query string and the form body. Raises: ValidationError.

    If a parameter is repeated, the first value is used.
    """
    try:
        pairs = [
            *parse_qsl(raw_query, keep_blank_values=True, errors="strict", max_num_fields=PARAMETERS_MAX),
            *parse_qsl(body.decode(), keep_blank_values=True, errors="strict", max_num_fields=PARAMETERS_MAX),
        ]
    except ValueError:
        raise ValidationError("The parameters are not a form in UTF-8.") from None
    parameters: dict[str, str] = {}
    for name, value in pairs:
        if _NOT_IN_XML.search(value):
            # A response that echoed this value would be invalid XML.
            raise ValidationError(f"The parameter {shown(name)} has control characters.")
        parameters.setdefault(name, value)
    return parameters


@dataclass(frozen=True)
class Call:
    request: S3Request
    parameters: Mapping[str, str]

    @property
    def identities(self) -> Identities:
        return self.request.store.identities()

    @cached_property
    def last_uses(self) -> LastUses:
        return LastUses(self.request.store)

    @property
    def principal(self) -> Principal:
        return self.request.principal

    @property
    def by(self) -> Actor:
        """The caller, as recorded in the log of identity changes."""
        return Actor.of(self.principal, self.request.remote_address, self.request.request_id)

    def need(self, name: str) -> str:
        """Return a required parameter. Raises: ValidationError if it is missing or empty."""
        value = self.parameters.get(name)
        if not value:
            raise ValidationError(f"The request must contain the parameter {name}.")
        return value

    def get(self, name: str, default: str = "") -> str:
        return self.parameters.get(name) or default

    def members(self, name: str) -> list[str]:
        """Return the values of a list parameter: NAME.member.1, NAME.member.2 and so on."""
        found: list[str] = []
        while (value := self.parameters.get(f"{name}.member.{len(found) + 1}")) is not None:
            found.append(value)
        return found

    def tags(self) -> Tags:
        """Return the tags in the Tags parameter. Raises: ValidationError (a tag without a key)."""
        found: list[tuple[str, str]] = []
        while True:
            entry = f"Tags.member.{len(found) + 1}"
            if f"{entry}.Key" not in self.parameters and f"{entry}.Value" not in self.parameters:
                return tuple(found)
            found.append((self.need(f"{entry}.Key"), self.get(f"{entry}.Value")))

    def number(self, name: str, default: int, least: int, most: int) -> int:
        """Return an integer parameter. Raises: ValidationError unless it is between `least` and `most`, inclusive."""
        text = self.get(name, str(default))
        if not _NUMBER.fullmatch(text) or not least <= int(text) <= most:
            raise ValidationError(f"{name} is a whole number from {least} to {most}.")
        return int(text)

    @property
    def action(self) -> str:
        """The IAM action name of this call, such as "iam:CreateUser"."""
        return f"iam:{self.request.operation}"

    def require(self, action: str, resource: str, keys: Keys = NO_KEYS, named: str = "") -> None:
        """Check that the caller may perform `action`, such as "iam:CreateUser", on `resource`.

        * `resource` is "*", an ARN, or the part of an ARN after ARN_PREFIX.
        * `keys` holds the values of policy condition keys, by lower-case name.
        * `named`, if given, replaces the ARN in the error message. Use it if the ARN would reveal the IAM path of a
          user or other identity.

        Raises: AccessDenied, MissingAuthenticationToken.
        """
        arn = resource if resource.startswith("arn:") or resource == "*" else f"{ARN_PREFIX}{resource}"
        if self.may(action, arn, keys):
            return
        if self.principal.is_anonymous:
            raise MissingAuthenticationToken
        self.identities.log(self.by, action.partition(":")[2], arn, AccessDenied.code)
        # The message gives no reason, because a condition on the target's tags would reveal that it exists.
        message = f"User: {self.arn}{reasons.NOT_AUTHORIZED}{action} on resource: {shown(named or arn, ARN_SHOWN_MAX)}"
        reason = reasons.of_other(self.principal, action, arn, partial(self._value, keys))
        raise reasons.error_for(message, reason, shown(arn, ARN_SHOWN_MAX))

    def may(self, action: str, arn: str, keys: Keys = NO_KEYS) -> bool:
        """Return whether the caller may perform `action`.

        Users defined in the server configuration, other than root, have no IAM permissions.
        """
        caller = self.principal
        if not self.request.enforces_access:
            return True
        if caller.member is None:
            return caller.is_root
        return bool(caller.member.may(caller, action, arn, partial(self._value, keys)))

    def _value(self, keys: Keys, name: str) -> tuple[str, ...] | None:
        return keys.get(name.lower()) or policy_context.value(self.request, name, None)

    @property
    def arn(self) -> str:
        """The caller's ARN, as reported by GetCallerIdentity."""
        return reasons.arn_of(self.principal)
