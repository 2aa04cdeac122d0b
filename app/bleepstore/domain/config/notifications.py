"""A bucket's notification rules: their ARNs, filters and event names, and the checks that a configuration must pass.

The ARN of a rule decides whose conventions it follows, AWS's or MinIO's. See specs/notifications.md.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Sequence
from itertools import combinations
from typing import Final, NamedTuple
from urllib.parse import unquote_plus

from bleepstore.domain.errors import InvalidArgument, S3NotImplemented
from bleepstore.domain.events import PATTERN_MAX_CHARS, WILDCARDS_MAX, is_too_complex

RULES_MAX: Final = 100
ID_MAX: Final = 255
ARN_MAX: Final = 256
FILTER_MAX_BYTES: Final = 1_024

QUEUE, TOPIC, FUNCTION = "Queue", "Topic", "CloudFunction"  # the XML elements that hold an ARN

AWS_EVENTS: Final = frozenset(
    f"s3:{name}"
    for name in (
        "IntelligentTiering", "LifecycleExpiration:*", "LifecycleExpiration:Delete",
        "LifecycleExpiration:DeleteMarkerCreated", "LifecycleTransition", "ObjectAcl:Put", "ObjectAnnotation:*",
        "ObjectAnnotation:Delete", "ObjectAnnotation:Put", "ObjectCreated:*", "ObjectCreated:CompleteMultipartUpload",
        "ObjectCreated:Copy", "ObjectCreated:Post", "ObjectCreated:Put", "ObjectRemoved:*", "ObjectRemoved:Delete",
        "ObjectRemoved:DeleteMarkerCreated", "ObjectRestore:*", "ObjectRestore:Completed", "ObjectRestore:Delete",
        "ObjectRestore:Post", "ObjectRetention:Put", "ObjectTagging:*", "ObjectTagging:Delete", "ObjectTagging:Put",
        "ReducedRedundancyLostObject", "Replication:*", "Replication:OperationFailedReplication",
        "Replication:OperationMissedThreshold", "Replication:OperationNotTracked",
        "Replication:OperationReplicatedAfterThreshold",
    )
)  # fmt: skip
# These are never sent, but `mc` asks for them by default.
READ_EVENTS: Final = frozenset(
    f"s3:ObjectAccessed:{name}" for name in ("*", "Attributes", "Get", "GetLegalHold", "GetRetention", "Head")
)
MINIO_EVENTS: Final = AWS_EVENTS | READ_EVENTS | frozenset(
    f"s3:{name}"
    for name in (
        "BucketCreated:*", "BucketRemoved:*", "LifecycleDelMarkerExpiration:Delete", "ObjectCreated:DeleteTagging",
        "ObjectCreated:PutLegalHold", "ObjectCreated:PutRetention", "ObjectCreated:PutTagging",
        "ObjectRemoved:DeleteAllVersions", "ObjectRemoved:NoOP", "ObjectTransition:*", "ObjectTransition:Complete",
        "ObjectTransition:Failed", "Replication:OperationCompletedReplication", "Scanner:BigPrefix",
        "Scanner:LargeVersions", "Scanner:ManyVersions",
    )
)  # fmt: skip

_MINIO_ARN = re.compile(r"arn:minio:sqs:[\w-]*:(?P<name>[\w.-]+):(?P<kind>\w+)", re.ASCII)
_AWS_ARNS = {
    element: re.compile(rf"arn:aws[a-z-]*:{service}:[\w-]*:\d*:{resource}(?P<name>[\w.-]+)", re.ASCII)
    for element, service, resource in ((QUEUE, "sqs", ""), (TOPIC, "sns", ""), (FUNCTION, "lambda", "function:"))
}


class Destination(NamedTuple):
    """The target that an ARN names. Only MinIO's ARNs have a `kind`, such as "webhook"."""

    name: str
    kind: str = ""


class Rule(NamedTuple):
    """A stored rule. It begins with the fields of `EventRule`, which are all that the change feed reads.

    `filters` has the names and values of the FilterRule elements as the client sent them.
    """

    target: str
    id: str
    events: tuple[str, ...]
    prefix: str
    suffix: str
    is_minio: bool
    element: str
    arn: str
    filters: tuple[tuple[str, str], ...]

    @property
    def meaning(self) -> tuple[object, ...]:
        """A value that is equal for rules that send the same events to the same ARN."""
        return self.arn, frozenset(self.events), self.prefix, self.suffix


def dump(rules: Sequence[Rule]) -> str:
    return json.dumps(rules, separators=(",", ":"))


def load(text: str) -> list[Rule]:
    rules = [Rule(*fields) for fields in json.loads(text)]
    return [rule._replace(events=tuple(rule.events), filters=tuple((n, v) for n, v in rule.filters)) for rule in rules]


def destination_of(element: str, arn: str) -> Destination:
    """Parse the ARN in a Queue, Topic or CloudFunction element. Raises: InvalidArgument."""
    found = None
    if len(arn) <= ARN_MAX:
        found = _AWS_ARNS[element].fullmatch(arn) or (_MINIO_ARN.fullmatch(arn) if element == QUEUE else None)
    if found is None:
        raise InvalidArgument.about(element, arn[:ARN_MAX], "The ARN could not be parsed")
    return Destination(**found.groupdict())


