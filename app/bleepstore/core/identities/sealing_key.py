"""The identity key, which encrypts users' secret keys and session tokens.

The identity key is random, and is itself encrypted with a passphrase from the configuration. Changing the passphrase
therefore re-encrypts only this key, not the secrets. The key is stored in the metadata, under the name "identity_key":

    {"salt": …, "rounds": …, "sealed": …, "id": …, "retired": [{"salt": …, "rounds": …, "sealed": …, "id": …}, …]}

The id is a hash of the key. It lets a process recognise a key that it already holds, even after another server has
re-encrypted that key with a new passphrase. When the key is replaced, the old key is kept under "retired", because a
server that was still running may have encrypted secrets with it.

A key may have two more fields, which releases before 0.14 ignore:

* "spares": the same key, encrypted with the spare passphrase of each server (`auth.spare_identity_key_file`).
* "targets": the encrypted notification targets at the time when the key was given up as lost. They share one system
  property, which the next declared target overwrites.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Callable
from contextlib import suppress
from hashlib import pbkdf2_hmac, sha256
from threading import Lock
from typing import Final, NamedTuple

from bleepstore import runtime
from bleepstore.domain.config.names import REMOTE_TARGETS
from bleepstore.domain.errors import InternalError, S3Error
from bleepstore.domain.identities import Kind
from bleepstore.keys.sealing import WrongKey, seal, unseal
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore

_PURPOSE: Final = b"identity_key"
KEY_BYTES: Final = 32
ROUNDS: Final = 200_000  # PBKDF2 iterations; they take about 0.1 s per process and key
RETIRED_MAX: Final = 3  # applies only while no secrets are stored
SPARES_MAX: Final = 128  # the oldest is dropped; a server that still has it adds it again when it starts

_WAS_RESET: Final = (
    "This configuration opens an earlier identity key, which has been replaced, as `bleepstore reset-identity-key` does. "
    "If the reset was a mistake, run that command with this configuration."
)


class IdentityKeyUnknown(S3Error):
    """Neither the configured passphrase nor a former one decrypts the identity key, which protects users' secrets."""

    code, status = "InternalError", 500
    default = (
        "The users' secret keys were encrypted with a different auth.identity_key (or auth.secret_key, if no identity "
        "key was set). Set auth.former_identity_key to the old value and restart. Releases before 0.4 took ${NAME} "
        "literally; write that value as $${NAME}. If other servers already use a new value, configure that value on "
        "this server too. If the old value is lost, run `bleepstore reset-identity-key`, which keeps all objects, but "
        "gives up the stored secret keys until that value is found."
    )


class _Entry(NamedTuple):
    """The stored, encrypted form of one identity key (a key that encrypts users' secrets).

    The current key has an entry, and so do retired keys. `id` is a hash of the key. It is empty if the entry was
    written by a release that does not store ids.
    """

    salt: str
    rounds: int
    sealed: str
    id: str
    spares: tuple[str, ...] = ()
    targets: str = ""


