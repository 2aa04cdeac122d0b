"""Lifecycle rules, which expire or transition objects and noncurrent versions, and clean up delete markers and uploads.

Due times are rounded up to midnight UTC. With a one-day rule, an object written at noon is due 36 hours later.
Source: "Lifecycle configuration elements", AWS S3 user guide; specs/lifecycle.md.
"""

from __future__ import annotations

import enum
import json
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Final, NamedTuple

from bleepstore.domain.errors import InvalidArgument, InvalidRequest, S3Error
from bleepstore.domain.types import Tags, Upload, Version
from bleepstore.util.frozen import frozen_dataclass
from bleepstore.util.sized_cache import RULES_MAX_BYTES, sized_cache

DOCUMENT: Final = "lifecycle"  # key in `Bucket.documents`; the value is written by `dump`
RULES_MAX: Final = 1_000
ID_MAX: Final = 255
NEWER_NONCURRENT_MAX: Final = 100
DAY_MS: Final = 86_400_000

# Objects below this size are not transitioned unless the rule has a size filter. With BY_CLASS, they can still move to
# the archive classes.
SMALL_MAX_BYTES: Final = 128 << 10
ALL_CLASSES: Final = "all_storage_classes_128K"
BY_CLASS: Final = "varies_by_storage_class"
_ARCHIVES: Final = ("GLACIER", "DEEP_ARCHIVE")


class Action(enum.StrEnum):
    EXPIRE = "expire"  # delete the current object; a versioned bucket gets a delete marker instead
    DELETE_VERSION = "delete version"  # permanently delete a noncurrent version
    DELETE_MARKER = "delete marker"  # remove a delete marker that is the only version of its key
    ABORT_UPLOAD = "abort upload"
    TRANSITION = "move"  # move to another storage class


@frozen_dataclass
class Filter:
    """The filter of a lifecycle rule. An object must meet all conditions, and both size bounds are exclusive.

    `is_combined` only records that the filter was written with an And element.
    """

    prefix: str | None = None
    tags: Tags = ()
    larger_than_bytes: int | None = None
    smaller_than_bytes: int | None = None
    is_combined: bool = False

    @property
    def names_size(self) -> bool:
        return self.larger_than_bytes is not None or self.smaller_than_bytes is not None

    def takes(self, key: str, size_bytes: int, tags: Tags) -> bool:
        return (
            key.startswith(self.prefix or "")
            and (self.larger_than_bytes is None or size_bytes > self.larger_than_bytes)
            and (self.smaller_than_bytes is None or size_bytes < self.smaller_than_bytes)
            and (not self.tags or set(self.tags) <= set(tags))
        )


@frozen_dataclass
class Transition:
    """A lifecycle action that moves an object to another storage class, after a number of days or on a date.

    For a noncurrent version, the days are counted from the creation of the next newer version. If the field
    `newer_noncurrent` is N, the N most recent noncurrent versions are not moved.
    """

    storage_class: str
    days: int | None = None
    date_ms: int | None = None
    newer_noncurrent: int | None = None


@frozen_dataclass
class Rule:
    """One lifecycle rule. If the rule does not use an action, that action's fields are None or empty.

    The field `has_old_form` is true if the client wrote the key prefix directly in the rule instead of in a Filter
    element.

    The field `newer_noncurrent` is the number of noncurrent versions to keep. As a MinIO extension, it may be set
    without `noncurrent_days`. Any versions beyond that number then expire immediately.
    """

    id: str
    is_enabled: bool
    filter: Filter = Filter()
    has_old_form: bool = False
    expiration_days: int | None = None
    expiration_date_ms: int | None = None
    deletes_lone_markers: bool | None = None
    noncurrent_days: int | None = None
    newer_noncurrent: int | None = None
    abort_days: int | None = None
    transitions: tuple[Transition, ...] = ()
    noncurrent_transitions: tuple[Transition, ...] = ()


@frozen_dataclass
class Configuration:
    """A bucket's lifecycle rules.

    The field `small_objects` restricts the transitions of objects smaller than 128 KiB:

     * ALL_CLASSES: they are never moved.
     * BY_CLASS: they can be moved only to the archive classes.

    This restriction does not apply to a rule that has a size filter.
    """

    rules: tuple[Rule, ...]
    small_objects: str = ALL_CLASSES

    @property
    def enabled(self) -> Iterator[Rule]:
        return (rule for rule in self.rules if rule.is_enabled)


