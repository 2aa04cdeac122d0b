"""Describes an attached bucket for the admin API, the console and the metrics."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from bleepstore.core import lookup
from bleepstore.core.buckets.crud import is_public
from bleepstore.core.buckets.origin_rules import attached_buckets
from bleepstore.core.hooks import NodeUpgrades
from bleepstore.core.mode import RESTORED
from bleepstore.core.store import Store
from bleepstore.domain.config.names import READ_ONLY
from bleepstore.domain.config.origins import Attachment, Copy, State, findings_of, writes_of
from bleepstore.domain.errors import InvalidBucketState, NoSuchBucket
from bleepstore.domain.types import Bucket
from bleepstore.metadata.base import attempts_at
from bleepstore.origins import marks, status
from bleepstore.origins.access import origins_of
from bleepstore.origins.commands import require_attachment
from bleepstore.origins.status import Action, Problem, ScanResult, Status


class Report(NamedTuple):
    """An attached bucket's state. BucketOrigin in schemas/admin-api.openapi.yaml explains the fields."""

    bucket: str
    origin: str
    location: str
    state: State
    copy: Copy
    scan_every_s: int | None
    suspended: bool
    pending: Action | None
    refusal: str | None
    activity: str | None
    done: int
    total: int
    last_scan_ms: int | None
    objects: int | None
    added: int
    changed: int
    removed: int
    skipped: int
    skipped_examples: tuple[Problem, ...]
    uncopied: int | None
    uncopied_bytes: int | None
    unreadable: tuple[Problem, ...]
    scan_error: str | None
    copy_error: str | None
    writable: bool
    write_error: str | None
    kept: tuple[str, ...]
    warnings: tuple[str, ...]

    @property
    def is_failing(self) -> bool:
        return bool(self.scan_error or self.copy_error or self.write_error or self.unreadable)


def of_store(store: Store, after: str = "") -> Iterator[Report]:
    """Describe the buckets that are not detached, ordered by name."""
    for bucket, _ in attached_buckets(store, after):
        with suppress(NoSuchBucket, InvalidBucketState):  # it has just been discarded
            yield of_bucket(store, bucket)


def of_bucket(store: Store, bucket: Bucket) -> Report:
    """Describe one bucket. Raises: NoSuchBucket; InvalidBucketState if it has no origin."""
    # Read the bucket and its status consistently, or a finished take-over could seem to have had no effect.
    for _ in attempts_at("the bucket's origin"):
        attachment = require_attachment(bucket)
        found = status.read(store, bucket)
        before = bucket
        bucket = store.metadata.bucket(bucket.name)
        if (bucket.id, bucket.generation) == (before.id, before.generation):
            break
    state = attachment.state
    if state is State.DETACHED:
        found = Status(scan=found.scan, uncopied=0)  # no problem matters any more
    elif state is State.TAKEN_OVER and READ_ONLY in bucket.documents:
        state = State.FOLLOWING
    scan = found.scan or ScanResult()
    settings = origins_of(store).settings_of(attachment.origin)
    is_writable = bool(attachment.is_scanned and settings and settings.writable)
    return Report(
        bucket=bucket.name,
        origin=attachment.origin,
        location=attachment.location,
        state=state,
        copy=attachment.copy,
        scan_every_s=attachment.scan_every_s,
        suspended=found.is_suspended(attachment),
        pending=found.request.action if found.request else None,
        refusal=found.refusal or None,
        activity=found.activity or None,
        done=found.done if found.activity else 0,
        total=found.total if found.activity else 0,
        last_scan_ms=scan.finished_ms or None,
        objects=scan.objects if found.scan else None,
        added=scan.added,
        changed=scan.changed,
        removed=scan.removed,
        skipped=scan.skipped,
        skipped_examples=scan.skipped_examples,
        uncopied=found.uncopied,
        uncopied_bytes=None if found.uncopied is None else found.uncopied_bytes,
        unreadable=found.unreadable,
        scan_error=_scan_error(store, bucket.name, attachment, found),
        copy_error=found.copy_error or None,
        writable=is_writable,
        write_error=(_write_error(store, bucket) or None) if is_writable else None,
        kept=writes_of(bucket).kept,
        warnings=(*_warnings(store, bucket, state), *(_warnings_about_writes(bucket) if is_writable else ())),
    )


def exposure(store: Store, bucket: Bucket) -> str:
    """Return a warning if a public bucket serves dot files, and otherwise ""."""
    key = findings_of(bucket).dot_file
    if not (key and is_public(bucket) and lookup.version(store, bucket.name, key, None).version):
        return ""
    return (
        f"The bucket is public, and has hidden files such as {key!r}. To keep them private, start the server with "
        "--origin-exclude '.*', or set the origin's `exclude`."
    )


def _warnings(store: Store, bucket: Bucket, state: State) -> Iterator[str]:
    if state is not State.DETACHED:
        warning = exposure(store, bucket)
        if warning:
            yield warning
    if state in (State.TAKEN_OVER, State.DETACHED):
        patterns = findings_of(bucket).patterns
        if patterns:
            yield f"Only the origin has the names that were excluded: {', '.join(patterns)}"


def _warnings_about_writes(bucket: Bucket) -> Iterator[str]:
    known = writes_of(bucket)
    if known.is_marked and not known.obstacle and (kinds := marks.unenforced(known.conditions)):
        yield (
            f"The origin ignores the condition of {kinds}. Clients' conditions get NotImplemented there, and a change "
            "that another program makes at the same moment can be lost."
        )
    if known.kept:
        yield (
            f"Writes have displaced files that other programs had just changed, such as {known.kept[0]!r}. Move them "
            "back, or delete them."
        )


def _write_error(store: Store, bucket: Bucket) -> str:
    if not store.features[NodeUpgrades].know_writable_origins():
        return marks.OLD_NODES
    known = writes_of(bucket)
    awaits_scan = not known.is_marked and require_attachment(bucket).state is State.FOLLOWING
    return store.mode.why(RESTORED) or known.obstacle or ("Writes begin after the next scan." if awaits_scan else "")


def _scan_error(store: Store, name: str, attachment: Attachment, found: Status) -> str | None:
    if attachment.state is not State.DETACHED and origins_of(store).settings_of(attachment.origin) is None:
        return f"The origin {attachment.origin} is not configured on this server. Add it to storage.origins."
    if found.is_suspended(attachment):
        return (
            "Scans and copying are suspended, because the metadata was restored or imported. Rescue the copies that "
            f"you need, and then run `bleepstore admin origin scan {name}`."
        )
    return found.scan_error or None
