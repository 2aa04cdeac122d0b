"""The operator's commands. They only record a request, and the background task does the work."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from bleepstore.config.values.origins import Origin
from bleepstore.core import tasks
from bleepstore.core.buckets.crud import BucketSpec, create_bucket
from bleepstore.core.hooks import NodeUpgrades
from bleepstore.core.store import Store
from bleepstore.domain.config.names import ORIGIN, ORIGIN_WRITES, READ_ONLY, TRASH
from bleepstore.domain.config.origins import SCAN_EVERY_MAX_S, Attachment, Copy, State, Writes, attachment_of, writes_of
from bleepstore.domain.errors import (
    BucketAlreadyExists,
    BucketAlreadyOwnedByYou,
    ConditionalRequestConflict,
    InvalidArgument,
    InvalidBucketState,
    NoSuchBucket,
)
from bleepstore.domain.names import new_op_id
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import Bucket
from bleepstore.metadata import properties
from bleepstore.metadata.base import attempts_at
from bleepstore.origins import fill, status
from bleepstore.origins.access import origins_of
from bleepstore.origins.gateway_root import require_root
from bleepstore.origins.status import Action, Request, Status

WHY_READ_ONLY: Final = "it follows an origin. An administrator can take it over"
WHY_WRITTEN_THROUGH: Final = (
    "it follows an origin, which takes only plain S3 writes, and only while the settings make it writable"
)


def attach(
    store: Store, spec: BucketSpec, origin: str, copy: Copy = Copy.NEVER, scan_every_s: int | None = None
) -> Bucket:
    """Create a bucket that follows a configured origin. If it has that origin already, only change the options.

    Of a gateway, the bucket gets the folder of its name.

    Raises: InvalidArgument, InvalidBucketState, ServiceUnavailable, and as `create_bucket`.
    """
    if not 0 <= (scan_every_s or 0) <= SCAN_EVERY_MAX_S:
        raise InvalidArgument(f"The pause between scans must be from 0 to {SCAN_EVERY_MAX_S} seconds.")
    settings = origins_of(store).settings_of(origin)
    if settings and settings.gateway:
        origin = f"{origin}/{spec.name}"
    if settings and settings.writable and copy is not Copy.NEVER:
        raise InvalidBucketState(f"The origin {origin} is writable, so its objects are never copied.")
    for _ in attempts_at("the bucket's origin"):
        try:
            bucket = store.metadata.bucket(spec.name)
        except NoSuchBucket:
            create_attached(store, spec, Attachment(origin, "", copy=copy, scan_every_s=scan_every_s))
            continue
        rules_of(bucket).require_configurable()
        if TRASH in bucket.documents:
            raise InvalidBucketState(
                f"The bucket {spec.name} already exists, and has a trash. An origin needs a new bucket, without a trash."
            )
        known = attachment_of(bucket)
        if known is None or known.origin != origin:
            detail = f" with the origin {known.origin}" if known else ""
            raise InvalidBucketState(f"The bucket {spec.name} already exists{detail}. An origin needs a new bucket.")
        wanted = known._replace(copy=copy, scan_every_s=scan_every_s)
        if wanted == known or known.state is State.DETACHED:
            break
        if copy is not Copy.NEVER:
            fill.require_unencrypted(store, bucket)
        with suppress(ConditionalRequestConflict):
            store.metadata.put_document(bucket.name, ORIGIN, wanted.dump(), new_op_id(), bucket.generation)
            status.change(store, bucket, _restarted)
            wake(store)
    return bucket


def submit(store: Store, bucket: Bucket, request: Request) -> None:
    """Request an action, unless it is done already. Raises: InvalidBucketState.

    The request replaces any pending one, except that a scan cannot replace another kind of action.
    """
    attachment = require_attachment(bucket)
    action = request.action
    is_writable = READ_ONLY not in bucket.documents
    settings = origins_of(store).settings_of(attachment.origin)
    if settings and settings.writable and attachment.is_scanned and action is not Action.SCAN:
        _require_gone(store, bucket, settings, action)
    if action is Action.DISCARD and not attachment.is_scanned:
        raise InvalidBucketState("The bucket has been taken over. Empty and delete it like any other bucket.")
    if attachment.state is State.DETACHED or (action is Action.TAKE_OVER and is_writable):
        status.change(store, bucket, lambda old: old._replace(refusal=""))
        return
    if action is Action.DETACH and not is_writable:
        raise InvalidBucketState(
            "The bucket still follows its origin. Stop the origin's writers, and run `bleepstore admin origin "
            f"take-over {bucket.name}` first."
        )

    def edit(old: Status) -> Status:
        if action is Action.SCAN and old.request is not None and old.request.action is not action:
            raise InvalidBucketState(f"The bucket's {old.request.action} is still running.")
        # Scans and take-overs start again, because the running one may have listed the origin before a recent change.
        is_running = old.request == request and action in (Action.DETACH, Action.DISCARD)
        return old if is_running else old._replace(round=old.round + 1, request=request, refusal="")

    status.change(store, bucket, edit)
    wake(store)


def documents_for(store: Store, attachment: Attachment) -> dict[str, str]:
    """Return the documents of a new bucket with this attachment, whose location is filled in."""
    origins = origins_of(store)
    documents = {ORIGIN: attachment._replace(location=origins.location(attachment.origin)).dump()}
    settings = origins.settings_of(attachment.origin)
    if settings and settings.writable and store.features[NodeUpgrades].know_writable_origins():
        return documents | {READ_ONLY: WHY_WRITTEN_THROUGH, ORIGIN_WRITES: Writes().dump()}
    return documents | {READ_ONLY: WHY_READ_ONLY}


def require_attachment(bucket: Bucket) -> Attachment:
    attachment = attachment_of(bucket)
    if attachment is None:
        raise InvalidBucketState(f"The bucket {bucket.name} has no origin.")
    return attachment


def _require_gone(store: Store, bucket: Bucket, settings: Origin, action: Action) -> None:
    """Refuse to leave a writable origin, except to discard the bucket of a gateway's folder that has vanished."""
    origins = origins_of(store)
    if action is not Action.DISCARD or (root := origins.root_of(store, settings.name)) is None:
        raise InvalidBucketState(
            f"The bucket's origin is writable. Restart with `writable: false` before the {action}."
        )
    source = origins.source(store, settings.name)
    if require_root(store, root).is_taken(bucket.name) and source.writer(writes_of(bucket).mark).is_marked():
        raise InvalidBucketState(
            "The bucket's folder is still there. Move it out of the gateway, or empty and delete it."
        )


