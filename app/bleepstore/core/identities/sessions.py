"""Temporary credentials. A session's state is in its encrypted token, except for a very long list of groups."""

from __future__ import annotations

import json
import zlib
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Final, NamedTuple

from bleepstore.core.identities import memberships
from bleepstore.core.identities.sealing_key import IdentityKey
from bleepstore.domain.errors import InvalidToken
from bleepstore.domain.identities import AccessKey, frozen, new_secret, random_id
from bleepstore.domain.identity_errors import PackedPolicyTooLarge
from bleepstore.domain.principals import SESSION_KEY_PREFIX, PolicyLimits
from bleepstore.domain.types import Tags
from bleepstore.keys.sealing import WrongKey
from bleepstore.metadata.base import MetadataStore

TOKEN_MAX_CHARS: Final = 8_168  # together with "X-Amz-Security-Token: ", this reaches the header limit of 8,190 bytes
PLAIN_MAX_CHARS: Final = 6_000  # a longer token is compressed, to leave room in a presigned URL
SESSION_MAX_BYTES: Final = 16 << 10  # before compression; each worker caches thousands of sessions
CARRIED_MAX_CHARS: Final = 2_048  # if an access key's policies are longer, the token refers to the key instead
# A reference to an access key has the form "key/CREATED_MS/ACCESS_KEY".
_REFERENCE: Final = "key/"
_PURPOSE: Final = "session"
_COMPRESSED: Final = "z."  # the prefix of a compressed token
# The prefix of a compressed token whose groups and policies are stored in the metadata. It is encrypted for a purpose of
# its own, so that no reader can overlook those groups, and with them a Deny.
_REFERRING: Final = "m."
_PURPOSES: Final = {_COMPRESSED: "compressed session", _REFERRING: "session with a stored membership"}
_GROUPS: Final = "jwt:groups"
# A token has `Session.ties` among its condition keys. Policies cannot read this key, because they look up condition keys
# in lower case.
_TIES: Final = "Ties"
_MEMBERSHIP: Final = "Membership"  # stored likewise: the digest of the groups and policies (see memberships.py)
STAMP: Final = "Stamp"  # stored likewise, in a token that stands for an access key (see `stamps.delegate`)
BOUND: Final = "Bound"  # stored likewise, in a session that ends with an access key: that key, and its stamp
SUBJECT: Final = "Key"  # stored likewise, in a user's session: the `Principal.subject` of the key that has made it


class Ties(NamedTuple):
    """Identifies the user, role and access key from which a session (a set of temporary credentials) was created.

    The fields `user`, `user_id`, `revocation`, `expires_ms` and `may_call_iam` have the same meaning as in `Origin`.
    """

    user: str
    user_id: str
    revocation: str
    expires_ms: int | None
    may_call_iam: bool
    role_id: str  # the unique id of the session's role
    inherited: int  # if this session creates another session, it passes on `Session.limits[:inherited]`


@dataclass(frozen=True, slots=True, kw_only=True)
class Session:
    """The contents of a session token, which describes a set of temporary credentials.

    Four fields say who the credentials belong to. They are used in these combinations:

        `user` alone           that user
        `user` and `name`      a federated user, who has a subset of that user's permissions
        `role` and `name`      someone who assumed the role under this session name
        `name` and `policies`  a user of the configured identity provider, with these managed policies
    """

    until_s: int
    issued_s: int
    user: str = ""
    role: str = ""
    name: str = ""
    policies: tuple[str, ...] = ()
    # Sets of policies (documents or managed policy names) that restrict the session: every set must allow an action.
    # The first entry can also be a reference to an access key, which stands for that key's policies (see `packed`).
    limits: PolicyLimits = ()
    values: Mapping[str, tuple[str, ...]] = field(default_factory=dict)  # policy condition values, by lower-case key
    transitive: Tags = ()  # the session tags that are passed on if these credentials are used to assume a role
    ties: Ties


class SessionCredentials(NamedTuple):
    access_key: str
    secret_key: str
    token: str
    until_s: int


def issue(
    key: IdentityKey, session: Session, access_key: str = "", metadata: MetadataStore | None = None
) -> SessionCredentials:
    """Return new credentials for a session. Raises: PackedPolicyTooLarge, ServiceUnavailable.

    If `metadata` is given, groups that do not fit into the token are stored there.
    """
    keys = access_key or random_id(SESSION_KEY_PREFIX, 16), new_secret()
    return SessionCredentials(*keys, _token(key, metadata, keys, session, TOKEN_MAX_CHARS), session.until_s)


