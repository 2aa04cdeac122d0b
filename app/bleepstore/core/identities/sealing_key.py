"""The key that encrypts the secrets of users and session tokens.

It is random, and the metadata keep it as the note "identity_key", encrypted with a text from the configuration:

    {"salt": …, "rounds": …, "sealed": …, "id": …, "retired": [{"salt": …, "rounds": …, "sealed": …, "id": …}, …]}

So the secrets need not be encrypted again when the configuration changes. The id is a hash of the random key: by it a
process recognises its key after another server has encrypted it with another text. Retired keys are those that were
replaced. They are kept because a server that was still running may have used them.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Sequence
from hashlib import pbkdf2_hmac, sha256
from logging import getLogger
from threading import Lock
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.domain.errors import InternalError, S3Error, ServiceUnavailable
from bleepstore.domain.identities import Kind
from bleepstore.keys.sealing import WrongKey, seal, unseal
from bleepstore.metadata.base import MetadataStore, attempts_at

NOTE: Final = "identity_key"
KEY_BYTES: Final = 32
ROUNDS: Final = 200_000  # of PBKDF2: a tenth of a second for each process and key
RETIRED_MAX: Final = 3

_WAS_LITERAL: Final = (
    "the users' secret keys were encrypted with the text ${NAME} of the configuration file, and now are with the variable's "
    "value. If that text was root's secret key, others may have guessed it: check the users and their access keys, "
    "and run `bleepstore admin users revoke-sessions root`, because its sessions are still valid"
)

_log = getLogger("bleepstore.identities")


class IdentityKeyUnknown(S3Error):
    """The configuration has neither the text with which the key was encrypted, nor says that it was another one."""

    code, status = "InternalError", 500
    default = (
        "The secret keys of users are encrypted with another auth.identity_key, or with another auth.secret_key if "
        "there was none. Set auth.former_identity_key to that text, and start again. If other servers already have a "
        "new text, give it to this one too."
    )


class _Entry(NamedTuple):
    """One encrypted key of the note. Some releases write no `id`."""

    salt: str
    rounds: int
    sealed: str
    id: str


class IdentityKey:
    """`configured` is the text that encrypts the key. If `former` encrypted it until now, it is encrypted anew.

    `literal` are further former texts: those of the configuration file before ${NAME} was replaced in them.
    """

    def __init__(self, metadata: MetadataStore, configured: str, former: str = "", literal: Sequence[str] = ()) -> None:
        self._metadata = metadata
        self._configured = configured
        self._former = former
        self._literal = literal
        self._note: str | None = None  # as it was last read
        self._key: bytes | None = None  # the note's present key, if this process can open it
        self._known: dict[str, bytes] = {}  # all that it has opened, by id
        self._opening = Lock()

    def seal(self, text: str, purpose: str) -> str:
        """Encrypt with the key that the store has now: another server may have replaced it. Raises: IdentityKeyUnknown."""
        return self.seal_bytes(text.encode(), purpose)

    def seal_bytes(self, secret: bytes, purpose: str) -> str:
        return seal(self.open(), secret, purpose.encode())

    def unseal(self, sealed: str, purpose: str) -> str:
        """Raises: WrongKey; IdentityKeyUnknown."""
        return self.unseal_bytes(sealed, purpose).decode()

    def unseal_bytes(self, sealed: str, purpose: str) -> bytes:
        try:
            return self._unseal(sealed, purpose)
        except WrongKey:
            self.open()  # for the first time, or another server has added a key
        return self._unseal(sealed, purpose)

    def check(self) -> None:
        """Open the key if there is one. Call this when a server starts.

        If the key cannot be opened but has encrypted no access key, a new one replaces it.
        Raises: IdentityKeyUnknown.
        """
        for _ in attempts_at("the identity key"):
            if self._metadata.note(NOTE) is None:
                return
            try:
                self.open()
                return
            except IdentityKeyUnknown:
                if self._metadata.identities(Kind.KEY, "", 1):
                    raise
            assert self._note is not None, "only a note can have an unknown key"
            entries = [_wrapped(secrets.token_bytes(KEY_BYTES), self._configured), *_load(self._note)[:RETIRED_MAX]]
            if self._metadata.put_note(NOTE, _dump(entries), self._note):
                return

    def require_fit(self) -> None:
        """Raise IdentityKeyUnknown if access keys are stored and no text opens the key. This changes nothing."""
        note = self._metadata.note(NOTE)
        if note is None or not self._metadata.identities(Kind.KEY, "", 1):
            return
        if self._opened(_load(note)[0])[1] is None:
            raise IdentityKeyUnknown

    def open(self) -> bytes:
        """Return the present key, or make one for a store that has none.

        This reads the note. If that is new to this process, it takes a tenth of a second, in a thread.
        Raises: IdentityKeyUnknown.
        """
        if not self._metadata.keeps_notes:
            raise ServiceUnavailable("This server's metadata engine keeps no keys.")
        if self._note is None or self._metadata.note(NOTE) != self._note:
            runtime.offload(self._open)
        key = self._key
        if key is None:
            raise IdentityKeyUnknown
        return key

    def _unseal(self, sealed: str, purpose: str) -> bytes:
        for key in self._known.values():
            try:
                return unseal(key, sealed, purpose.encode())
            except WrongKey:
                continue
        raise WrongKey

    def _open(self) -> None:
        with self._opening:  # requests that come together at first derive the key once
            for _ in attempts_at("the identity key"):
                text = self._metadata.note(NOTE)
                if text is not None and text == self._note:
                    return
                if text is None:
                    key = self._key or secrets.token_bytes(KEY_BYTES)
                    opened: list[tuple[_Entry, bytes | None]] = [(_wrapped(key, self._configured), key)]
                    is_changed = True
                else:
                    stored = _load(text)
                    opened = [self._opened(entry) for entry in stored]
                    is_changed = stored != [entry for entry, _ in opened]
                new = _dump([entry for entry, _ in opened])
                if not is_changed or self._metadata.put_note(NOTE, new, text):
                    # A new dictionary, because `_unseal` may be walking the old one in another thread.
                    self._known = {_id(each): each for _, each in opened if each is not None} | self._known
                    self._key = opened[0][1]
                    self._note = new if is_changed else text

    def _opened(self, entry: _Entry) -> tuple[_Entry, bytes | None]:
        """Return an entry as it is to be stored, and its key unless no text opens it."""
        key = self._known.get(entry.id) or _unwrapped(entry, self._configured)
        if key is not None:
            return entry, key
        for text in filter(None, (self._former, *self._literal)):
            key = _unwrapped(entry, text)
            if key is not None:
                if text != self._former:
                    _log.warning("identity_key.was_literal", extra={"advice": _WAS_LITERAL})
                return _wrapped(key, self._configured), key
        return entry, None


def _load(note: str) -> list[_Entry]:
    """Return the present key, and then the retired ones from the newest on."""
    try:
        found = json.loads(note)
        return [
            _Entry(each["salt"], each["rounds"], each["sealed"], each.get("id", ""))
            for each in (found, *found.get("retired", ()))
        ]
    except (ValueError, KeyError, TypeError, AttributeError):
        raise InternalError(f"The note {NOTE} in the metadata is damaged.") from None


def _dump(entries: list[_Entry]) -> str:
    return json.dumps({**entries[0]._asdict(), "retired": [each._asdict() for each in entries[1:]]})


def _wrapped(key: bytes, text: str) -> _Entry:
    salt = secrets.token_hex(16)
    return _Entry(salt, ROUNDS, seal(_derived(text, salt, ROUNDS), key, NOTE.encode()), _id(key))


def _unwrapped(entry: _Entry, text: str) -> bytes | None:
    try:
        return unseal(_derived(text, entry.salt, entry.rounds), entry.sealed, NOTE.encode())
    except WrongKey:
        return None


def _id(key: bytes) -> str:
    return sha256(NOTE.encode() + key).hexdigest()[:32]


def _derived(text: str, salt: str, rounds: int) -> bytes:
    return pbkdf2_hmac("sha256", text.encode(), bytes.fromhex(salt), rounds, KEY_BYTES)


__all__ = ["IdentityKey", "IdentityKeyUnknown"]
