"""Marks a writable origin, and recognises it by that mark. Without its mark, it is away, and never empty (I12)."""

from __future__ import annotations

import secrets
from typing import Final

from bleepstore.core.durable_jobs.rounds import Refused
from bleepstore.core.hooks import NodeUpgrades
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.config.origins import Conditions, writes_of
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.types import Bucket
from bleepstore.origins.probes import Probes
from bleepstore.origins.rounds import OriginRound
from bleepstore.origins.sources.base import OriginUnavailable, Source
from bleepstore.origins.sources.writing import OWN_FOLDER, Unwritable, Writer
from bleepstore.origins.status import EXAMPLES_MAX, Request, reason_of

CHANGES_ORIGIN: Final = Effect.CHANGE | Effect.SEND  # I13
OLD_NODES: Final = "Some nodes of the cluster run an earlier release. Writes begin when all have been upgraded."


def new_mark() -> str:
    return secrets.token_hex(8)


def is_guarded(bucket: Bucket, source: Source) -> bool:
    """Return whether this server may write to the bucket's origin, so that indexing needs the key's lock."""
    return source.settings.writable and writes_of(bucket).is_marked


def require_in_place(bucket: Bucket, source: Source) -> bool:
    """Raise OriginUnavailable if a marked origin is away. Return whether its mark shows that it is not."""
    if not is_guarded(bucket, source):
        return False
    known = writes_of(bucket)
    writer = source.writer(known.mark)
    if reason := _why_away(bucket, writer) or _why_incomplete(bucket, writer):
        raise OriginUnavailable(reason, "away")
    return True


def before_scan(round_: OriginRound, source: Source, request: Request) -> bool:
    """Do what `require_in_place` does, unless the operator accepts what is there. Raises: Refused."""
    bucket = round_.confirm()
    if not is_guarded(bucket, source):
        return False
    writer = source.writer(writes_of(bucket).mark)
    why_away = _why_away(bucket, writer)
    reason = "" if request.accepts_location else why_away
    if reason := reason or ("" if request.accepts_deletions else _why_incomplete(bucket, writer)):
        round_.note_writes(obstacle=reason)
        raise Refused(reason)
    if request.accepts_deletions:
        round_.note_writes(mounts=())
    return not why_away


def after_scan(round_: OriginRound, source: Source, probes: Probes, *, is_in_place: bool, is_shared: bool) -> None:
    """Make the origin ready for writes after a scan without doubt, or record why it is not."""
    store = round_.store
    if store.mode.refusal(CHANGES_ORIGIN) or not store.features[NodeUpgrades].know_writable_origins():
        return
    known = writes_of(round_.confirm())
    mark = known.mark or new_mark()
    round_.note_writes(mark=mark)
    writer = source.writer(mark)
    try:
        conditions = known.conditions
        if not is_in_place:
            writer.create_mark()
            round_.note_writes(is_marked=True, obstacle=known.obstacle or "The origin has not been probed yet.")
        if not is_in_place or known.obstacle or round_.status.request:
            with probes.attempt(store, round_.bucket, mark, is_requested=bool(round_.status.request)):
                conditions = writer.probe()
                require_enough(conditions, is_shared=is_shared)
        mounts = tuple(dict.fromkeys((*known.mounts, *writer.mounts())))
        round_.note_writes(conditions=conditions, obstacle="", mounts=mounts, kept=tuple(writer.tidy()[:EXAMPLES_MAX]))
    except (OriginUnavailable, AccessDenied, Unwritable) as error:
        round_.note_writes(obstacle=f"The origin cannot be written: {reason_of(error)}")


def require_enough(conditions: Conditions, *, is_shared: bool) -> None:
    """Raise OriginUnavailable if a condition is missing although the metadata `is_shared` among machines."""
    if is_shared and not all(conditions):
        raise OriginUnavailable(
            f"a cluster, or a server on a metadata database that others can share, needs every condition, but the origin "
            f"ignores that of {unenforced(conditions)}",
            "not writable by this store. `bleepstore admin origin status` says why",
        )


def unenforced(conditions: Conditions) -> str:
    return " and ".join(f"a {kind}" for kind, holds in conditions._asdict().items() if not holds)


def require_upgraded(store: Store) -> None:
    if not store.features[NodeUpgrades].know_writable_origins():
        raise OriginUnavailable(OLD_NODES, "not writable until all nodes have been upgraded")


def _why_away(bucket: Bucket, writer: Writer) -> str:
    if writer.is_marked():
        return ""
    return (
        f"The origin lacks its mark, {OWN_FOLDER}/{writer.mark}. Is it unmounted, or was it replaced? To serve what is "
        f"there now, run `bleepstore admin origin scan {bucket.name} --accept-location`."
    )


def _why_incomplete(bucket: Bucket, writer: Writer) -> str:
    known = writes_of(bucket).mounts
    if not (lost := known and sorted(set(known).difference(writer.mounts()))):
        return ""
    return (
        f"Nothing is mounted at {lost[0]!r} in the origin any more. Mount it again, or run `bleepstore admin origin "
        f"scan {bucket.name} --accept-deletions`."
    )
