"""Check values of the master keys, which keep a second key from being used under the name of another one.

The metadata keep them as the note "master_keys": {NAME: CHECK}. A check value is a random data key, wrapped like that of
an object. So it tells no more about the master key than any encrypted object does.

The objects have the last word, because a store may have been written without check values: a key that opens an object
under its name is always accepted. Source: specs/encryption.md.
"""

from __future__ import annotations

import json
import secrets
import sys
from collections.abc import Collection, Iterator, Mapping
from typing import TYPE_CHECKING, Final

from bleepstore.domain.encryption import KEY_BYTES, SSE_C, Encryption
from bleepstore.domain.errors import InternalError, S3Error
from bleepstore.keys.base import Wrapped
from bleepstore.metadata.base import MetadataStore, attempts_at

if TYPE_CHECKING:
    from bleepstore.keys.ring import KeyRing

NOTE: Final = "master_keys"
NAMES_MAX: Final = 1_000  # those recorded last are kept
SAMPLE_ROWS: Final = 20_000  # are read before a new name is recorded
PAGE: Final = 1_000
_ANY_TIME_MS: Final = 1 << 53


class WrongMasterKey(S3Error):
    """A key of the configuration has the name of another key, which the store has used."""

    code, status = "InternalError", 500

    def __init__(self, names: Collection[str]) -> None:
        super().__init__(
            f"encryption.keys: the key named {', '.join(sorted(names))} is not the one that this store has used under that "
            "name. Put the original key back. To use this key as well, or if the original is lost, give this one a name "
            "that the store has never used: it still opens whatever it has encrypted."
        )


def check(metadata: MetadataStore, ring: KeyRing, *, may_read_all: bool = True, records: bool = True) -> None:
    """Compare the keys with their check values, and with `records` store those of new names.

    A key that contradicts its check value or an object is refused only after all versions were searched for one that it
    opens; without `may_read_all`, after SAMPLE_ROWS. Raises: WrongMasterKey, and what the engine raises.
    """
    for _ in attempts_at("the check values of the master keys") if metadata.keeps_notes else ():
        text = metadata.note(NOTE)
        checks = _load(text)
        unproven = [
            name for name in ring.names if name not in checks or not ring.is_by(Wrapped(checks[name], name), "")
        ]
        if not unproven:
            return
        _ask_objects(metadata, ring, set(unproven), set(unproven) & checks.keys(), may_read_all=may_read_all)
        new = {name: ring.wrap(secrets.token_bytes(KEY_BYTES), name, "").text for name in unproven}
        if not records or metadata.put_note(NOTE, _dump(checks, new), text):
            return


def take_over(metadata: MetadataStore, exported: str) -> None:
    """Add the check values of another store, whose objects are imported. They replace those of the same names."""
    for _ in attempts_at("the check values of the master keys") if metadata.keeps_notes else ():
        text = metadata.note(NOTE)
        if metadata.put_note(NOTE, _dump(_load(text), _load(exported)), text):
            return


def _ask_objects(
    metadata: MetadataStore,
    ring: KeyRing,
    names: set[str],
    contradicted: set[str],
    *,
    may_read_all: bool,
) -> None:
    """Check the keys of `names` against stored objects. The check values of `contradicted` are those of other keys.

    Raises: WrongMasterKey if a key is contradicted, by its check value or by an object, and opens no object.
    """
    proven: set[str] = set()
    lacking: set[str] = set()
    for count, described in enumerate(_encryptions(metadata)):
        if count >= SAMPLE_ROWS and (contradicted <= proven or not may_read_all):
            break
        if count == SAMPLE_ROWS:
            _say(f"the master key {', '.join(sorted(contradicted - proven))} seems wrong; searching for its objects")
        if described is None or described.kind == SSE_C or described.key_id not in names:
            continue
        wrapped = Wrapped(described.wrapped_key, described.key_id)
        if ring.is_by(wrapped, described.context):
            proven.add(wrapped.key_id)
        elif ring.recognises(wrapped):  # otherwise a service has a key of the same name
            contradicted.add(wrapped.key_id)
            if wrapped.key_id not in lacking and ring.opened(wrapped, described.context) is None:
                lacking.add(wrapped.key_id)
    if contradicted - proven:
        raise WrongMasterKey(contradicted - proven)
    for name in sorted(lacking):
        _say(
            f"two master keys were used under the name {name}, and the objects of the other one cannot be read. Add that "
            "key to encryption.keys under a new name."
        )


def _encryptions(metadata: MetadataStore) -> Iterator[Encryption | None]:
    """Yield how the oldest open uploads and all versions are encrypted."""
    yield from (upload.encryption for upload in metadata.stale_uploads(_ANY_TIME_MS, PAGE))
    after = 0
    while versions := metadata.scan_versions(after, PAGE):
        yield from (version.encryption for version in versions)
        after = versions[-1].sequence


def _say(text: str) -> None:
    """Write a warning as recovery does: it runs before logging is configured."""
    sys.stderr.write(f"bleepstore: {text}\n")


def _load(text: str | None) -> dict[str, str]:
    try:
        return dict(json.loads(text or "{}"))
    except (ValueError, TypeError):
        raise InternalError(f"The note {NOTE} in the metadata is damaged.") from None


def _dump(old: Mapping[str, str], new: Mapping[str, str]) -> str:
    return json.dumps(dict(list({**old, **new}.items())[-NAMES_MAX:]), separators=(",", ":"))


__all__ = ["NOTE", "WrongMasterKey", "check", "take_over"]
