"""The ways in which a call to another node fails, and how a handler's exception travels to the caller."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from bleepstore.domain import errors as s3_errors
from bleepstore.domain.errors import S3Error, ServiceUnavailable

MESSAGE_CHARS_MAX: Final = 2_000

ErrorClasses = Sequence[type[Exception]]


class PeerUnavailable(ServiceUnavailable):
    """The node cannot be reached, or did not answer. The call may have taken effect."""


class PeerRejected(PeerUnavailable):
    """One of the nodes refused to talk to the other. The call had no effect.

    `reason` is "secret", "tls", "cluster", "node", "incarnation" or "protocol".
    """

    def __init__(self, message: str, reason: str = "protocol") -> None:
        super().__init__(message)
        self.reason = reason


class RemoteError(Exception):
    """The handler raised an exception of a class that the caller does not know."""


class UnknownRoute(RemoteError):
    """The node has no such route, for example because it runs an older release. The call had no effect."""


def describe(error: Exception) -> dict[str, Any]:
    """Return the fields of an error response. They name the base classes too, which an older release may know."""
    fields = {"error": [each.__name__ for each in type(error).__mro__[:-3]], "message": str(error)[:MESSAGE_CHARS_MAX]}
    return fields | {"reason": error.reason} if isinstance(error, PeerRejected) else fields


def rebuild(fields: dict[str, Any], expected: ErrorClasses = ()) -> Exception:
    """Return the exception that `describe` described, as the most specific class that is known here.

    The known classes are `expected`, this module's, ValueError and S3's errors.
    """
    listed, message = fields.get("error"), str(fields.get("message"))[:MESSAGE_CHARS_MAX]
    names = [str(name) for name in listed] if isinstance(listed, list) else []
    classes: ErrorClasses = (PeerUnavailable, UnknownRoute, ValueError, *expected)
    known = {each.__name__: each for each in classes}
    for name in names:
        if name == PeerRejected.__name__:
            return PeerRejected(message, str(fields.get("reason")))
        if name in known:
            return known[name](message)
        found = getattr(s3_errors, name, None)
        if isinstance(found, type) and issubclass(found, S3Error):
            return found(message)
    return RemoteError(message)
