"""Temporary credentials. Their token holds everything about them, encrypted, so the store keeps nothing."""

from __future__ import annotations

import json
import zlib
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass, field
from typing import Final, NamedTuple

from bleepstore.core.identities.sealing_key import IdentityKey
from bleepstore.domain.errors import InvalidToken
from bleepstore.domain.identities import SESSION_KEY_PREFIX, AccessKey, frozen, new_secret, random_id
from bleepstore.domain.identity_errors import PackedPolicyTooLarge
from bleepstore.domain.principals import PolicyLimits
from bleepstore.domain.types import Tags
from bleepstore.keys.sealing import WrongKey

TOKEN_MAX_CHARS: Final = 8_168  # with "X-Amz-Security-Token: ", the 8,190 bytes that a header may have
SESSION_MAX_BYTES: Final = 16 << 10  # before compression. Each worker remembers thousands of sessions
CARRIED_MAX_CHARS: Final = 2_048  # of an access key's policies. A token refers to the key for longer ones
# A reference is "key/CREATED_MS/ACCESS_KEY". Release 0.2 takes it for the name of a missing policy, which allows nothing.
_REFERENCE: Final = "key/"
_PURPOSE: Final = "session"
# Begins a compressed token. Only those that would not fit otherwise are compressed: servers of release 0.3 refuse them.
_COMPRESSED: Final = "z."
_COMPRESSED_PURPOSE: Final = "compressed session"
# The token holds `Session.ties` among the condition keys, because servers of release 0.2 refuse a token with an unknown
# field. No policy can read this key: those of conditions are in lower case.
_TIES: Final = "Ties"


class Ties(NamedTuple):
    """What ties a session to the identities and the access key that it came from. Tokens of release 0.2 have none.

    `role_id` is the unique id of the session's role. The first `inherited` of the session's limits pass on to the next
    session. The other fields are those of `Origin`.
    """

    user: str
    user_id: str
    revocation: str
    expires_ms: int | None
    may_call_iam: bool
    role_id: str
    inherited: int


@dataclass(frozen=True, slots=True, kw_only=True)
class Session:
    """Who the bearer of a token is.

        user               the user himself
        user and name      somebody to whom the user has given a part of his rights
        role and name      whoever assumed the role, under this name
        name and policies  a user of the configured identity provider, with these managed policies

    `limits` narrow what the identity may do. Each is a set of policies: their texts, or names of managed ones. The
    first may refer to an access key instead: see `packed`.
    `values` are condition keys in lower case. `transitive` are those tags that a role assumed with these credentials has
    as well.
    """

    until_s: int
    issued_s: int
    user: str = ""
    role: str = ""
    name: str = ""
    policies: tuple[str, ...] = ()
    limits: PolicyLimits = ()
    values: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    transitive: Tags = ()
    ties: Ties | None = None


class SessionCredentials(NamedTuple):
    access_key: str
    secret_key: str
    token: str
    until_s: int


def issue(key: IdentityKey, session: Session) -> SessionCredentials:
    """Return new credentials for a session. Raises: PackedPolicyTooLarge."""
    access_key, secret_key = random_id(SESSION_KEY_PREFIX, 16), new_secret()
    defaults = asdict(Session(until_s=0, issued_s=0))
    said = {name: value for name, value in asdict(session).items() if value != defaults[name]}
    if "ties" in said:
        said.setdefault("values", {})[_TIES] = said.pop("ties")
    text = json.dumps([access_key, secret_key, said], separators=(",", ":"))
    token = key.seal(text, _PURPOSE)
    if len(token) > TOKEN_MAX_CHARS and len(text) <= SESSION_MAX_BYTES:
        token = _COMPRESSED + key.seal_bytes(zlib.compress(text.encode()), _COMPRESSED_PURPOSE)
    if len(token) > TOKEN_MAX_CHARS:
        raise PackedPolicyTooLarge
    return SessionCredentials(access_key, secret_key, token, session.until_s)


def read(key: IdentityKey, access_key: str, token: str) -> tuple[str, Session]:
    """Return the secret key and the session of a token. Raises: InvalidToken (not ours, or of another access key)."""
    if len(token) > TOKEN_MAX_CHARS:
        raise InvalidToken
    try:
        its_key, secret_key, said = json.loads(_opened(key, token))
    except WrongKey:
        raise InvalidToken from None
    if its_key != access_key:
        raise InvalidToken
    values = {name: tuple(each) for name, each in said.pop("values", {}).items()}
    ties = Ties(*values.pop(_TIES)) if _TIES in values else None
    return secret_key, Session(**{name: frozen(value) for name, value in said.items()}, values=values, ties=ties)


def packed(key: AccessKey) -> PolicyLimits:
    """Return the limits of an access key for its sessions' tokens: a copy or, if that is too long, a reference."""
    is_long = len(json.dumps(key.limits)) > CARRIED_MAX_CHARS
    return ((f"{_REFERENCE}{key.created_ms}/{key.name}",),) if is_long else key.limits


def unpacked(limits: PolicyLimits, find_key: Callable[[str], AccessKey | None]) -> PolicyLimits | None:
    """Return a token's limits with the key's current ones in place of a reference, or None if that key is gone."""
    first = limits[0][0] if limits and limits[0] else ""
    if not first.startswith(_REFERENCE):
        return limits
    _, created_ms, name = first.split("/")
    key = find_key(name)
    return None if key is None or key.created_ms != int(created_ms) else (*key.limits, *limits[1:])


def _opened(key: IdentityKey, token: str) -> bytes:
    """Return the JSON in a token. Only what this store has sealed is decompressed. Raises: WrongKey."""
    if token.startswith(_COMPRESSED):
        return zlib.decompress(key.unseal_bytes(token.removeprefix(_COMPRESSED), _COMPRESSED_PURPOSE))
    return key.unseal_bytes(token, _PURPOSE)


__all__ = ["Session", "SessionCredentials", "Ties", "issue", "packed", "read", "unpacked"]