class VersionPosition(NamedTuple):
    """A version's position in the history of its object key. The fields are:

    * `superseded_ms`: when the next newer version was created, or None for the current version.
    * `newer_noncurrent`: the number of noncurrent versions that are newer than this version. Delete markers count only
      if this version is one too.
    * `is_alone`: true if the key has no other version.
    """

    superseded_ms: int | None = None
    newer_noncurrent: int = 0
    is_alone: bool = False


class Verdict(NamedTuple):
    """An action that a lifecycle rule takes on a version or an upload, and the time when the action becomes due.

    If the field `newer_noncurrent` is N, the action applies to a version only while at least N noncurrent versions are
    newer than that version.
    """

    due_ms: int
    action: Action
    rule_id: str
    storage_class: str = ""
    newer_noncurrent: int = 0


# -- Evaluation ----------------------------------------------------------------------------------------------------


def due_after(since_ms: int, days: int, day_ms: int = DAY_MS) -> int:
    """Add `days` days to the time `since_ms`, and return the result rounded up to midnight UTC."""
    return -(-(since_ms + days * day_ms) // day_ms) * day_ms


def verdicts(
    configuration: Configuration, version: Version, standing: VersionPosition, day_ms: int = DAY_MS
) -> list[Verdict]:
    """Return every action that the enabled lifecycle rules prescribe for a version, in the order of the rules.

    The result includes actions that are not due yet.
    """
    found: list[Verdict] = []
    for rule in configuration.enabled:
        if version.is_delete_marker:
            found += _on_marker(rule, version, standing, day_ms)
        elif rule.filter.takes(version.key, version.size_bytes, version.tags):
            if standing.superseded_ms is None:
                found += _on_current(rule, version.modified_ms, day_ms)
            else:
                found += _on_noncurrent(rule, standing.superseded_ms, standing, day_ms)
            found += _transitions(configuration, rule, version, standing, day_ms)
    return found


def due_verdict(found: Iterable[Verdict], storage_class: str, now_ms: int) -> Verdict | None:
    """Choose which of a version's lifecycle actions to take now, or return None if none is due.

    A deletion takes precedence. Otherwise, choose the transition that became due most recently. If that transition
    leads to `storage_class`, the version's current class, return None.
    """
    due = [each for each in found if each.due_ms <= now_ms]
    deletion = min((each for each in due if each.action is not Action.TRANSITION), default=None)
    if deletion is not None:
        return deletion
    move = max(due, default=None, key=lambda each: each.due_ms)
    return None if move is None or move.storage_class == storage_class else move


def expiration(
    configuration: Configuration, key: str, size_bytes: int, tags: Tags, modified_ms: int, day_ms: int = DAY_MS
) -> Verdict | None:
    """Return when a current object expires and by which rule, for the x-amz-expiration header."""
    return min(
        (
            verdict
            for rule in configuration.enabled
            if rule.filter.takes(key, size_bytes, tags)
            for verdict in _on_current(rule, modified_ms, day_ms)
        ),
        default=None,
    )


def upload_abort(configuration: Configuration, upload: Upload, day_ms: int = DAY_MS) -> Verdict | None:
    """Return when an incomplete multipart upload will be aborted, and by which rule."""
    return min(
        (
            Verdict(due_after(upload.created_ms, rule.abort_days, day_ms), Action.ABORT_UPLOAD, rule.id)
            for rule in configuration.enabled
            if rule.abort_days is not None and upload.key.startswith(rule.filter.prefix or "")
        ),
        default=None,
    )


def _on_current(rule: Rule, modified_ms: int, day_ms: int) -> Iterator[Verdict]:
    due_ms = rule.expiration_date_ms
    if rule.expiration_days is not None:
        due_ms = due_after(modified_ms, rule.expiration_days, day_ms)
    if due_ms is not None:
        yield Verdict(due_ms, Action.EXPIRE, rule.id)


def _on_noncurrent(rule: Rule, superseded_ms: int, standing: VersionPosition, day_ms: int) -> Iterator[Verdict]:
    kept = rule.newer_noncurrent or 0
    days = rule.noncurrent_days
    if (days is not None or kept) and standing.newer_noncurrent >= kept:
        due_ms = superseded_ms if days is None else due_after(superseded_ms, days, day_ms)
        yield Verdict(due_ms, Action.DELETE_VERSION, rule.id, newer_noncurrent=kept)


def _on_marker(rule: Rule, marker: Version, standing: VersionPosition, day_ms: int) -> Iterator[Verdict]:
    """Yield a rule's actions on a delete marker. Rules that filter on tags or size never match a marker."""
    if rule.filter.tags or rule.filter.names_size or not marker.key.startswith(rule.filter.prefix or ""):
        return
    if standing.superseded_ms is not None:
        yield from _on_noncurrent(rule, standing.superseded_ms, standing, day_ms)
    elif standing.is_alone:
        if rule.deletes_lone_markers:
            yield Verdict(marker.modified_ms, Action.DELETE_MARKER, rule.id)
        for verdict in _on_current(rule, marker.modified_ms, day_ms):
            yield verdict._replace(action=Action.DELETE_MARKER)


def _transitions(
    configuration: Configuration, rule: Rule, version: Version, standing: VersionPosition, day_ms: int
) -> Iterator[Verdict]:
    is_small = version.size_bytes < SMALL_MAX_BYTES and not rule.filter.names_size
    is_current = standing.superseded_ms is None
    since_ms = version.modified_ms if standing.superseded_ms is None else standing.superseded_ms
    for each in rule.transitions if is_current else rule.noncurrent_transitions:
        if is_small and not (configuration.small_objects == BY_CLASS and each.storage_class in _ARCHIVES):
            continue
        if standing.newer_noncurrent < (each.newer_noncurrent or 0):
            continue
        due_ms = each.date_ms if each.days is None else due_after(since_ms, each.days, day_ms)
        if due_ms is not None:
            yield Verdict(due_ms, Action.TRANSITION, rule.id, each.storage_class)


# -- Validation ----------------------------------------------------------------------------------------------------


def check(configuration: Configuration) -> None:
    """Validate a lifecycle configuration. Raises: InvalidArgument or InvalidRequest, as AWS does."""
    ids: set[str] = set()
    if len(configuration.rules) > RULES_MAX:
        raise InvalidRequest(f"A lifecycle configuration can have {RULES_MAX} rules at most.")
    for number, rule in enumerate(configuration.rules, 1):
        with naming_rule(number, rule.id):
            if len(rule.id) > ID_MAX:
                raise InvalidArgument.about("ID", rule.id, f"ID length should not exceed allowed limit of {ID_MAX}")
            if rule.id in ids:
                raise InvalidArgument.about(
                    "ID", rule.id, "Rule ID must be unique. Found same ID for more than one rule"
                )
            ids.add(rule.id)
            _check_filter(rule)
            _check_numbers(rule)
            _check_order(rule)


@contextmanager
def naming_rule(number: int, rule_id: str) -> Iterator[None]:
    """Begin the message of any S3Error with the rule's position, counted from 1, and its id if it has one."""
    try:
        yield
    except S3Error as error:
        name = f" ({rule_id[:ID_MAX]!r})" if rule_id else ""
        error.message = f"Rule {number}{name}: {error.message}"
        error.args = (error.message,)
        raise


def _check_filter(rule: Rule) -> None:
    has_expiration = (rule.expiration_days, rule.expiration_date_ms, rule.deletes_lone_markers) != (None, None, None)
    expires_noncurrent = rule.noncurrent_days or rule.newer_noncurrent
    if not (has_expiration or expires_noncurrent or rule.abort_days or rule.transitions or rule.noncurrent_transitions):
        raise InvalidRequest("At least one action needs to be specified in a rule")
    for action, is_there in (
        ("AbortIncompleteMultipartUpload", rule.abort_days is not None),
        ("ExpiredObjectDeleteMarker", rule.deletes_lone_markers is not None),
    ):
        if is_there and rule.filter.tags:
            raise InvalidRequest(f"{action} cannot be specified with Tags.")
        if is_there and rule.filter.names_size:
            raise InvalidRequest(f"{action} cannot be specified with Object Size.")
    smaller, larger = rule.filter.smaller_than_bytes, rule.filter.larger_than_bytes
    if smaller is not None and larger is not None and smaller <= larger:
        raise InvalidRequest("ObjectSizeLessThan must be greater than ObjectSizeGreaterThan")


def _check_numbers(rule: Rule) -> None:
    for name, number in (
        ("'Days' for Expiration action", rule.expiration_days),
        ("'NoncurrentDays' for NoncurrentVersionExpiration action", rule.noncurrent_days),
        ("'DaysAfterInitiation' for AbortIncompleteMultipartUpload action", rule.abort_days),
        *(("'NewerNoncurrentVersions'", each) for each in _kept(rule)),
    ):
        if number is not None and number < 1:
            raise InvalidArgument.about("Days", str(number), f"{name} must be a positive integer")
    if any((kept or 0) > NEWER_NONCURRENT_MAX for kept in _kept(rule)):
        raise InvalidArgument.about(
            "NewerNoncurrentVersions", rule.id, f"'NewerNoncurrentVersions' must be {NEWER_NONCURRENT_MAX} at most"
        )
    if rule.has_old_form and any(_kept(rule)):
        raise InvalidRequest("NewerNoncurrentVersions needs a rule with a Filter.")
    for date_ms in (rule.expiration_date_ms, *(each.date_ms for each in rule.transitions)):
        if date_ms is not None and date_ms % DAY_MS:
            raise InvalidArgument.about("Date", str(date_ms), "'Date' must be at midnight GMT")


def _kept(rule: Rule) -> Sequence[int | None]:
    return (rule.newer_noncurrent, *(each.newer_noncurrent for each in rule.noncurrent_transitions))


def _check_order(rule: Rule) -> None:
    """Check that a rule's transitions come before its expiration. Like AWS, reject a mixture of dates and days."""
    by_date = {each.days is None for each in rule.transitions}
    if rule.expiration_days is not None or rule.expiration_date_ms is not None:
        by_date.add(rule.expiration_days is None)
    if len(by_date) > 1:
        raise InvalidRequest("Found mixed 'Date' and 'Days' based Expiration and Transition actions in a rule")
    for moves, end, name in (
        (rule.transitions, rule.expiration_days, "'Days' in the Expiration action"),
        (
            rule.noncurrent_transitions, rule.noncurrent_days,
            "'NoncurrentDays' in the NoncurrentVersionExpiration action",
        ),
    ):  # fmt: skip
        if end is not None and any((each.days or 0) >= end for each in moves):
            raise InvalidArgument.about("Days", str(end), f"{name} must be greater than that of a transition")
    end = rule.expiration_date_ms
    if end is not None and any((each.date_ms or 0) >= end for each in rule.transitions):
        raise InvalidArgument.about(
            "Date", str(end), "'Date' in the Expiration action must be later than that of a transition"
        )


# -- Serialisation -------------------------------------------------------------------------------------------------


def dump(configuration: Configuration) -> str:
    """Return the JSON that is stored with the bucket. Empty fields are omitted."""
    rules = [_non_empty_fields(rule) for rule in configuration.rules]
    return json.dumps([configuration.small_objects, rules], separators=(",", ":"), ensure_ascii=False)


@sized_cache(RULES_MAX_BYTES)
def load(text: str) -> Configuration:
    """Parse the output of `dump`. Raises: ValueError, TypeError or KeyError for any other input."""
    small_objects, rules = json.loads(text)
    return Configuration(tuple(map(_rule, rules)), small_objects)


def _non_empty_fields(value: Any) -> dict[str, Any]:
    """Return the non-empty fields of a dataclass as a dict, converting nested dataclasses too."""
    fields: dict[str, Any] = {}
    for name in value.__dataclass_fields__:
        field = getattr(value, name)
        if isinstance(field, Filter):
            field = _non_empty_fields(field)
        elif isinstance(field, tuple) and field and isinstance(field[0], Transition):
            field = [_non_empty_fields(each) for each in field]
        if field not in (None, (), {}):
            fields[name] = field
    return fields


def _rule(fields: dict[str, Any]) -> Rule:
    described = dict(fields.get("filter", {}))
    described["tags"] = tuple((name, value) for name, value in described.get("tags", ()))
    moves = {
        name: tuple(Transition(**each) for each in fields.get(name, ()))
        for name in ("transitions", "noncurrent_transitions")
    }
    return Rule(**{**fields, "filter": Filter(**described), **moves})
