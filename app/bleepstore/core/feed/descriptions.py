"""The description that a write stores with its change, and the `Event` that consumers get from it.

Every engine stores a write's operation id in the change, in the same commit. The description is appended to that id:

    0f3c…9a["PutObject","","9F2A…","ann","10.0.0.7","4a02…",1024,"d41d…","",null,false,[RULE,…],3141592653]

32 random digits are followed by a JSON array with the fields of `Event`, from `operation` on (decision 0058). The
fields after the rules are optional, and a reader ignores those that it does not know, so releases can share a feed.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Final
from zlib import crc32

from bleepstore import runtime
from bleepstore.core.feed import subscriptions
from bleepstore.domain.config import replication
from bleepstore.domain.config.names import NOTIFICATION, REPLICATION
from bleepstore.domain.errors import NoSuchBucket
from bleepstore.domain.events import MIRROR_MARK, Event, EventRule, load_rules
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import NULL_VERSION, Attributes, Bucket, Change, NewBucket
from bleepstore.metadata import properties

if TYPE_CHECKING:
    from bleepstore.core.feed.state import Request
    from bleepstore.core.store import Store

USER_AGENT_MAX_CHARS: Final = 512
MIRROR_MARK_MAX_CHARS: Final = 64

_RANDOM_DIGITS: Final = 32
_FIELD_COUNT: Final = len(Event._fields) - Event._fields.index("operation")
_RULES_AT: Final = Event._fields.index("rules") - Event._fields.index("operation")
_encode: Final = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode


def described_op_id(
    store: Store,
    bucket: Bucket | NewBucket,
    keys: Sequence[str],
    request: Request | None,
    operation: str,
    subject: str,
    facts: tuple[int | None, str, str, int | None],
    attributes: Attributes | None = None,
) -> str:
    """Return an operation id with a description, after registering any consumer that must see the write.

    A consumer is normally registered when it is configured. It can be missing if the bucket was imported.
    """
    rules: Sequence[EventRule] = ()
    if (document := bucket.documents.get(NOTIFICATION)) is not None:
        rules = [rule for rule in load_rules(document) if any(map(rule.covers, keys))]
    for rule in rules:
        subscriptions.require(store, f"notify:{rule.target}")
    if (document := bucket.documents.get(REPLICATION)) is not None:
        for destination_id in replication.load(document).enabled:
            subscriptions.require(store, replication.consumer_name(bucket.name, destination_id))
    for name in store.feed.required:
        subscriptions.require(store, name)
    caller, is_replica = ("", "", ""), False
    if request is not None:
        operation = operation or request.operation_name
        caller, is_replica = (request.request_id, request.requester, request.remote_address), request.is_replica
    crc = None if attributes is None else attributes_crc(attributes)
    fields = [operation, subject, *caller, bucket.owner_id, *facts, is_replica, rules, crc]
    if request is not None and _needs_minio_fields(store, rules):
        mark = "" if attributes is None else dict(attributes.user_metadata).get(MIRROR_MARK, "")
        fields += request.user_agent[:USER_AGENT_MAX_CHARS], mark[:MIRROR_MARK_MAX_CHARS]
    return new_op_id() + _encode(fields)


def _needs_minio_fields(store: Store, rules: Sequence[EventRule]) -> bool:
    """Return whether a rule or listener needs MinIO's extra fields. The user agent can double a change's size."""
    until_ms = store.feed.listened_until_ms
    return bool((rules and any(rule.is_minio for rule in rules)) or (until_ms and runtime.now_ms() < until_ms))


def attributes_crc(attributes: Attributes) -> int:
    return crc32(ascii(sorted((*attributes.headers, *attributes.user_metadata))).encode())


def current_epoch_s(store: Store) -> int:
    """Return the time of the last restore, or 0. A restore reuses positions, so every sequencer begins with this."""
    return int(properties.EVENT_EPOCH_S.read(store.metadata) or 0)


def position_offset(store: Store) -> int:
    """Return what is added to every position that readers see: the time of the last restore in microseconds, or 0.

    A restore reuses positions, but no feed grows by a million changes a second. The sum stays below 2**53, for JSON.
    """
    return current_epoch_s(store) * 1_000_000


def read(store: Store, after: int, limit: int) -> list[Event]:
    """Return up to `limit` events whose positions are above `after`, in order."""
    return [event_of(change) for change in store.metadata.changes(after, limit)]


def event_of(change: Change) -> Event:
    op_id, kind = change.op_id, change.kind
    id_ = f"{op_id[:16]:0>16}{change.sequence:016x}"  # a rename makes several changes with one operation id
    committed = (change.sequence, id_, kind, change.bucket, change.key, change.version_id, change.committed_ms)
    if op_id[_RANDOM_DIGITS : _RANDOM_DIGITS + 1] != "[":
        return Event(*committed)
    fields = json.loads(op_id[_RANDOM_DIGITS:])
    fields[_RULES_AT] = tuple(rule for rule in map(EventRule.of, fields[_RULES_AT]) if rule.covers(change.key))
    event = Event(*committed, *fields[:_FIELD_COUNT])
    if kind == "remove":
        # The delete also added a marker if versioning was enabled between the request's start and its commit.
        is_marker = not event.subject and event.version_id not in (NULL_VERSION, "")
        return event._replace(size_bytes=None, etag="", subject="marker" if is_marker else event.subject)
    return event._replace(subject="") if event.subject == "marker" else event  # the new key of a rename


def with_content(store: Store, event: Event) -> Event:
    """Add size and ETag to an event about a new object that lacks them, if the version still exists.

    They are missing if the change has no description, or if one commit renamed several objects.
    """
    if event.kind == "publish" and event.size_bytes is None:
        with suppress(NoSuchBucket):
            version = store.metadata.look_up(event.bucket, event.key, event.version_id).version
            if version is not None and not version.is_delete_marker:
                return event._replace(size_bytes=version.size_bytes, etag=version.etag)
    return event
