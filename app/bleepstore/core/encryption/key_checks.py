"""Detects that a configured master key differs from the key that the store has used under the same name.

The metadata keeps a *check value* for each key name, in the system property "master_keys", as {NAME: CHECK}. A check
value is a random data key, wrapped with the master key like an object's data key. It therefore reveals no more about
the master key than any encrypted object does.

A master key that cannot decrypt its check value is still accepted if it decrypts an object that was encrypted under the
key's name. Objects can be older than the check value, so they are better evidence of which key is the original.

Source: specs/encryption.md.
"""

from __future__ import annotations

import json
import secrets
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from typing import TYPE_CHECKING, Final

from bleepstore.domain.encryption import KEY_BYTES, SSE_C, Encryption
from bleepstore.domain.errors import InternalError, S3Error
from bleepstore.keys.base import Wrapped
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.observe.terminal import notify

if TYPE_CHECKING:
    from bleepstore.domain.types import Version
    from bleepstore.keys.ring import KeyRing

NAMES_MAX: Final = 1_000  # the most recently recorded names are kept
SAMPLE_ROWS: Final = 20_000  # rows that are checked before a new name is recorded
PAGE: Final = 1_000
_ANY_TIME_MS: Final = 1 << 53


class WrongMasterKey(S3Error):
    """A configured master key differs from the key that the store has used under the same name."""

    code, status = "InternalError", 500

    def __init__(self, names: Collection[str]) -> None:
        super().__init__(
            f"encryption.keys: the key named {', '.join(sorted(names))} is not the one that this store has used under "
            "that name. Restore the original key. To use the new key as well, or if the original is lost, give the new "
            "key a name that the store has never used. A renamed key still decrypts the objects that it encrypted."
        )


def check(metadata: MetadataStore, ring: KeyRing, *, may_read_all: bool = True, records: bool = True) -> None:
    """Raise WrongMasterKey if a key in `ring` differs from the master key that the store has used under that name.

    A key is accepted if it decrypts its stored *check value* (a random data key, wrapped with the original master key)
    or at least one object that was encrypted under its name. A new key, for which neither a check value nor an object
    is found, is also accepted.

    The search for objects normally stops after SAMPLE_ROWS rows. If a key still appears to be wrong and `may_read_all`
    is true, the search continues until that key is accepted or all rows have been read.

    If the flag `records` is set, a check value is stored for each accepted key that has no matching one yet. Errors
    from the metadata engine propagate.
    """

    def completed(checks: dict[str, str]) -> dict[str, str]:
        unproven = [
            name
            for name in ring.names
            if name not in checks or not ring.is_wrapped_by_named_key(Wrapped(checks[name], name), "")
        ]
        if not unproven:
            return checks
        # An unproven key that has a check value has failed to decrypt it, so that key already appears to be wrong.
        _check_against_objects(metadata, ring, set(unproven), set(unproven) & checks.keys(), may_read_all=may_read_all)
        new = {name: ring.wrap(secrets.token_bytes(KEY_BYTES), name, "").text for name in unproven}
        return checks | new if records else checks

    _update(metadata, completed)


def count_missing(metadata: MetadataStore, ring: KeyRing) -> Counter[str]:
    """Return the number of versions and uploads that `ring` cannot decrypt, by the name of the key that it lacks.

    This reads all rows, but only if the store has used a name that is not in `ring`.
    """
    missing = Counter[str]()
    used = read(metadata)
    if names := used.keys() - set(ring.names):
        for encryption in _encryptions(metadata):
            if encryption is not None and encryption.kind != SSE_C and encryption.key_id in names:
                wrapped = Wrapped(encryption.wrapped_key, encryption.key_id)
                if ring.recognises(wrapped) and ring.opened(wrapped, encryption.context) is None:
                    missing[wrapped.key_id] += 1
    return missing


def import_check_values(metadata: MetadataStore, exported: str) -> None:
    """Import the check values that another store has exported. They are used to detect a wrong master key.

    Call this when importing the exported objects. An imported value replaces an existing value for the same key name.
    """
    _update(metadata, lambda checks: checks | _load(exported))
    properties.REMOVED_KEYS.as_json().update(metadata, lambda old: old and old | {"unused": {}})


def read(metadata: MetadataStore) -> dict[str, str]:
    """Return the check values by the names of their keys."""
    return _load(properties.KEY_CHECKS.text(metadata))


def _update(metadata: MetadataStore, edit: Callable[[dict[str, str]], dict[str, str]]) -> None:
    properties.KEY_CHECKS.encoded(_load).update(metadata, lambda old: dict(list(edit(old).items())[-NAMES_MAX:]))


def _check_against_objects(
    metadata: MetadataStore,
    ring: KeyRing,
    names: set[str],
    contradicted: set[str],
    *,
    may_read_all: bool,
) -> None:
    """Test each master key in `names` against the stored objects that were encrypted under its name.

    A master key passes as soon as it decrypts one object. If it decrypts none and its name is in `contradicted`, raise
    WrongMasterKey.

    On entry, `contradicted` names the master keys that failed to decrypt their check values. This function adds those
    that fail to decrypt an object.
    """
    proven: set[str] = set()
    lacking: set[str] = set()
    for count, encryption in enumerate(_encryptions(metadata)):
        if count >= SAMPLE_ROWS and (contradicted <= proven or not may_read_all):
            break
        if count == SAMPLE_ROWS:
            notify(f"the master key {', '.join(sorted(contradicted - proven))} seems wrong; searching for its objects")
        if encryption is None or encryption.kind == SSE_C or encryption.key_id not in names:
            continue
        wrapped = Wrapped(encryption.wrapped_key, encryption.key_id)
        if ring.is_wrapped_by_named_key(wrapped, encryption.context):
            proven.add(wrapped.key_id)
        elif ring.recognises(wrapped):  # otherwise it was wrapped by a KMS key with the same name
            contradicted.add(wrapped.key_id)
            if wrapped.key_id not in lacking and ring.opened(wrapped, encryption.context) is None:
                lacking.add(wrapped.key_id)
    if contradicted - proven:
        raise WrongMasterKey(contradicted - proven)
    for name in sorted(lacking):
        notify(
            f"two master keys were used under the name {name}. One of them is not configured, so its objects cannot be "
            "read. Add that key to encryption.keys under a new name."
        )


def _encryptions(metadata: MetadataStore) -> Iterator[Encryption | None]:
    """Yield the encryption details of stored objects, or None for each unencrypted object.

    Unfinished multipart uploads come first (the oldest ones, up to a limit of `PAGE`). All object versions follow.
    """
    yield from (upload.encryption for upload in metadata.stale_uploads(_ANY_TIME_MS, PAGE))
    yield from (version.encryption for version in all_versions(metadata))


def all_versions(metadata: MetadataStore) -> Iterator[Version]:
    after = 0
    while versions := metadata.scan_versions(after, PAGE):
        yield from versions
        after = versions[-1].sequence


def _load(text: str | None) -> dict[str, str]:
    try:
        return dict(json.loads(text or "{}"))
    except ValueError, TypeError:
        raise InternalError(f"The system property {properties.KEY_CHECKS.name} in the metadata is damaged.") from None
