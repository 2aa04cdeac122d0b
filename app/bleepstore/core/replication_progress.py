"""A destination's counters, its latest scan and what is known about its bucket, stored as JSON in system properties."""

from __future__ import annotations

import enum
import json
import secrets
from collections.abc import Callable
from typing import Any, Final, NamedTuple, TypeVar

from bleepstore.core.store import Store
from bleepstore.domain.config.replication import rules_of
from bleepstore.domain.replication_state import State
from bleepstore.domain.serialize import from_plain, to_plain
from bleepstore.domain.types import Bucket, Version
from bleepstore.metadata.base import MetadataStore, attempts_at

RESTORED_NOTE: Final = "restored"  # when the store was last restored, rebuilt or imported, in milliseconds

T = TypeVar("T")


class Counts(NamedTuple):
    replicated: int = 0
    replicated_bytes: int = 0
    failed: int = 0
    failed_bytes: int = 0

    def plus(self, other: Counts) -> Counts:
        return Counts(*(own + more for own, more in zip(self, other, strict=True)))

    def since(self, earlier: Counts) -> Counts:
        return Counts(*(own - before for own, before in zip(self, earlier, strict=True)))


class Depth(enum.IntEnum):
    """How much a scan does. Each depth includes the ones before it."""

    WAITING = 1  # send the PENDING and FAILED versions, and the existing ones if the rule says so
    COMPARE = 2  # compare the COMPLETED versions with the destination
    RESYNC = 3  # count replicas as existing versions, so that a site can be refilled from its replica


class Scan(NamedTuple):
    """A pass over all of a bucket's keys."""

    id: str
    started_ms: int
    depth: Depth
    after: str = ""  # the last key that is done
    checked: int = 0  # versions and delete markers
    counts: Counts = Counts()
    ended_ms: int | None = None


class Progress(NamedTuple):
    rules: str = ""  # a digest of the rules for which a scan was last started
    counts: Counts = Counts()
    last_failure: str = ""  # the last version that failed, and why
    scan: Scan | None = None

    @property
    def unfinished_scan(self) -> Scan | None:
        return self.scan if self.scan is not None and self.scan.ended_ms is None else None


class Witness(NamedTuple):
    """A replicated version. If its replica disappears, others have probably been lost too."""

    key: str
    version_id: str
    may_expire: bool = True


class Watch(NamedTuple):
    """The state of watcher.py. It is not a part of `Progress`, because earlier releases refuse unknown fields there."""

    address: str = ""
    created: str = ""  # see `Destination.created`
    restored_ms: int = 0  # the last restore for which a comparison was started
    resynced_ms: int = 0
    witness: Witness | None = None
    refilled_ms: int = 0  # when a lost witness last started a comparison
    has_failures: bool = False  # since the last retry began
    retry: Scan | None = None
    failed_retries: int = 0  # in a row


def read(metadata: MetadataStore, bucket: Bucket, destination_id: str) -> Progress:
    return _load(Progress, metadata.note(_name(bucket, destination_id)))


def edit(
    metadata: MetadataStore, bucket: Bucket, destination_id: str, change: Callable[[Progress], Progress]
) -> Progress:
    """Store and return the result of `change`, which is called again if another process has changed the record."""
    return _edit(metadata, _name(bucket, destination_id), Progress, change)


def read_watch(metadata: MetadataStore, bucket: Bucket, destination_id: str) -> Watch:
    return _load(Watch, metadata.note(f"{_name(bucket, destination_id)}:watch"))


def set_watch(metadata: MetadataStore, bucket: Bucket, destination_id: str, **fields: Any) -> Watch:
    return _edit(metadata, f"{_name(bucket, destination_id)}:watch", Watch, lambda old: old._replace(**fields))


def restored_ms(metadata: MetadataStore, bucket: Bucket) -> int:
    """Return when a bucket was last restored, or 0 if it never was."""
    moment_ms = int(metadata.note(RESTORED_NOTE) or 0)
    return moment_ms if moment_ms >= bucket.created_ms else 0


def start_scan(store: Store, bucket: Bucket, destination_id: str, depth: Depth, rules: str | None = None) -> Scan:
    """Have the destination's consumer scan the bucket from its beginning. An unfinished scan passes on its depth."""

    def restarted(old: Progress) -> Progress:
        deepest = max(depth, old.unfinished_scan.depth) if old.unfinished_scan else depth
        return old._replace(rules=rules or old.rules, scan=Scan(secrets.token_hex(8), store.now_ms(), deepest))

    scan = edit(store.metadata, bucket, destination_id, restarted).scan
    assert scan is not None
    return scan


def is_in_doubt(metadata: MetadataStore, bucket: Bucket, version: Version) -> bool:
    """Return whether a comparison has yet to reach a version, whose status COMPLETED may therefore be out of date."""
    destinations = rules_of(bucket).enabled.keys() & State.of(version).copies.keys()
    scans = (read(metadata, bucket, each).unfinished_scan for each in destinations)
    return any(scan and scan.depth >= Depth.COMPARE and version.key > scan.after for scan in scans)


def _name(bucket: Bucket, destination_id: str) -> str:
    return f"replication:{bucket.id}:{destination_id}"


def _edit(metadata: MetadataStore, name: str, kind: type[T], change: Callable[[T], T]) -> T:
    for _ in attempts_at("the progress of replication"):
        text = metadata.note(name)
        old = _load(kind, text)
        new = change(old)
        if new == old or metadata.put_note(name, json.dumps(to_plain(new), separators=(",", ":")), text):
            break
    return new


def _load(kind: type[T], text: str | None) -> T:
    found: T = from_plain(kind, json.loads(text or "{}"))
    return found
