"""Builds CORS rules, and reads the CORS headers of responses."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from tests.api.s3 import raw

PAGE = "https://app.example.com"
VARY = "Origin, Access-Control-Request-Headers, Access-Control-Request-Method"


def rule(origins: Sequence[str] = (PAGE,), methods: Sequence[str] = ("GET",), **rest: Any) -> dict[str, Any]:
    return {"AllowedOrigins": list(origins), "AllowedMethods": list(methods), **rest}


def cors_headers(reply: raw.Reply) -> dict[str, str]:
    """Return the CORS headers of a response, with "access-control-" removed from their names."""
    beginning = "access-control-"
    return {name[len(beginning) :]: value for name, value in reply.headers.items() if name.startswith(beginning)}
