"""A bucket's notification configuration, and validation of the targets that it names."""

from __future__ import annotations

import logging
import uuid
from collections.abc import Sequence
from typing import Final

from bleepstore import runtime
from bleepstore.config.values.targets import TargetSettings
from bleepstore.core.feed import subscriptions
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.config import notifications
from bleepstore.domain.config.names import NOTIFICATION
from bleepstore.domain.config.notifications import FUNCTION, Rule, destination_of
from bleepstore.domain.errors import InvalidArgument
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import Bucket
from bleepstore.events.notifications import records, targets
from bleepstore.events.targets.base import Message, TargetError
from bleepstore.events.targets.factory import build_target

VALIDATIONS_MAX: Final = 8  # at a time in one worker
THREAD_WAIT_MAX_S: Final = 15.0

_THREADS: Final = runtime.Threads(VALIDATIONS_MAX, THREAD_WAIT_MAX_S)
_log = logging.getLogger("bleepstore.notifications")


def configuration(bucket: Bucket) -> list[Rule]:
    return notifications.load(bucket.documents.get(NOTIFICATION, "[]"))


def put_configuration(store: Store, bucket: Bucket, rules: Sequence[Rule], request_id: str, *, validates: bool) -> None:
    """Replace the bucket's rules. If `validates` is set, the target of each new or changed rule must answer first.

    Rules with MinIO's ARNs are exempt, because set-up scripts add them before the receiver has started.

    A rule that the bucket already has is kept without any check, so a target that is down or no longer configured does
    not prevent changes to other rules.

    Raises: InvalidArgument, SlowDown, NoSuchBucket.
    """
    old = {rule.meaning: rule.target for rule in configuration(bucket)}
    stored: list[Rule] = []
    unchecked: dict[tuple[str, bool], tuple[Rule, TargetSettings]] = {}
    for rule in rules:
        target_id = old.get(rule.meaning)
        if target_id is None:
            target = _target_of(store, rule)
            target_id = target.id
            if rule.is_minio:
                notifications.check_pattern(rule.prefix, rule.suffix)
            else:
                unchecked[target_id, _gets_test_event(rule)] = rule, target
        stored.append(rule._replace(target=target_id, id=rule.id or str(uuid.uuid4())))
    if validates and unchecked:
        test_event = records.test_event(bucket.name, request_id, store.now_ms())
        is_held = store.mode.refusal(Effect.SEND)
        for rule, target in unchecked.values():
            _THREADS.offload(_validate, rule, target, test_event if _gets_test_event(rule) and not is_held else None)
    for target_id in dict.fromkeys(rule.target for rule in stored):
        subscriptions.subscribe(store, consumer_name(target_id))
    store.metadata.put_document(bucket.name, NOTIFICATION, notifications.dump(stored) if stored else None, new_op_id())


def send_test(store: Store, bucket: Bucket, rule_id: str, request_id: str) -> None:
    """Send a test event to the target of one of the bucket's rules. Raises: InvalidArgument, SlowDown."""
    store.mode.admit(Effect.CHANGE | Effect.SEND)
    rule = next((each for each in configuration(bucket) if each.id == rule_id), None)
    if rule is None:
        raise InvalidArgument("The bucket no longer has this notification rule.")
    test_event = records.test_event(bucket.name, request_id, store.now_ms())
    _THREADS.offload(_validate, rule, _target_of(store, rule), test_event)


def consumer_name(target_id: str) -> str:
    return f"notify:{target_id}"


def _target_of(store: Store, rule: Rule) -> TargetSettings:
    """Return the operator's target that a rule's ARN names. No other address can ever be called (S-20)."""
    name, kind = (part.lower() for part in destination_of(rule.element, rule.arn))
    found = [
        each
        for each in targets.available(store)
        if each.name.lower() == name and (not kind or each.id == f"{name}:{kind}")
    ]
    if not found:
        raise _invalid_destination(rule, "the server's configuration has no such target")
    if len(found) > 1:
        raise _invalid_destination(rule, "several targets have this name, so use arn:minio:sqs::NAME:TYPE")
    return found[0]


def _gets_test_event(rule: Rule) -> bool:
    """AWS sends no test event to a function, which expects "Records" in every message."""
    return rule.element != FUNCTION


def _validate(rule: Rule, settings: TargetSettings, test_event: Message | None) -> None:
    target = build_target(settings)
    try:
        if test_event is not None:
            target.send([test_event])
        else:
            target.check()
    except TargetError as error:
        _log.warning("notification.target_invalid", extra={"target": settings.id, "reason": error.reason})
        raise _invalid_destination(rule, error.summary) from None
    finally:
        target.close()


def _invalid_destination(rule: Rule, cause: str) -> InvalidArgument:
    message = f"Unable to validate the following destination configurations: {rule.arn}: {cause}"
    return InvalidArgument(message, ArgumentName1=rule.arn, ArgumentValue1=cause)
