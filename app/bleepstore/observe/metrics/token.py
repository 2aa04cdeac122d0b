"""Access to the metrics: for everybody, or only with the token in observability.metrics_token."""

from __future__ import annotations

import hmac
from collections.abc import Callable

# The header that goes with a 401 (RFC 6750, section 3).
CHALLENGE = ("WWW-Authenticate", 'Bearer realm="metrics"')


def guard(token: str, knows: Callable[[str], bool] = lambda _: False) -> Callable[[str], bool]:
    """Return a function that decides by an Authorization header ("" if there is none) whether access is allowed.

    An empty token allows everybody. `knows` is asked about other tokens than this one.
    """
    wanted = token.encode()

    def lets_in(authorization: str) -> bool:
        if not wanted:
            return True
        scheme, _, given = authorization.partition(" ")
        # In constant time, so that the time of a refusal does not reveal how much of a guess is right.
        is_right = hmac.compare_digest(given.strip().encode("utf-8", "surrogateescape"), wanted)
        return scheme.lower() == "bearer" and (is_right or knows(given.strip()))

    return lets_in


ANYBODY = guard("")
