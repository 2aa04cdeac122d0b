"""Credentials, credential scopes and the timestamp format of Signature Version 4."""

from __future__ import annotations

import time
from dataclasses import field
from datetime import UTC, datetime
from functools import lru_cache
from typing import NamedTuple

from bleepstore.auth.canonical import SERVICE, TERMINAL
from bleepstore.domain.principals import Principal
from bleepstore.util.frozen import frozen_dataclass

CREDENTIAL_MAX_CHARS = 256


@frozen_dataclass
class Credential:
    """An access key, its secret and its principal.

    `generation` changes with the secret key, so that cached signing keys derived from an old secret are never reused.
    """

    access_key: str
    secret_key: str = field(repr=False)
    principal: Principal
    generation: int = 0


class Scope(NamedTuple):
    """The parts of a credential parameter, "access key/date/region/service/aws4_request", before validation."""

    access_key: str
    date: str
    region: str
    service: str
    terminal: str

    @property
    def text(self) -> str:
        """The credential scope as it appears in the string to sign: "date/region/service/aws4_request"."""
        return f"{self.date}/{self.region}/{self.service}/{self.terminal}"


def read_scope(text: str) -> Scope | None:
    """Parse a credential parameter, "access key/date/region/service/aws4_request".

    Return None if `text` lacks one of the five parts, is too long, or is not printable ASCII.

    The access key may contain slashes. An empty region is accepted here, because some clients that were written for
    other servers send one. Like any other region, it is compared with the server's region later.
    """
    if len(text) > CREDENTIAL_MAX_CHARS or not text.isascii() or not text.isprintable():
        return None
    parts = text.rsplit("/", 4)
    if len(parts) != 5:
        return None
    scope = Scope(*parts)
    return scope if scope.access_key and scope.date and scope.service and scope.terminal else None


def scope_of(credential: Credential, timestamp: str, region: str) -> Scope:
    return Scope(credential.access_key, timestamp[:8], region, SERVICE, TERMINAL)


def read_timestamp(text: str) -> int | None:
    """Parse "YYYYMMDDTHHMMSSZ" into seconds since the epoch. Return None if the string is invalid."""
    return _read_timestamp(text) if len(text) == 16 else None


def write_timestamp(moment_s: float) -> str:
    return time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(moment_s))


# Cached, because all requests signed in one second share a timestamp, and so do all requests with one presigned URL.
@lru_cache(maxsize=256)
def _read_timestamp(text: str) -> int | None:
    digits = text[:8] + text[9:15]
    if text[8] != "T" or text[15] != "Z" or not (digits.isascii() and digits.isdigit()):
        return None
    month, day, hour, minute, second = (int(digits[at : at + 2]) for at in range(4, 14, 2))
    try:
        return int(datetime(int(digits[:4]), month, day, hour, minute, second, tzinfo=UTC).timestamp())
    except ValueError:
        return None