def create_attached(store: Store, spec: BucketSpec, attachment: Attachment) -> None:
    origins = origins_of(store)
    if attachment.origin.partition("/")[2] not in ("", spec.name) or not origins.settings_of(attachment.origin):
        known = ", ".join(origins.configured) or "none"
        raise InvalidArgument(f"storage.origins has no origin named {attachment.origin}. It has: {known}.")
    if spec.has_object_lock:
        raise InvalidBucketState("Object Lock cannot protect an origin's objects until the bucket is detached.")
    if attachment.copy is not Copy.NEVER:
        planned = Bucket(0, spec.name, spec.owner_id, store.region, 0, documents={ORIGIN: attachment.dump()})
        fill.require_unencrypted(store, planned)
    tasks.announce(store, tasks.ORIGINS)
    with suppress(BucketAlreadyOwnedByYou, BucketAlreadyExists):  # another process has just created it
        create_bucket(store, spec, documents_for(store, attachment))
    wake(store)


def _restarted(old: Status) -> Status:
    """Start a round with new options, unless a request is running or the bucket is suspended."""
    return old if old.request or not old.has_started else old._replace(round=old.round + 1, activity="starting")


def wake(store: Store) -> None:
    properties.ORIGINS_CHANGED.offer(store.metadata, new_op_id())
    tasks.announce(store, tasks.ORIGINS)
