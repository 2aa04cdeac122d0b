"""Listings of identities, for tables and for the choices in forms."""

from __future__ import annotations

from typing import Any

from bleepstore.console import forms, gateway
from bleepstore.console.errors import attempt
from bleepstore.console.objects.listing import PAGE_ROWS


def page_of(*segments: str) -> Any:
    return gateway.admin("GET", *segments, query={"after": forms.exact("after"), "limit": str(PAGE_ROWS)})


def names_of(kind: str) -> list[str]:
    """Return up to 1,000 names to suggest, or none if the visitor may not list them. Others can still be typed."""
    found: Any = attempt(gateway.admin, "GET", kind)
    return [each["name"] for each in found[kind]] if found else []
