"""Controls access to the metrics endpoints. They are open to everyone unless `observability.metrics_token` is set."""

from __future__ import annotations

import hmac
from collections.abc import Callable

# The header sent with a 401 response (RFC 6750, section 3).
CHALLENGE = ("WWW-Authenticate", 'Bearer realm="metrics"')


def guard(token: str, knows: Callable[[str], bool] = lambda _: False) -> Callable[[str], bool]:
    """Return a function that checks whether an Authorization header ("" if absent) grants access to the metrics.

    If `token` is empty, everyone is allowed. Otherwise the header must contain a bearer token that either equals
    `token` or is accepted by the callback `knows`.
    """
    wanted = token.encode()

    def is_allowed(authorization: str) -> bool:
        if not wanted:
            return True
        scheme, _, given = authorization.partition(" ")
        # Compare in constant time, so that the response time does not reveal how much of a guess is right.
        is_right = hmac.compare_digest(given.strip().encode("utf-8", "surrogateescape"), wanted)
        return scheme.lower() == "bearer" and (is_right or knows(given.strip()))

    return is_allowed


ANYBODY = guard("")
