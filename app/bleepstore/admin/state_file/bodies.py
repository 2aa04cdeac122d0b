"""Reads and writes the JSON of a state while the worker serves other requests (I8)."""

from __future__ import annotations

import json
import re
from typing import Any, Final

from bleepstore.admin.errors import PayloadTooLarge
from bleepstore.admin.fields import Fields, text_of
from bleepstore.config.sources.yaml_file import VALUES_MAX
from bleepstore.config.state_file.schema import Invalid, State, conformed
from bleepstore.domain.identity_errors import ValidationError
from bleepstore.runtime import Threads

STATE_MAX_BYTES: Final = 32 << 20

_VALUE: Final = re.compile(r'"(?:[^"\\]++|\\.)*+"?|[\[{]|[^\s"\[\]{},:]++', re.DOTALL)

# A thread of its own, so that states wait only for each other.
offload = Threads(1).offload


def fields_of(body: bytes) -> Fields:
    """Count a request's values, and then parse it. Raises: PayloadTooLarge, ValidationError."""
    if len(body) > STATE_MAX_BYTES:
        raise PayloadTooLarge(f"A state has at most {STATE_MAX_BYTES} bytes. Split it into several files.")
    text = text_of(body)
    if any(count == VALUES_MAX for count, _ in enumerate(_VALUE.finditer(text))):
        raise PayloadTooLarge(f"A state has at most {VALUES_MAX} keys and values. Split it into several files.")
    try:
        # The C parser lets go of the GIL only while it calls Python code.
        values = json.loads(text.strip() or "{}", object_hook=lambda each: each, parse_int=lambda each: int(each, 10))
    except RecursionError:
        raise ValidationError("The body is nested too deeply.") from None
    except ValueError as error:
        raise ValidationError(f"The body is not JSON: {error}") from None
    if not isinstance(values, dict):
        raise ValidationError("The body is not a JSON object.")
    return Fields(values, ("state", "prune", "dry_run"))


def state_of(document: dict[str, Any]) -> State:
    """Raises: ValidationError."""
    try:
        return conformed(document)
    except Invalid as error:
        raise ValidationError(f"state.{'.'.join(map(str, error.location))}: {error}") from None


def encoded(document: object) -> str:
    """Return JSON with the keys in their own order. `json.dumps` would hold the GIL throughout."""
    return "".join(json.JSONEncoder().iterencode(document))
