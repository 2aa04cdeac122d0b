"""Stores the groups and policies of an identity provider's user, if they are too long for a session token.

The token then has only their digest, so all sessions with the same membership share one entry. Not every engine can delete
system properties. The entries therefore form a hash table of a fixed size, whose expired slots are used again:

    session_membership/SLOT    DIGEST EXPIRY_S sealed(compressed([groups, policies]))
"""

from __future__ import annotations

import hmac
import json
import zlib
from collections.abc import Iterator
from functools import lru_cache
from typing import Final, NamedTuple

from bleepstore.core.identities.sealing_key import IdentityKey
from bleepstore.domain.errors import InvalidToken, ServiceUnavailable
from bleepstore.domain.identity_errors import PackedPolicyTooLarge
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.metadata.system_property import Property

GROUPS_MAX: Final = 1_000
MEMBERSHIP_MAX_BYTES: Final = 64 << 10
SLOTS: Final = 4_096  # a power of two; changing it would end the sessions
PROBES_MAX: Final = 32
SPARE_S: Final = 3_600  # an entry outlives its sessions by at least this, in case the servers' clocks differ
SHARED_MAX: Final = 64  # memberships that a process keeps, so that its cached sessions do not each have a copy
_PURPOSE: Final = "session_membership"


class Membership(NamedTuple):
    groups: tuple[str, ...]
    policies: tuple[str, ...]


def encode(membership: Membership) -> bytes:
    """Return the same bytes for any order of the names. Raises: PackedPolicyTooLarge."""
    text = json.dumps([sorted(each) for each in membership], separators=(",", ":"), ensure_ascii=False)
    encoded = text.encode(errors="surrogatepass")
    if len(membership.groups) > GROUPS_MAX or len(encoded) > MEMBERSHIP_MAX_BYTES:
        raise PackedPolicyTooLarge(
            f"The identity provider's token lists {len(membership.groups):,} groups, which take {len(encoded):,} bytes "
            f"with its policies. A session can have {GROUPS_MAX:,} groups and {MEMBERSHIP_MAX_BYTES:,} bytes. Have the "
            "provider send only the groups that this server needs."
        )
    return encoded


def digest_of(key: IdentityKey, encoded: bytes) -> str:
    return hmac.digest(key.open(), _PURPOSE.encode() + encoded, "sha256").hex()[:32]


def keep(metadata: MetadataStore, key: IdentityKey, encoded: bytes, now_s: int, until_s: int) -> None:
    """Store a membership until `until_s` at least. Raises: ServiceUnavailable if the table is full."""
    digest = digest_of(key, encoded)
    # With twice the spare time, further logins within that time need no write.
    entry = _Entry(digest, until_s + 2 * SPARE_S, key.seal_bytes(zlib.compress(encoded), f"{_PURPOSE} {digest}"))

    def claimed(old: _Entry) -> _Entry:
        return entry if old.until_s < (until_s + SPARE_S if old.digest == digest else now_s) else old

    if not any(slot.update(metadata, claimed).digest == digest for slot in _slots(digest)):
        raise ServiceUnavailable(
            "Too many users with long lists of groups have sessions. Try again when some have expired, or have the "
            "identity provider send fewer groups."
        )


def find(metadata: MetadataStore, key: IdentityKey, digest: str) -> Membership:
    """Return a stored membership. Raises: InvalidToken if it is gone."""
    for slot in _slots(digest):
        entry = slot.read(metadata)
        if entry.digest == digest:
            return _decoded(key.unseal_bytes(entry.sealed, f"{_PURPOSE} {digest}"))
        if not entry.digest:  # this slot was never used, so `keep` has not passed it
            break
    raise InvalidToken("The groups of this session are no longer stored. Request new credentials.")


class _Entry(NamedTuple):
    digest: str
    until_s: int
    sealed: str


def _slots(digest: str) -> Iterator[Property[_Entry]]:
    """Return the slots that may hold a digest, in the order in which they are tried."""
    first, step = int(digest[:8], 16), int(digest[8:16], 16) | 1
    table = properties.MEMBERSHIPS.encoded(_parsed, lambda entry: " ".join(map(str, entry)))
    return (table.of(str((first + probe * step) % SLOTS)) for probe in range(PROBES_MAX))


def _parsed(text: str | None) -> _Entry:
    digest, until_s, sealed = text.split() if text else ("", "0", "")
    return _Entry(digest, int(until_s), sealed)


@lru_cache(maxsize=SHARED_MAX)
def _decoded(compressed: bytes) -> Membership:
    return Membership(*map(tuple, json.loads(zlib.decompress(compressed))))