class IdentityKey:
    """Encrypts and decrypts users' secrets with the identity key, a random key that is stored in the metadata.

    The identity key is itself encrypted with a passphrase. The constructor takes the passphrases to try, in this order:

     * `configured`: the current passphrase.
     * `former`: the previous passphrase.
     * `spare`: a random passphrase that stays the same when the configured one changes. Errors name its `spare_file`.

    If only an older passphrase works, the key is encrypted again with the current one.
    """

    def __init__(
        self,
        metadata: MetadataStore,
        configured: str,
        former: str = "",
        spare: bytes = b"",
        *,
        spare_file: str = "",
    ) -> None:
        self._metadata = metadata
        self._configured = configured
        self._former = former
        self._spare = spare
        self._spare_file = spare_file
        self._note: str | None = None  # the system property as last read
        self._key: bytes | None = None  # the current key, if this process can decrypt it
        self._known: dict[str, bytes] = {}  # every key that this process has decrypted, by id
        self._opening = Lock()

    def over(self, copy: MetadataStore) -> IdentityKey:
        """Return the key for a copy of the metadata. It knows the keys that this one has already decrypted."""
        key = IdentityKey(copy, self._configured, self._former, spare=self._spare)
        key._known = self._known
        return key

    def seal(self, text: str, purpose: str) -> str:
        """Encrypt a secret with the current identity key. Raises: IdentityKeyUnknown.

        Each call checks which key is current, because another server may have replaced it.
        """
        return self.seal_bytes(text.encode(), purpose)

    def seal_bytes(self, secret: bytes, purpose: str) -> str:
        return seal(self.open(), secret, purpose.encode())

    def unseal(self, sealed: str, purpose: str) -> str:
        """Decrypt the output of `seal()` with the current key or an earlier one.

        Raises: WrongKey, IdentityKeyUnknown.
        """
        return self.unseal_bytes(sealed, purpose).decode()

    def unseal_bytes(self, sealed: str, purpose: str) -> bytes:
        try:
            return self._unseal(sealed, purpose)
        except WrongKey:
            self.open()  # the key is not loaded yet, or another server has added one
        return self._unseal(sealed, purpose)

    def check(self) -> None:
        """Check at server start-up that the identity key, which encrypts users' secrets, can be decrypted.

        Do nothing if no identity key is stored. If neither the configured passphrase nor a former one decrypts it:

        * If no secrets are stored, replace the key, which ends all sessions.
        * Otherwise, decrypt it with the spare and encrypt it with the configured passphrase, or raise IdentityKeyUnknown.
        """

        opened: list[tuple[_Entry, bytes | None]] = []

        def usable(stored: list[_Entry]) -> list[_Entry]:
            nonlocal opened
            has_secrets = bool(stored) and self._has_secrets(stored)
            opened = [self._recovered(each) if has_secrets else self._opened(each) for each in stored]
            entries = [entry for entry, _ in opened]
            if not stored or opened[0][1] is not None:
                return entries
            if has_secrets:
                raise self._refusal()
            return [self._new_entry(), *(each._replace(spares=()) for each in entries[:RETIRED_MAX])]

        entries = _ENTRIES.update(self._metadata, usable)
        self._learn(opened)
        if any(each.targets for each in entries):
            self._edit(self._without_targets)

    def is_lost(self) -> bool:
        """Return whether secrets are stored, but no passphrase unlocks the key that encrypts them. Nothing is written."""
        return self._is_lost(_ENTRIES.read(self._metadata))

    def require_decryptable(self) -> None:
        """Raise IdentityKeyUnknown if `check()` would, but never write to the metadata."""
        if self.is_lost():
            raise self._refusal()

    def open_retired(self) -> list[bool]:
        """Decrypt the retired keys, and return for each whether that worked. Nothing is written."""
        opened = [self._recovered(each) for each in _ENTRIES.read(self._metadata)[1:]]
        self._learn(opened)
        return [key is not None for _, key in opened]

    def can_unseal(self, sealed: str, purpose: str) -> bool:
        """Return whether one of the keys that this process has already decrypted opens a secret."""
        try:
            self._unseal(sealed, purpose)
        except WrongKey:
            return False
        return True

    def reset(self) -> None:
        """If the key is lost, retire it and create a new one, in one commit. All earlier keys and secrets are kept."""

        def renewed(stored: list[_Entry]) -> list[_Entry]:
            if not self._is_lost(stored):
                return stored
            lost, *retired = stored
            return [self._new_entry(), lost._replace(targets=properties.TARGETS.read(self._metadata)), *retired]

        _ENTRIES.update(self._metadata, renewed)

    def add_spare(self, spare: bytes) -> None:
        """Let a spare passphrase open every key that this process can. Create the key if the store has none."""
        self._spare = spare
        self.open()
        self._edit(lambda entry: _with_spare(*self._opened(entry), spare))

    def open(self) -> bytes:
        """Return the current identity key, which encrypts users' secrets. Create the key if the store has none.

        Each call reads the encrypted key from the metadata. If this process has not seen that value before, it decrypts
        the key in a thread, which takes about 0.1 s. Raises: IdentityKeyUnknown.
        """
        if self._note is None or properties.IDENTITY_KEY.text(self._metadata) != self._note:
            runtime.offload(self._open)
        key = self._key
        if key is None:
            raise IdentityKeyUnknown
        return key

    def _refusal(self) -> IdentityKeyUnknown:
        sentences = [IdentityKeyUnknown.default]
        if any(self.open_retired()):
            sentences.append(_WAS_RESET)
        elif self._spare_file:
            problem = "does not fit this store" if self._spare else "is missing, unreadable or too short"
            sentences.append(f"The spare key in {self._spare_file} {problem}.")
        return IdentityKeyUnknown(" ".join(sentences))

    def _is_lost(self, stored: list[_Entry]) -> bool:
        return bool(stored) and self._has_secrets(stored) and self._recovered(stored[0])[1] is None

    def _has_secrets(self, stored: list[_Entry]) -> bool:
        metadata = self._metadata
        has_targets = metadata.configured(REMOTE_TARGETS, "", 1) or properties.TARGETS.text(metadata)
        return bool(metadata.identities(Kind.KEY, "", 1) or has_targets or any(each.targets for each in stored))

    def _edit(self, edit: Callable[[_Entry], _Entry]) -> None:
        _ENTRIES.update(self._metadata, lambda stored: [edit(each) for each in stored])

    def _without_targets(self, entry: _Entry) -> _Entry:
        """Put back the notification targets of a lost key that has been found. Newer ones of the same name win."""
        try:
            targets = json.loads(self.unseal(entry.targets, properties.TARGETS.name))
        except WrongKey:
            return entry

        def merged(sealed: str) -> str:
            newer = {}
            with suppress(WrongKey):  # there are none, or another lost key has a copy of them
                newer = json.loads(self.unseal(sealed, properties.TARGETS.name))
            return self.seal(json.dumps(targets | newer), properties.TARGETS.name)

        properties.TARGETS.update(self._metadata, merged)
        return entry._replace(targets="")

    def _unseal(self, sealed: str, purpose: str) -> bytes:
        for key in self._known.values():
            try:
                return unseal(key, sealed, purpose.encode())
            except WrongKey:
                continue
        raise WrongKey

    def _open(self) -> None:
        opened: list[tuple[_Entry, bytes | None]] = []

        def current(text: str | None) -> str | None:
            nonlocal opened
            if text is not None and text == self._note:
                opened = []
                return text
            if stored := _load(text):
                # A worker's passphrase may be outdated, so it must not re-encrypt what only its spare opens.
                opened = [(each, found or _by_spare(each, self._spare)) for each, found in map(self._opened, stored)]
            else:
                key = self._key or secrets.token_bytes(KEY_BYTES)
                opened = [(self._new_entry(key), key)]
            entries = [entry for entry, _ in opened]
            return text if entries == stored else _dump(entries)

        with self._opening:  # so that concurrent first requests derive the key only once
            text = properties.IDENTITY_KEY.encoded(lambda text: text, str).update(self._metadata, current)
            if opened:
                self._learn(opened)
                self._key, self._note = opened[0][1], text

    def _learn(self, opened: list[tuple[_Entry, bytes | None]]) -> None:
        # Build a new dictionary, because `_unseal` may be iterating over the old one in another thread.
        self._known = {_id(each): each for _, each in opened if each is not None} | self._known

    def _recovered(self, entry: _Entry) -> tuple[_Entry, bytes | None]:
        """Like `_opened`, but treat the spare as one more earlier passphrase."""
        entry, key = self._opened(entry)
        if key is None and (key := _by_spare(entry, self._spare)):
            return self._rewrapped(entry, key), key
        return entry, key

    def _opened(self, entry: _Entry) -> tuple[_Entry, bytes | None]:
        """Decrypt a stored identity key, and return (entry to store, decrypted key).

        The decrypted key is None if no passphrase works. The entry is normally returned unchanged. If only an earlier
        passphrase decrypts the key, a new entry is returned, in which the key is encrypted with the current passphrase.
        """
        key = self._known.get(entry.id) or _unwrapped(entry, self._configured)
        if key is not None:
            return entry, key
        if self._former and (key := _unwrapped(entry, self._former)) is not None:
            return self._rewrapped(entry, key), key
        return entry, None

    def _new_entry(self, key: bytes = b"") -> _Entry:
        key = key or secrets.token_bytes(KEY_BYTES)
        return _with_spare(_wrapped(key, self._configured), key, self._spare)

    def _rewrapped(self, entry: _Entry, key: bytes) -> _Entry:
        """Encrypt a key with the configured passphrase. A server that uses no spare revokes all spares in doing so."""
        return _wrapped(key, self._configured)._replace(
            spares=entry.spares if self._spare else (), targets=entry.targets
        )


