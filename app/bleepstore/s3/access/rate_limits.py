"""Rate limits: requests per second for each user and address, and failed signatures per minute for each address.

A request over a limit gets SlowDown with Retry-After, and SDKs retry it after a pause. Source: specs/limits.md.
"""

from __future__ import annotations

import math
import socket
import time
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Final

from bleepstore.domain.errors import S3Error, SlowDown
from bleepstore.domain.principals import Principal
from bleepstore.s3.access.rate_counter import RateCounter

Callback = Callable[[str], object]

NETWORKS_CACHED_MAX: Final = 1_024
KEY_LOGINS_PER_MIN: Final = 5  # failed logins from one address with one access key
ADDRESS_LOGINS_PER_MIN: Final = 30

# Maps the error codes of failed authentication to the reasons reported in metrics.
REASONS: Final[Mapping[str, str]] = {
    "InvalidAccessKeyId": "unknown_key",
    "SignatureDoesNotMatch": "wrong_signature",
    "InvalidToken": "invalid_token",
    "InvalidClientTokenId": "invalid_token",
    "InvalidIdentityToken": "invalid_token",
    "ExpiredToken": "expired",
    "ExpiredTokenException": "expired",
    "RequestTimeTooSkewed": "wrong_time",
}
_GUESSES: Final = frozenset({"unknown_key", "wrong_signature", "invalid_token"})


class RequestLimits:
    """Limits the requests per second of each user and each client address. A limit of 0 means unlimited.

    The counters are in shared memory, so create the instance before the workers are forked. When a request is rejected,
    the callback `on_rejection` is called with the limit that was exceeded: "user" or "address".
    """

    def __init__(self, user_per_s: int, address_per_s: int, on_rejection: Callback) -> None:
        self._users = RateCounter(user_per_s, 1.0) if user_per_s else None
        self._addresses = RateCounter(address_per_s, 1.0) if address_per_s else None
        self._on_rejection = on_rejection

    def check_address(self, address: str) -> None:
        """Count a request against its address, before authentication. Raises: SlowDown."""
        if self._addresses is not None and address:
            self._take(self._addresses, network_of(address), "address")

    def check_user(self, principal: Principal) -> None:
        """Count a request against its user. Anonymous requests are not counted. Raises: SlowDown."""
        if self._users is not None and principal.id:
            self._take(self._users, _name_of(principal), "user")

    def authenticate_and_count(
        self, authenticate: Callable[[Mapping[str, str]], Principal], fields: Mapping[str, str]
    ) -> Principal:
        """Authenticate a POST upload form, count the request against the signer's rate limit, and return the signer.

        Raises: SlowDown.
        """
        principal = authenticate(fields)
        self.check_user(principal)
        return principal

    def _take(self, rate: RateCounter, name: str, limit: str) -> None:
        now_s = time.perf_counter()
        if not rate.take(name, now_s):
            self._on_rejection(limit)
            raise _slow_down(
                f"This {limit} sends too many requests. Please reduce your request rate.", rate, name, now_s
            )


class FailureLimit:
    """Limits failed authentication attempts per client address. Beyond the limit, further failures get SlowDown.

    Requests with a valid signature are never rejected by this limit, because a whole company may share one address.
    """

    def __init__(self, per_min: int, on_failure: Callback, on_rejection: Callback) -> None:
        """Create the limit. Do this before the workers are forked. A `per_min` of 0 means unlimited.

        Each failed authentication calls `on_failure` with a reason, such as "wrong_signature". If the client gets
        SlowDown for it, `on_rejection("failures")` is called as well.
        """
        self._failures = RateCounter(per_min, 60.0) if per_min else None
        self._on_failure = on_failure
        self._on_rejection = on_rejection

    def judge(self, error: S3Error, address: str) -> S3Error:
        """Count `error` if it is an authentication failure, and return the error to send to the client.

        If the client's address has had too many authentication failures, return SlowDown. Otherwise return `error`
        itself.
        """
        reason = REASONS.get(error.code)
        if reason is None:
            return error
        self._on_failure(reason)
        if self._failures is None or reason not in _GUESSES or not address:
            return error
        name, now_s = network_of(address), time.perf_counter()
        if self._failures.take(name, now_s):
            return error
        self._on_rejection("failures")
        message = (
            f"Too many requests from this address could not be authenticated. The reason for this one: {error.code}"
        )
        return _slow_down(message, self._failures, name, now_s)


class LoginLimit:
    """Limits failed logins to the console. Create it before the workers are forked.

    Beyond the limit, the right secret is rejected too, so that guessing reveals nothing.
    """

    def __init__(self) -> None:
        self._counters = RateCounter(KEY_LOGINS_PER_MIN, 60.0), RateCounter(ADDRESS_LOGINS_PER_MIN, 60.0)

    def judge(self, address: str, access_key: str, now_s: float, *, is_correct: bool) -> None:
        """Count an attempt if it has failed. Raises: SlowDown if too many earlier ones have."""
        network = network_of(address)
        counted = list(zip(self._counters, (f"{network} {access_key}", network), strict=True))
        for counter, name in counted:
            if counter.wait_s(name, now_s):
                raise _slow_down("Too many logins have failed. Wait a minute, then try again.", counter, name, now_s)
        if not is_correct:
            for counter, name in counted:
                counter.take(name, now_s)


def _slow_down(message: str, rate: RateCounter, name: str, now_s: float) -> SlowDown:
    wait_s = max(1, math.ceil(rate.wait_s(name, now_s)))
    return SlowDown(message, headers=(("Retry-After", str(wait_s)),))


def _name_of(principal: Principal) -> str:
    """Return the name under which a caller's requests are counted for rate limiting.

    All sessions of a role share one name, so that starting a new session does not evade the limit.
    """
    identity = principal.member
    if identity is None or identity.user:
        return principal.name
    return identity.arn.rpartition("/")[0] if identity.roles else identity.arn


@lru_cache(maxsize=NETWORKS_CACHED_MAX)
def network_of(address: str) -> str:
    """Return the name under which an address's requests are counted for rate limiting.

    An IPv4 address is counted by itself. An IPv6 address is counted with its /64 network, because a single host may own
    the whole network.
    """
    if ":" not in address:
        return address
    try:
        packed = socket.inet_pton(socket.AF_INET6, address.partition("%")[0])
    except OSError:
        return address
    if packed.startswith(b"\0" * 10 + b"\xff\xff"):
        return socket.inet_ntop(socket.AF_INET, packed[12:])
    return f"{socket.inet_ntop(socket.AF_INET6, packed[:8] + bytes(8))}/64"