def shortened(key: IdentityKey, metadata: MetadataStore, access_key: str, token: str, chars_max: int) -> str:
    """Return a token of at most `chars_max` characters for the same credentials. Raises: as `issue` and `read`."""
    secret_key, session = read(key, metadata, access_key, token)
    return _token(key, metadata, (access_key, secret_key), session, chars_max)


def read(key: IdentityKey, metadata: MetadataStore, access_key: str, token: str) -> tuple[str, Session]:
    """Decrypt a token and return its secret key and session.

    Raises: InvalidToken if this store did not issue the token, or issued it for another access key.
    """
    if len(token) > TOKEN_MAX_CHARS:
        raise InvalidToken
    try:
        token_key, secret_key, fields = json.loads(_opened(key, token))
    except WrongKey:
        raise InvalidToken from None
    if token_key != access_key:
        raise InvalidToken
    values = {name: tuple(each) for name, each in fields.pop("values", {}).items()}
    if _TIES not in values:
        raise InvalidToken  # release 0.2 issued it, and it cannot be revoked
    ties = Ties(*values.pop(_TIES))
    fields = {name: frozen(value) for name, value in fields.items()}
    if _MEMBERSHIP in values:
        groups, fields["policies"] = memberships.find(metadata, key, *values.pop(_MEMBERSHIP))
        values |= {_GROUPS: groups} if groups else {}
    return secret_key, Session(**fields, values=values, ties=ties)


def packed(key: AccessKey) -> PolicyLimits:
    """Return the policies that restrict an access key, in the form in which a session token carries them.

    Short policies are copied into the token. If they exceed CARRIED_MAX_CHARS, the token gets a reference to the access
    key instead.
    """
    is_long = len(json.dumps(key.limits)) > CARRIED_MAX_CHARS
    return ((f"{_REFERENCE}{key.created_ms}/{key.name}",),) if is_long else key.limits


def unpacked(limits: PolicyLimits, find_key: Callable[[str], AccessKey | None]) -> PolicyLimits | None:
    """Return the policies that restrict a session, given the `limits` stored in its token. This reverses `packed()`.

    If an access key's policies were too long for the token, the first entry of `limits` is a reference to that key.
    This function replaces the reference with the key's current policies. It returns None if the key has been deleted.
    """
    first = limits[0][0] if limits and limits[0] else ""
    if not first.startswith(_REFERENCE):
        return limits
    _, created_ms, name = first.split("/")
    key = find_key(name)
    return None if key is None or key.created_ms != int(created_ms) else (*key.limits, *limits[1:])


def _token(
    key: IdentityKey, metadata: MetadataStore | None, keys: tuple[str, str], session: Session, chars_max: int
) -> str:
    """Return the first form of the token that is short enough: plain, compressed, or without its groups."""
    text = _text(keys, session)
    if len(plain := key.seal(text, _PURPOSE)) <= min(chars_max, PLAIN_MAX_CHARS):
        return plain
    if token := _compressed(key, text, _COMPRESSED, chars_max):
        return token
    if metadata is None:
        raise PackedPolicyTooLarge
    values = dict(session.values)
    encoded = memberships.encode(memberships.Membership(values.pop(_GROUPS, ()), session.policies))
    values[_MEMBERSHIP] = (memberships.digest_of(key, encoded),)
    token = _compressed(key, _text(keys, replace(session, values=values, policies=())), _REFERRING, chars_max)
    if token is None:
        raise PackedPolicyTooLarge(
            "The session's policies and tags, and an identity provider's claims other than groups, do not fit into a "
            f"token of {chars_max:,} characters. Send fewer or shorter ones."
        )
    memberships.keep(metadata, key, encoded, session.issued_s, session.until_s)
    return token


def _text(keys: tuple[str, str], session: Session) -> str:
    defaults = asdict(Session(until_s=0, issued_s=0, ties=session.ties))
    fields = {name: value for name, value in asdict(session).items() if value != defaults[name]}
    fields.setdefault("values", {})[_TIES] = session.ties
    return json.dumps([*keys, fields], separators=(",", ":"))


def _compressed(key: IdentityKey, text: str, prefix: str, chars_max: int) -> str | None:
    if len(text) > SESSION_MAX_BYTES:
        return None
    token = prefix + key.seal_bytes(zlib.compress(text.encode()), _PURPOSES[prefix])
    return token if len(token) <= chars_max else None


def _opened(key: IdentityKey, token: str) -> bytes:
    """Decrypt a session token and return its JSON. Raises: WrongKey.

    A compressed token is decompressed only after decryption has proved it authentic.
    """
    for prefix, purpose in _PURPOSES.items():
        if token.startswith(prefix):
            return zlib.decompress(key.unseal_bytes(token.removeprefix(prefix), purpose))
    return key.unseal_bytes(token, _PURPOSE)