def _load(note: str | None) -> list[_Entry]:
    """Parse the stored JSON that holds the encrypted keys. Return the current key, then earlier keys, newest first."""
    if note is None:
        return []
    try:
        found = json.loads(note)
        return [
            _Entry(
                salt=each["salt"], rounds=each["rounds"], sealed=each["sealed"], id=each.get("id", ""),
                spares=tuple(each.get("spares", ())), targets=each.get("targets", ""),
            )
            for each in (found, *found.get("retired", ()))
        ]  # fmt: skip
    except ValueError, KeyError, TypeError, AttributeError:
        raise InternalError(f"The system property {properties.IDENTITY_KEY.name} in the metadata is damaged.") from None


def _dump(entries: list[_Entry]) -> str:
    return json.dumps({**entries[0]._asdict(), "retired": [each._asdict() for each in entries[1:]]})


_ENTRIES: Final = properties.IDENTITY_KEY.encoded(_load, _dump)


def _wrapped(key: bytes, text: str) -> _Entry:
    salt = secrets.token_hex(16)
    return _Entry(salt, ROUNDS, seal(_derived(text, salt, ROUNDS), key, _PURPOSE), _id(key))


def _unwrapped(entry: _Entry, text: str) -> bytes | None:
    try:
        return unseal(_derived(text, entry.salt, entry.rounds), entry.sealed, _PURPOSE)
    except WrongKey:
        return None


def _with_spare(entry: _Entry, key: bytes | None, spare: bytes) -> _Entry:
    if key is None or not spare or _by_spare(entry, spare):
        return entry
    return entry._replace(spares=(seal(sha256(spare).digest(), key, _PURPOSE), *entry.spares)[:SPARES_MAX])


def _by_spare(entry: _Entry, spare: bytes) -> bytes | None:
    for sealed in entry.spares if spare else ():
        with suppress(WrongKey):
            return unseal(sha256(spare).digest(), sealed, _PURPOSE)
    return None


def _id(key: bytes) -> str:
    return sha256(_PURPOSE + key).hexdigest()[:32]


def _derived(text: str, salt: str, rounds: int) -> bytes:
    return pbkdf2_hmac("sha256", text.encode(), bytes.fromhex(salt), rounds, KEY_BYTES)
