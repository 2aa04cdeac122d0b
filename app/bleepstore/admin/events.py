"""Admin API views for the change feed: replaying events, the consumers' backlogs, and dead letters."""

from __future__ import annotations

import logging
from contextlib import closing
from typing import Any, Final

import flask

from bleepstore.admin.call import PAGED, Paging, allowed, call, date
from bleepstore.admin.errors import NotFound
from bleepstore.config.values.queue_target import target_of
from bleepstore.config.values.targets import TargetSettings
from bleepstore.core.feed import descriptions, status, subscriptions
from bleepstore.core.mode import Effect
from bleepstore.domain.errors import S3Error
from bleepstore.domain.identity_errors import ValidationError
from bleepstore.domain.names import shown
from bleepstore.events.notifications import config, targets
from bleepstore.events.notifications.refused import messages_of
from bleepstore.events.queue import CONSUMER, backlog, dead_letters
from bleepstore.events.queue.broker import Broker
from bleepstore.events.queue.envelope import envelopes, source_of
from bleepstore.events.targets.base import TargetError

bp = flask.Blueprint("events", __name__)

LETTERS_PAGE_MAX: Final = 100  # a letter may have a quarter of a megabyte

_log = logging.getLogger("bleepstore.admin")


class PositionNotKept(S3Error):
    code, status = "PositionNotKept", 410


class BrokerFailed(S3Error):
    code, status = "BrokerFailed", 502


@bp.get("/events")
@allowed(Effect.READ, "admin:ReadEvents")
def list_events() -> dict[str, Any]:
    """Return the events of up to `limit` changes. Without `after`, start at the oldest change that is kept."""
    store, paging = call().store, Paging.of(call().query(*PAGED))
    head, positions = store.metadata.feed_positions()
    if not positions:
        raise NotFound("The change feed is off. The queue, a notification rule or a replication rule switches it on.")
    offset = descriptions.position_offset(store)
    asked = _position(paging.after) if paging.after else offset + min(positions.values())
    after = asked - offset if asked else 0
    if after < 0:
        raise PositionNotKept(
            f"Position {asked} is from before this store was restored or imported. "
            f"The feed starts after {offset + min(positions.values())}."
        )
    if after > head:
        raise ValidationError(f"The feed ends at position {offset + head}. Was {asked} a position of another store?")
    changes = descriptions.read(store, after, paging.limit)
    # This check follows the read, because changes may be deleted at any moment.
    first = min(store.metadata.feed_positions().consumers.values(), default=head)
    if after < first and not (changes and changes[0].position == after + 1):
        raise PositionNotKept(
            f"The changes after position {asked} are no longer kept. The feed starts after {offset + first}."
        )
    source = source_of(store)
    return {
        "events": [each.document(source, offset) for each in envelopes(changes)],
        "position": offset + (changes[-1].position if changes else after),
        "more": len(changes) == paging.limit,
    }


@bp.get("/feed")
@allowed(Effect.READ, "admin:ServerInfo")
def get_feed_status() -> dict[str, Any]:
    store = call().store
    head, positions = store.metadata.feed_positions()
    offset = descriptions.position_offset(store)
    return {
        "head": offset + head if positions else None,
        "kept_after": offset + min(positions.values()) if positions else None,
        "backlog_max": store.feed.backlog_max,
        "dead_letters": sum(dead_letters.counts(store.metadata).values()),
        "consumers": [
            each._asdict() | {"position": offset + each.position, "error": each.error or None}
            for each in status.consumers(store)
        ],
    }


@bp.delete("/feed/consumers/<name>/backlog")
@allowed(Effect.WRITE, "admin:DropEvents")
def drop_backlog(name: str) -> dict[str, Any]:
    store = call().store
    found = status.consumers(store, name)
    if not found:
        raise NotFound(f"The feed has no consumer named {shown(name)}.")
    if name == CONSUMER and not call().server.config.queue.enabled:
        backlog.remove(store)
    else:
        subscriptions.drop_backlog(store, name)
    count = found[0].backlog
    _log.warning("feed.drop_requested", extra={"consumer": name, "changes": count, "by": call().principal.name})
    return {"dropped": count}


@bp.get("/dead-letters")
@allowed(Effect.READ, "admin:ReadEvents")
def list_dead_letters() -> dict[str, Any]:
    metadata, query = call().store.metadata, call().query(*PAGED, "consumer")
    asked, counts, consumer = Paging.of(query), dead_letters.counts(metadata), query.text("consumer") or CONSUMER
    position = _position(asked.after or "0")
    letters = dead_letters.after(metadata, position, consumer) if consumer in counts else ()
    page = Paging(asked.after, min(asked.limit, LETTERS_PAGE_MAX)).page("dead-letters", letters, _described, "position")
    return page | {"consumers": counts}


@bp.post("/dead-letters/<position>/resend")
@allowed(Effect.WRITE | Effect.SEND, "admin:ResendEvents")
def resend_dead_letter(position: str) -> tuple[str, int]:
    consumer, letter = _letter(position)
    try:
        with closing(Broker(_target_of(consumer))) as broker:
            if consumer == CONSUMER:
                broker.send([letter.event])
            for message in messages_of(letter):
                broker.send_messages([message])
    except TargetError as error:
        raise BrokerFailed(f"The dead letter {letter.position} is kept, because {error.reason}") from None
    dead_letters.remove(call().store.metadata, letter.position, consumer)
    return "", 204


@bp.delete("/dead-letters/<position>")
@allowed(Effect.WRITE, "admin:DropEvents")
def discard_dead_letter(position: str) -> tuple[str, int]:
    consumer, letter = _letter(position)
    dead_letters.remove(call().store.metadata, letter.position, consumer)
    fields = {"consumer": consumer, "position": letter.position, "by": call().principal.name}
    _log.warning("queue.dead_letter_discarded", extra=fields)
    return "", 204


def _letter(text: str) -> tuple[str, dead_letters.DeadLetter]:
    """Return the consumer and dead letter at a position. If several consumers match, the queue is preferred."""
    metadata, named, position = call().store.metadata, call().query("consumer").text("consumer"), _position(text)
    consumers = [each for each in dead_letters.counts(metadata) if not named or each == named]
    found = {each: letter for each in consumers if (letter := dead_letters.find(metadata, position, each))}
    if not found:
        raise NotFound(f"There is no dead letter with the position {position}.")
    if CONSUMER in found:
        return CONSUMER, found[CONSUMER]
    if len(found) > 1:
        raise ValidationError(f"{' and '.join(found)} have a dead letter at {position}. Name the consumer.")
    return found.popitem()


def _target_of(consumer: str) -> TargetSettings:
    if consumer == CONSUMER:
        if not (queue := call().server.config.queue).enabled:
            raise NotFound("This server has no broker: queue.enabled is off.")
        return target_of(queue)
    for target in targets.available(call().store):
        if config.consumer_name(target.id) == consumer:
            return target
    raise NotFound(f"The target of {consumer} is not configured on this server.")


def _described(letter: dead_letters.DeadLetter) -> dict[str, Any]:
    return {
        "position": letter.position,
        "failed": date(letter.failed_ms),
        "reason": letter.reason,
        "event": letter.event,
    }


def _position(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) <= 18):
        raise ValidationError(f"A position is a whole number, not {shown(text)}.")
    return int(text)
