"""The endless response to ListenBucketNotification and ListenNotification: one line of JSON for each event."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final

from bleepstore import runtime
from bleepstore.auth.authz import resource as access
from bleepstore.core import lookup
from bleepstore.core.feed.descriptions import current_epoch_s
from bleepstore.core.objects.blobs import OpenBody
from bleepstore.core.objects.read import Chunks
from bleepstore.domain.config.notifications import MINIO_EVENTS, check_pattern, event_names
from bleepstore.domain.encryption import SSE_C
from bleepstore.domain.errors import InvalidArgument, NoSuchBucket, S3Error
from bleepstore.domain.events import Event, EventRule
from bleepstore.domain.types import Bucket, Version
from bleepstore.events.notifications import records
from bleepstore.events.notifications.listeners import Listeners
from bleepstore.s3.access.authorize import PolicyContext, denied
from bleepstore.s3.access.long_requests import Caller
from bleepstore.s3.parsing.body import require_client
from bleepstore.s3.request import Query, S3Request, S3Response
from bleepstore.s3.routing.subresources import EVENTS
from bleepstore.s3.routing.target import query_items

PING_S: Final = 10
PING_MAX_S: Final = 30  # below the idle timeout of most proxies
CHECK_EVERY_S: Final = 1.0  # for a client that has left or lost its rights, while there are no events
BATCH_PAUSE_S: Final = 0.001

_ON_BUCKET: Final = "s3:ListenBucketNotification"
_KEEP_ALIVE: Final = b'{"Records":null}\n'
_HEADERS: Final = (("Content-Type", "text/event-stream"), ("Cache-Control", "no-cache"), ("X-Accel-Buffering", "no"))


def respond(request: S3Request) -> S3Response:
    """Raises: AccessDenied, InvalidArgument, S3NotImplemented, SlowDown."""
    query = request.query
    asked = [value for name, value in query_items(request.target.raw_query) if name == EVENTS]
    prefix, suffix = query.get("prefix", ""), query.get("suffix", "")
    check_pattern(prefix, suffix)
    rule = EventRule("", "Config", event_names(asked, MINIO_EVENTS), prefix, suffix, is_minio=True)
    if wildcard := re.search(r"[*?]", prefix):
        # A policy reads s3:prefix literally, so it must allow the part that all matching keys begin with.
        items = [("prefix", prefix[: wildcard.start()]), *query_items(request.target.raw_query)]
        request = replace(request, query=Query(items))
    ping = query.get("ping") or str(PING_S)
    if not (ping.isascii() and ping.isdigit() and len(ping) < 10 and int(ping) > 0):
        raise InvalidArgument.about("ping", ping, "ping must be a positive number of seconds.")
    stream = _stream(request, rule, min(int(ping), PING_MAX_S))
    # The first step may still fail with an error response. The rest runs on the hub, whereas a plain iterator of bytes
    # would occupy one of the disk threads for as long as the client listens.
    return S3Response(200, list(_HEADERS), Chunks(next(stream), stream))


def _stream(request: S3Request, rule: EventRule, ping_s: int) -> Iterator[OpenBody]:
    store, listeners, rights = request.store, Listeners.of(request.store), _Rights(request)
    rights.refresh()
    with listeners.joined(request.principal.caller_id) as position:
        yield OpenBody(_KEEP_ALIVE)
        ping_due_s, check_due_s, is_deleted = store.monotonic() + ping_s, 0.0, False
        # The status has been sent, so an error only ends the response. The client learns the cause when it reconnects.
        with suppress(S3Error):
            while not (store.feed.is_stopping or is_deleted):
                events, now_s = listeners.read(position), store.monotonic()
                wanted, is_deleted = _wanted(events, rule, request.target.bucket)
                if wanted or now_s >= check_due_s:
                    check_due_s = now_s + CHECK_EVERY_S
                    require_client(request.payload)
                    rights.refresh()
                visible = (each for each in runtime.paced(wanted) if rights.cover(each[0]))
                epoch_s = current_epoch_s(store) if wanted else 0
                lines = b"".join(_line(request, *each, epoch_s, rule, rights) for each in visible)
                if lines or now_s >= ping_due_s:
                    ping_due_s = now_s + ping_s
                    yield OpenBody(lines or _KEEP_ALIVE)
                position = events[-1].position if events else position
                runtime.sleep(BATCH_PAUSE_S if events else listeners.poll_s)


def _wanted(events: Sequence[Event], rule: EventRule, bucket: str | None) -> tuple[list[tuple[Event, str]], bool]:
    """Return the events that the listener has asked for, with their names, and whether its bucket has been deleted."""
    wanted = []
    for event in events:
        if bucket in (None, event.bucket):
            if rule.covers(event.key) and (name := records.name_among(event, rule.events, is_minio=True)):
                wanted.append((event, name))
            if bucket is not None and event.kind == "delete_bucket":
                return wanted, True  # a new bucket of the same name may have another owner
    return wanted, False


def _line(request: S3Request, event: Event, name: str, epoch_s: int, rule: EventRule, rights: _Rights) -> bytes:
    """Return an event as a line of JSON. As in MinIO, the key is URL-encoded for targets but not for listeners."""
    record = records.minio_record(request.store, event, epoch_s, name, event.key, rule.id, rights.may_read)
    return records.encoded({"Records": [record]}) + b"\n"


class _Rights:
    """Decides which events a listener may see, by its current credentials and the current policies."""

    def __init__(self, request: S3Request) -> None:
        self._request = request
        self._caller = Caller(request)
        self._bucket = None if request.looked_up is None else request.looked_up.bucket
        self._found: dict[str, Bucket | None] = {}  # since the last refresh
        self._decided: dict[tuple[int, str, str], bool] = {}  # by the id, the name and the owner of a bucket

    def refresh(self) -> None:
        """Authenticate and authorise the request again. Raises: AccessDenied, and the errors of a session token."""
        self._request = request = replace(self._request, principal=self._caller.current())
        self._found.clear()
        self._decided.clear()
        if self._bucket is not None:
            # The last events of a deleted bucket are authorised by its last known policy.
            current = self._look_up(self._bucket.name)
            self._bucket = current if current is not None and current.id == self._bucket.id else self._bucket
        if not self._permits(request.rule.action, self._bucket):
            raise denied(request, request.rule.action)

    def cover(self, event: Event) -> bool:
        """Return whether the listener may see an event. A listener to all buckets needs the permission for each."""
        if self._bucket is not None:
            return True
        bucket = self._look_up(event.bucket)
        if bucket is None or bucket.created_ms > event.committed_ms or event.owner_id not in ("", bucket.owner_id):
            # The event's bucket has been deleted. Its policy may have hidden the keys from the owner's users and roles.
            if not event.owner_id or (event.key and self._request.principal.member is not None):
                return False
            bucket = Bucket(0, event.bucket, event.owner_id, "", 0)
        key = bucket.id, bucket.name, bucket.owner_id
        if key not in self._decided:
            self._decided[key] = self._permits(_ON_BUCKET, bucket)
        return self._decided[key]

    def may_read(self, action: str, version: Version) -> bool:
        """Return whether the listener may perform `action` on a version. It has no key to read SSE-C objects."""
        if version.encryption is not None and version.encryption.kind == SSE_C:
            return False
        request, bucket = self._request, self._look_up(version.bucket)
        return not request.enforces_access or access.permits(
            request.principal, action, bucket, version, version.key, PolicyContext(request)
        )

    def _look_up(self, name: str) -> Bucket | None:
        if name not in self._found:
            try:
                self._found[name] = lookup.bucket(self._request.store, name)
            except NoSuchBucket:
                self._found[name] = None
        return self._found[name]

    def _permits(self, action: str, bucket: Bucket | None) -> bool:
        """Authorise listening. A Deny of s3:ListBucket also applies, because "s3:List*" grants listening too."""
        if not self._request.enforces_access:
            return True
        principal, context = self._request.principal, PolicyContext(self._request)
        if bucket is not None and access.denies(principal, "s3:ListBucket", bucket, None, context):
            return False
        return access.permits(principal, action, bucket, None, None, context)
