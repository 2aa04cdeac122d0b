"""Records IAM changes, and rejected attempts to make them, in the server log, the audit log and a metric.

    … info identity.changed action=CreateUser target=user/ann principal=root access_key=… remote_address=… request_id=…
    … info identity.refused action=DeleteUser target=user/ann code=AccessDenied principal=bob …

The audit log gets the same fields as a JSON line. The fields hold names and addresses, never secrets or policies.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import TYPE_CHECKING, Final, Protocol

from bleepstore.domain.identities import ARN_PREFIX, Actor

if TYPE_CHECKING:
    from bleepstore.observe.audit import AuditLog

TARGET_MAX_CHARS: Final = 256

_log = logging.getLogger("bleepstore.identities")


class IdentityLog(Protocol):
    def __call__(self, by: Actor, action: str, target: str, code: str = "") -> None:
        """Log a change, or a rejected attempt if `code` (the error code) is given.

        `action` is the name of the IAM operation, and `target` is the name or ARN that it applies to.
        """


def log_identity(by: Actor, action: str, target: str, code: str = "") -> None:
    _log.info(_event(code), extra=_fields(by, action, target, code))


def identity_log(audit: AuditLog | None, count: Callable[[str, str], object] | None) -> IdentityLog:
    """Return the function that logs IAM changes.

    If `count` is given, it is called with the action and the outcome ("changed" or "refused") to update the metric.
    """

    def log(by: Actor, action: str, target: str, code: str = "") -> None:
        log_identity(by, action, target, code)
        if audit is not None:
            audit.event(event=_event(code), **_fields(by, action, target, code))
        if count is not None:
            count(action, "refused" if code else "changed")

    return log


def _event(code: str) -> str:
    return "identity.refused" if code else "identity.changed"


def _fields(by: Actor, action: str, target: str, code: str) -> dict[str, str]:
    target = target.removeprefix(ARN_PREFIX)[:TARGET_MAX_CHARS]  # a rejected request's target can be of any length
    fields = {"action": action, "target": target, "code": code, "principal": by.name, "access_key": by.access_key}
    return {**fields, "remote_address": by.remote_address, "request_id": by.request_id}