def new_rule(element: str, arn: str, rule_id: str, events: Sequence[str], filters: Sequence[tuple[str, str]]) -> Rule:
    """Check one rule of a configuration. `filters` are the names and values of its FilterRule elements.

    The result has no target yet. Raises: InvalidArgument, S3NotImplemented.
    """
    is_minio = bool(destination_of(element, arn).kind)
    if len(rule_id) > ID_MAX:
        raise InvalidArgument.about("Id", rule_id, f"ID length exceeded allowed limit of {ID_MAX}")
    names = event_names(events, MINIO_EVENTS if is_minio else AWS_EVENTS)
    values: dict[str, str] = {}
    for name, value in filters:
        kind = name.lower()
        if kind not in ("prefix", "suffix"):
            raise _invalid_filter("filter rule name must be either prefix or suffix", "Name", name)
        if kind in values:
            raise _invalid_filter(f"Cannot specify more than one {kind} rule in a filter.", "Name", name)
        if len(value.encode()) > FILTER_MAX_BYTES:
            message = f"Size of filter rule value cannot exceed {FILTER_MAX_BYTES} bytes in UTF-8 representation"
            raise _invalid_filter(message, "Value", value)
        values[kind] = value if is_minio else unquote_plus(value)
    prefix, suffix = values.get("prefix", ""), values.get("suffix", "")
    return Rule(
        target="", id=rule_id, events=names, prefix=prefix, suffix=suffix, is_minio=is_minio, element=element, arn=arn,
        filters=tuple(filters),
    )  # fmt: skip


def check_pattern(prefix: str, suffix: str) -> None:
    """Bound the cost of a filter with MinIO's wildcards. Raises: InvalidArgument."""
    if is_too_complex(prefix, suffix) or max(len(prefix), len(suffix)) > FILTER_MAX_BYTES:
        raise InvalidArgument(
            f"A prefix and a suffix have at most {FILTER_MAX_BYTES} characters each. With * or ?, they have at most "
            f"{PATTERN_MAX_CHARS} characters and {WILDCARDS_MAX} wildcards together."
        )


def event_names(events: Sequence[str], known: Collection[str]) -> tuple[str, ...]:
    """Check the events that a client asks for, and return their names without "s3:".

    Raises: InvalidArgument for an unknown event, S3NotImplemented if all the events are reads.
    """
    for event in events or ("",):
        if event not in known:
            message = "The event is not supported for notifications"
            raise InvalidArgument.about("Event", event, message)
    if READ_EVENTS.issuperset(events):
        raise S3NotImplemented("Reads cause no events on this server. Use access logs to record them.")
    return tuple(event.removeprefix("s3:") for event in dict.fromkeys(events))


def without_repeats(rules: Sequence[Rule]) -> list[Rule]:
    """Drop each of MinIO's rules that has no id and equals another, so that `mc event add` can be repeated."""
    seen = {rule.meaning for rule in rules if rule.id}
    kept = []
    for rule in rules:
        if rule.id or not rule.is_minio or rule.meaning not in seen:
            kept.append(rule)
            seen.add(rule.meaning)
    return kept


def check_rules(rules: Sequence[Rule]) -> None:
    """Check that the rules of one configuration fit together. Raises: InvalidArgument."""
    if len(rules) > RULES_MAX:
        message = f"A bucket can have at most {RULES_MAX} notification configurations."
        raise InvalidArgument.about("NotificationConfiguration", str(len(rules)), message)
    ids = [rule.id for rule in rules if rule.id]
    if repeated := next((each for each in ids if ids.count(each) > 1), None):
        message = "Same ID used for multiple configurations. IDs must be unique."
        raise InvalidArgument.about("Id", repeated, message)
    # MinIO lets its rules overlap.
    for one, other in combinations([rule for rule in rules if not rule.is_minio], 2):
        if _share_keys(one, other) and (shared := _shared_event(one, other) or _shared_event(other, one)):
            message = (
                "Configuration is ambiguously defined. Cannot have overlapping suffixes in two rules if the prefixes "
                "are overlapping for the same event type."
                if one.filters or other.filters
                else "Configurations overlap. Configurations on the same bucket cannot share a common event type."
            )
            raise InvalidArgument.about("Event", f"s3:{shared}", message)


def covers(events: Collection[str], event: str) -> bool:
    """Return whether `events` name this event, such as "ObjectCreated:Put", or its whole group."""
    return event in events or f"{event.rpartition(':')[0]}:*" in events


def _share_keys(one: Rule, other: Rule) -> bool:
    return (one.prefix.startswith(other.prefix) or other.prefix.startswith(one.prefix)) and (
        one.suffix.endswith(other.suffix) or other.suffix.endswith(one.suffix)
    )


def _shared_event(one: Rule, other: Rule) -> str | None:
    return next((event for event in one.events if covers(other.events, event)), None)


def _invalid_filter(message: str, part: str, value: str) -> InvalidArgument:
    return InvalidArgument.about(f"FilterRule.{part}", value, message)
