"""Decides what a scraper may read. Without a token, the metrics of the S3 port name nothing (decision 0099)."""

from __future__ import annotations

import hmac
from collections.abc import Callable
from enum import Enum, auto

# The header sent with a 401 response (RFC 6750, section 3).
CHALLENGE = ("WWW-Authenticate", 'Bearer realm="metrics"')


class Access(Enum):
    NONE = auto()
    REDACTED = auto()
    FULL = auto()


def guard(
    token: str, knows: Callable[[str], bool] = lambda _: False, *, is_public: bool = False
) -> Callable[[str], Access]:
    """Return a function that gives the access to the metrics for an Authorization header ("" if absent).

    A bearer token that equals `token`, or that the callback `knows` accepts, gives full access. If `token` is empty,
    everybody else gets redacted metrics, or with `is_public` the full ones.
    """
    wanted = token.encode()

    def access_of(authorization: str) -> Access:
        if is_public and not wanted:
            return Access.FULL
        scheme, _, given = authorization.partition(" ")
        # Compare in constant time, so that the response time does not reveal how much of a guess is right.
        is_right = bool(wanted) and hmac.compare_digest(given.strip().encode("utf-8", "surrogateescape"), wanted)
        if scheme.lower() == "bearer" and (is_right or knows(given.strip())):
            return Access.FULL
        return Access.NONE if wanted else Access.REDACTED

    return access_of


ANYBODY = guard("")
