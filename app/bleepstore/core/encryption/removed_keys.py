"""Detects that a master key or a key management service has left the configuration while objects still need it.

The check values (key_checks.py) name every master key that the store has had. When one is gone, all rows are searched.
The system property "removed_master_keys" keeps the result, so that later starts do not repeat the search:

    {"services": ["kms:vault"],                  the services that have ever been configured
     "unused": {NAME: [FIRST_MS, [SERVER, …]]},  when and by whom no object was found for a removed key
     "holders": {SERVER: [NAME, …]},             the keys that each server has had since its last search for them
     "needed_at": SEQUENCE}                      the version at which the last search failed

Source: specs/encryption.md.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from bleepstore.core import iterate
from bleepstore.core.encryption import key_checks
from bleepstore.domain.encryption import SSE_C, Encryption
from bleepstore.domain.errors import NoSuchBucket, S3Error
from bleepstore.domain.types import Upload, Version
from bleepstore.keys.base import VAULT_PREFIX, Wrapped
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.observe.terminal import notify

if TYPE_CHECKING:
    from bleepstore.keys.ring import KeyRing

# Servers that share a store lose a key one by one, and the others may still encrypt with it. Each server that has had
# the key therefore makes its own search. Their names may change, so for this long after the first search, all others do.
ROLLOUT_MS: Final = 86_400_000
SERVERS_MAX: Final = 100
RING_WRAPPED_CHARS: Final = 80  # see keys/ring.py
SERVICE: Final = "kms:"  # the prefix of a service's name. No master key's name has a colon
_RECORD: Final = properties.REMOVED_KEYS.as_json()


class MasterKeyNeeded(S3Error):
    """A master key is neither configured nor declared lost, and objects need it or may need it."""

    code, status = "InternalError", 500


class Configured(NamedTuple):
    ring: KeyRing | None
    services: Collection[str] = ()  # such as "kms:vault"
    lost: Collection[str] = ()
    server: str = ""  # tells apart the servers that share the store

    def lacks(self, encryption: Encryption | None) -> str | None:
        """Return the name of the key or service that is missing for an object, unless it is declared lost."""
        if encryption is None or encryption.kind == SSE_C:
            return None
        wrapped = Wrapped(encryption.wrapped_key, encryption.key_id)
        is_vault = wrapped.text.startswith(VAULT_PREFIX)
        if is_vault or len(wrapped.text) != RING_WRAPPED_CHARS:  # AWS KMS defines no format
            name = SERVICE + ("vault" if is_vault else "aws")
            is_there = name in self.services
        else:
            name, is_there = wrapped.key_id, self.opens(wrapped, encryption.context)
        return None if is_there or name in self.lost else name

    def opens(self, wrapped: Wrapped, context: str = "") -> bool:
        return self.ring is not None and self.ring.opened(wrapped, context) is not None


def check(
    metadata: MetadataStore, keys: Configured, now_ms: int, *, is_reload: bool = False, records: bool = True
) -> None:
    """Raise MasterKeyNeeded if a version or an upload needs a removed key. Without such a key, no rows are read.

    A reload must be quick, so it fails instead of searching a large store. It does not record that a key is unused,
    because the old workers still have that key.
    """
    record = _RECORD.read(metadata)
    removed = {name for name, text in key_checks.read(metadata).items() if not keys.opens(Wrapped(text, name))}
    removed = (removed | set(record.get("services", ()))) - {*keys.services, *keys.lost}
    if records and (record or keys.services):
        record = _RECORD.update(metadata, lambda old: _brought_up_to_date(old, keys, removed))
    if records and keys.server:
        with suppress(S3Error):
            record = _RECORD.update(metadata, lambda old: _with_holder(old, keys))
    names = sorted(name for name in removed if not _is_settled(record, name, keys.server, now_ms))
    if not names:
        return
    found = _search(metadata, keys, names, record.get("needed_at"), is_reload=is_reload)
    if records and not is_reload:
        with suppress(S3Error):  # a full disk must not stop the start; the next one searches again
            _RECORD.update(metadata, lambda old: _with_result(old, names, found, keys.server, now_ms))
    if found is not None:
        raise MasterKeyNeeded(_refusal(found, keys.lacks(found.encryption) or ""))


def _brought_up_to_date(record: dict[str, Any], keys: Configured, removed: set[str]) -> dict[str, Any]:
    """Add the configured services, and forget the result for each key that has come back and may be used again."""
    return record | {
        "services": sorted({*record.get("services", ()), *keys.services}),
        "unused": {name: result for name, result in record.get("unused", {}).items() if name in removed},
    }


def _with_holder(record: dict[str, Any], keys: Configured) -> dict[str, Any]:
    holders = record.get("holders", {})
    names = sorted({*holders.get(keys.server, ()), *(keys.ring.names if keys.ring else ()), *keys.services})
    return record | {"holders": dict(list((holders | {keys.server: names}).items())[-SERVERS_MAX:])}


def _is_settled(record: dict[str, Any], name: str, server: str, now_ms: int) -> bool:
    first_ms, servers = record.get("unused", {}).get(name, (now_ms, ()))
    holders = [each for each, names in record.get("holders", {}).items() if name in names]
    return server not in holders and ((server in servers and not holders) or now_ms - first_ms > ROLLOUT_MS)


def _search(
    metadata: MetadataStore, keys: Configured, names: list[str], needed_at: int | None, *, is_reload: bool
) -> Version | Upload | None:
    """Return a row that needs a missing key, or None. Raises: MasterKeyNeeded if a reload has too many to read."""
    for count, row in enumerate(_rows(metadata, needed_at)):
        if keys.lacks(row.encryption):
            return row
        if count == key_checks.SAMPLE_ROWS:
            subject = f"the removed master key {', '.join(names)}"
            if is_reload:
                raise MasterKeyNeeded(f"objects may need {subject}. Restart the server, which searches for them.")
            notify(f"searching for objects that need {subject}; to start without this wait, put it back")
    return None


def _rows(metadata: MetadataStore, needed_at: int | None) -> Iterator[Version | Upload]:
    """Yield all uploads before all versions, so that an upload that is completed meanwhile is seen."""
    if needed_at:
        yield from metadata.scan_versions(needed_at - 1, 1)
    for bucket in iterate.bucket_names(metadata):
        with suppress(NoSuchBucket):  # another server has deleted it
            yield from iterate.uploads_of(metadata, bucket)
    yield from key_checks.all_versions(metadata)


def _with_result(
    record: dict[str, Any], names: list[str], found: Version | Upload | None, server: str, now_ms: int
) -> dict[str, Any]:
    if found is not None:  # whatever other servers have found is out of date
        unused = {name: result for name, result in record.get("unused", {}).items() if name not in names}
        return record | {"unused": unused, "needed_at": found.sequence if isinstance(found, Version) else None}
    unused = dict(record.get("unused", {}))
    for name in names:
        first_ms, servers = unused.get(name, (now_ms, []))
        unused[name] = [first_ms, list(dict.fromkeys([*servers, server]))[-SERVERS_MAX:]]
    if held := record.get("holders", {}).get(server):
        record = record | {"holders": record["holders"] | {server: [each for each in held if each not in names]}}
    # With "services", the record is already up to date at the next start, which then writes nothing.
    return {"services": []} | record | {"unused": unused, "needed_at": None}


def _refusal(row: Version | Upload, name: str) -> str:
    which = f"version {row.version_id}" if isinstance(row, Version) else f"upload {row.upload_id}"
    if name.startswith(SERVICE):
        subject, cure = "key management service", f"Set encryption.former_kms to {name.removeprefix(SERVICE)}"
    else:
        subject, cure = "master key", "Put the key back in encryption.keys"
    return (
        f"the {subject} {name} is not configured, but objects still need it, such as {row.key!r} ({which}) in the "
        f"bucket {row.bucket}. {cure}. If it is lost, add {name} to encryption.lost_keys; its objects stay unreadable."
    )
