"""Says why Object Lock has refused a change. S3's own message names neither the kind of lock nor its end."""

from __future__ import annotations

from collections.abc import Mapping

from bleepstore.console import context
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects.address import Address
from bleepstore.domain.dates import parse_date
from bleepstore.domain.errors import ObjectLocked
from bleepstore.domain.object_lock import COMPLIANCE


def explained(address: Address, message: str, *, is_deletion: bool = True) -> str:
    """Return a refusal's message with the lock's details, as far as the visitor may read them."""
    if not message.startswith(ObjectLocked.default):
        return message
    found = attempt(address.head)
    head = {} if isinstance(found, Failure) else found
    is_held = is_deletion and head.get("x-amz-object-lock-legal-hold") == "ON"
    hold = "This version is under a legal hold. Switch that off first." if is_held else ""
    reason = f"{hold} {_retention(head)}".strip() or "A legal hold or a retention period protects this version."
    return reason + message.removeprefix(ObjectLocked.default)


def _retention(head: Mapping[str, str]) -> str:
    until = head.get("x-amz-object-lock-retain-until-date", "")
    if (parse_date(until) or 0) * 1000 < context.store().now_ms():
        return ""
    kept = f"This version is retained until {until[:10]} {until[11:16]} UTC"
    if head.get("x-amz-object-lock-mode") == COMPLIANCE:
        return f"{kept}, in compliance mode. Nobody can shorten that."
    return (
        f'{kept}, in governance mode. Changing that needs "Bypass governance" under Retention, and the right to use it.'
    )
