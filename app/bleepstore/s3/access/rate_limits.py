"""Limits on how much a user or an address may ask: requests in a second, and failed signatures in a minute.

What exceeds a limit is answered with SlowDown and Retry-After, and SDKs repeat it after a pause. Source: specs/limits.md.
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
from bleepstore.s3.access.rate_counter import Rate

Note = Callable[[str], object]

NETWORKS_KNOWN_MAX: Final = 1_024
SHARE: Final = 100  # a worker takes one part in this many of a limit at once
SHARES_MAX: Final = 4_096  # access keys, and addresses, of which a worker keeps a share

# Why authentication fails, by S3's error codes.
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
    """The numbers of requests that each user and each address may send in a second. 0: any number.

    Make it before the fork. `note` is told "user" or "address" when a request is refused.

    Answers from memory take a few microseconds, and counting each in shared memory would be felt. So a worker takes a
    hundredth of a limit at once, and counts this share by itself.
    """

    def __init__(self, user_per_s: int, address_per_s: int, note: Note) -> None:
        self._users = Rate(user_per_s, 1.0) if user_per_s else None
        self._addresses = Rate(address_per_s, 1.0) if address_per_s else None
        self._user_share, self._address_share = max(1, user_per_s // SHARE), max(1, address_per_s // SHARE)
        self._left_of_keys: dict[str, int] = {}  # by access key
        self._left_of_addresses: dict[str, int] = {}
        self._note = note

    def admits(self, principal: Principal, address: str, now_s: float) -> bool:
        """Count a request whose answer is in memory. If this returns False, check it like any other request."""
        # The user comes first: a request that this refuses is checked again, and must count once for its address.
        if self._users is not None:
            left = self._left_of_keys.get(principal.access_key)
            if left:
                self._left_of_keys[principal.access_key] = left - 1
            elif principal.id:
                taken = self._users.take(_name_of(principal), now_s, self._user_share)
                if not _keep(self._left_of_keys, principal.access_key, taken):
                    return False
        if self._addresses is not None and address:
            left = self._left_of_addresses.get(address)
            if left:
                self._left_of_addresses[address] = left - 1
            else:
                taken = self._addresses.take(network_of(address), now_s, self._address_share)
                return _keep(self._left_of_addresses, address, taken)
        return True

    def check_address(self, address: str) -> None:
        """Count a request before anything else is known of it. Raises: SlowDown."""
        if self._addresses is not None and address:
            self._take(self._addresses, network_of(address), "address")

    def check_user(self, principal: Principal) -> None:
        """Count a request of a user. Anonymous callers are no user. Raises: SlowDown."""
        if self._users is not None and principal.id:
            self._take(self._users, _name_of(principal), "user")

    def of_forms(self, authenticate: Callable[[Mapping[str, str]], Principal], fields: Mapping[str, str]) -> Principal:
        """Return who signed a form, as `authenticate` does, and count a request of his. Raises: SlowDown."""
        principal = authenticate(fields)
        self.check_user(principal)
        return principal

    def _take(self, rate: Rate, name: str, limit: str) -> None:
        now_s = time.perf_counter()
        if not rate.take(name, now_s):
            self._note(limit)
            raise _slow_down(
                f"This {limit} sends too many requests. Please reduce your request rate.", rate, name, now_s
            )


class FailureLimit:
    """Answers failed signatures with SlowDown when too many came from their address.

    Requests with a valid signature are never refused for the failures of others: a whole company may share an address.
    """

    def __init__(self, per_min: int, note_failure: Note, note_refusal: Note) -> None:
        """Make it before the fork. `per_min` is 0 for any number.

        `note_failure` is told the reason of each failure, `note_refusal` "failures" when one is answered with SlowDown.
        """
        self._failures = Rate(per_min, 60.0) if per_min else None
        self._note_failure = note_failure
        self._note_refusal = note_refusal

    def judge(self, error: S3Error, address: str) -> S3Error:
        """Return the error to answer with: `error`, or SlowDown."""
        reason = REASONS.get(error.code)
        if reason is None:
            return error
        self._note_failure(reason)
        if self._failures is None or reason not in _GUESSES or not address:
            return error
        name, now_s = network_of(address), time.perf_counter()
        if self._failures.take(name, now_s):
            return error
        self._note_refusal("failures")
        message = (
            f"Too many requests from this address could not be authenticated. The reason for this one: {error.code}"
        )
        return _slow_down(message, self._failures, name, now_s)


def _keep(shares: dict[str, int], holder: str, taken: int) -> bool:
    """Keep what is left of a share after one request. Return False if there was no share."""
    if taken > 1:
        if len(shares) >= SHARES_MAX:
            shares.clear()
        shares[holder] = taken - 1
    return taken > 0


def _slow_down(message: str, rate: Rate, name: str, now_s: float) -> SlowDown:
    wait_s = max(1, math.ceil(rate.wait_s(name, now_s)))
    return SlowDown(message, headers=(("Retry-After", str(wait_s)),))


def _name_of(principal: Principal) -> str:
    """Return what identifies a user. All sessions of a role share a limit, or else a new session would evade it."""
    member = principal.member
    if member is None or member.user:
        return principal.name
    return member.arn.rpartition("/")[0] if member.roles else member.arn


@lru_cache(maxsize=NETWORKS_KNOWN_MAX)
def network_of(address: str) -> str:
    """Return what counts as one address: an IPv4 address, or the /64 of an IPv6 address, which one host may have whole."""
    if ":" not in address:
        return address
    try:
        packed = socket.inet_pton(socket.AF_INET6, address.partition("%")[0])
    except OSError:
        return address
    if packed.startswith(b"\0" * 10 + b"\xff\xff"):
        return socket.inet_ntop(socket.AF_INET, packed[12:])
    return f"{socket.inet_ntop(socket.AF_INET6, packed[:8] + bytes(8))}/64"
