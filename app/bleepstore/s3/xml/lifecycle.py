"""Read and render LifecycleConfiguration."""

from __future__ import annotations

import base64
import json
import secrets

from bleepstore.domain.config.lifecycle import ALL_CLASSES, Configuration, Filter, Rule, Transition
from bleepstore.domain.dates import iso_date, parse_date
from bleepstore.domain.errors import MalformedXML, S3NotImplemented
from bleepstore.s3.xml.text import boolean, document, element, given, nested, tag_elements
from bleepstore.s3.xml.tree import Element, parse

LIFECYCLE_MAX_BYTES = 2 << 20  # enough for 1,000 rules with long prefixes and ten tags each
ELEMENTS_MAX = 60_000
NUMBER_MAX = 2_147_483_647

_RULE_ELEMENTS = frozenset(
    {
        "AbortIncompleteMultipartUpload",
        "Expiration",
        "Filter",
        "ID",
        "NoncurrentVersionExpiration",
        "NoncurrentVersionTransition",
        "Prefix",
        "Status",
        "Transition",
    }
)
_EXPIRATION_ELEMENTS = frozenset({"Date", "Days", "ExpiredObjectDeleteMarker"})
_NONCURRENT_ELEMENTS = frozenset({"NewerNoncurrentVersions", "NoncurrentDays"})
_TRANSITION_ELEMENTS = frozenset({"Date", "Days", "StorageClass"})
_CONDITIONS = frozenset({"ObjectSizeGreaterThan", "ObjectSizeLessThan", "Prefix", "Tag"})


def read_lifecycle(body: bytes, small_objects: str = ALL_CLASSES) -> Configuration:
    """Read LifecycleConfiguration. Rules without an ID get a random one.

    An unknown element in a rule is rejected: ignoring it could make the rule delete more than was intended.
    Raises: MalformedXML, S3NotImplemented.
    """
    return _configuration(parse(body, "LifecycleConfiguration", LIFECYCLE_MAX_BYTES, ELEMENTS_MAX), small_objects)


def read_lifecycle_json(text: str) -> Configuration:
    """Read a lifecycle configuration in the JSON format of `aws s3api`.

    Raises: MalformedXML, S3NotImplemented, ValueError.
    """
    return _configuration(_element("LifecycleConfiguration", json.loads(text)), ALL_CLASSES)


# Maps each list in the JSON format to the name of its repeated XML element.
_LISTS = {
    "Rules": "Rule",
    "Transitions": "Transition",
    "NoncurrentVersionTransitions": "NoncurrentVersionTransition",
    "Tags": "Tag",
}


def _element(name: str, value: object) -> Element:
    node = Element(name, "")
    if not isinstance(value, dict):
        node.text = str(value).lower() if isinstance(value, bool) else str(value)
        return node
    for field, content in value.items():
        for each in content if isinstance(content, list) else [content]:
            node.add(_element(_LISTS.get(str(field), str(field)), each))
    return node


def _configuration(root: Element, small_objects: str) -> Configuration:
    rules = tuple(map(_rule, root.all("Rule")))
    # Reject a Filter or Prefix outside a Rule. If it were ignored, the rules would apply to the whole bucket.
    if not rules or root.all("Filter") or root.all("Prefix"):
        raise MalformedXML
    return Configuration(rules, small_objects)


def _rule(rule: Element) -> Rule:
    _reject_unknown(rule, _RULE_ELEMENTS)
    status, prefix, filter_ = rule.word("Status"), rule.child("Prefix"), rule.child("Filter")
    if status not in ("Enabled", "Disabled") or (prefix is not None and filter_ is not None):
        raise MalformedXML
    expiration, noncurrent = rule.child("Expiration"), rule.child("NoncurrentVersionExpiration")
    abort = rule.child("AbortIncompleteMultipartUpload")
    days, date_ms, deletes_lone_markers = (None, None, None) if expiration is None else _expiration(expiration)
    noncurrent_days, newer_noncurrent = (None, None) if noncurrent is None else _noncurrent_expiration(noncurrent)
    return Rule(
        id=rule.word("ID") or base64.b64encode(secrets.token_bytes(36)).decode(),
        is_enabled=status == "Enabled",
        filter=Filter(_prefix(prefix)) if prefix is not None else _filter(filter_),
        has_old_form=prefix is not None,
        expiration_days=days,
        expiration_date_ms=date_ms,
        deletes_lone_markers=deletes_lone_markers,
        noncurrent_days=noncurrent_days,
        newer_noncurrent=newer_noncurrent,
        abort_days=None if abort is None else _required(abort, "DaysAfterInitiation"),
        transitions=tuple(map(_transition, rule.all("Transition"))),
        noncurrent_transitions=tuple(map(_noncurrent_transition, rule.all("NoncurrentVersionTransition"))),
    )


def _expiration(expiration: Element) -> tuple[int | None, int | None, bool | None]:
    """Parse an Expiration element and return its Days, Date and ExpiredObjectDeleteMarker.

    The element must have exactly one of the three. The other two are returned as None.
    """
    _reject_unknown(expiration, _EXPIRATION_ELEMENTS)
    days, date_ms = _number(expiration, "Days"), _date_ms(expiration)
    marker = expiration.word("ExpiredObjectDeleteMarker")
    if [days, date_ms, marker].count(None) != 2 or marker not in (None, "true", "false"):
        raise MalformedXML
    return days, date_ms, None if marker is None else marker == "true"


def _noncurrent_expiration(expiration: Element) -> tuple[int | None, int | None]:
    """Parse a NoncurrentVersionExpiration element and return its NoncurrentDays and NewerNoncurrentVersions.

    AWS requires NoncurrentDays. Like MinIO, this server accepts either value without the other.
    """
    _reject_unknown(expiration, _NONCURRENT_ELEMENTS)  # a misspelt NoncurrentDays must not be treated as absent
    days, kept = _number(expiration, "NoncurrentDays"), _number(expiration, "NewerNoncurrentVersions")
    if days is None and kept is None:
        raise MalformedXML
    return days, kept


def _filter(filter_: Element | None) -> Filter:
    """Read a Filter, which has at most one condition, or several inside an And element.

    As with MinIO, a rule without a Filter matches every object.
    """
    if filter_ is None:
        # Use an empty prefix, because minio-py cannot parse an empty Filter element in a response.
        return Filter(prefix="")
    combined = filter_.child("And")
    conditions = filter_ if combined is None else combined
    _reject_unknown(conditions, _CONDITIONS)
    # Bare text is probably a prefix without its Prefix element. It must not be treated as an empty filter.
    if len(filter_.children) > 1 or conditions.text.strip():
        raise MalformedXML
    prefix = conditions.child("Prefix")
    return Filter(
        prefix=None if prefix is None else _prefix(prefix),
        tags=tuple((tag.require("Key").text, tag.require("Value").text) for tag in conditions.all("Tag")),
        larger_than_bytes=_number(conditions, "ObjectSizeGreaterThan", 1 << 50),
        smaller_than_bytes=_number(conditions, "ObjectSizeLessThan", 1 << 50),
        is_combined=combined is not None,
    )


def _prefix(prefix: Element) -> str:
    # A Prefix with child elements would be read as an empty prefix, which would match every object.
    if prefix.children:
        raise MalformedXML
    return prefix.text


def _transition(transition: Element) -> Transition:
    _reject_unknown(transition, _TRANSITION_ELEMENTS)  # a misspelt Days must not be treated as absent
    days, date_ms = _number(transition, "Days"), _date_ms(transition)
    if date_ms is None:
        days = days or 0  # MinIO's clients omit a zero
    elif days == 0:
        days = None  # newer versions of minio-go send a zero beside the date
    elif days is not None:
        raise MalformedXML("A Transition has either Days or a Date.")
    return Transition(transition.require("StorageClass").text.strip(), days, date_ms)


def _noncurrent_transition(transition: Element) -> Transition:
    _reject_unknown(transition, _NONCURRENT_ELEMENTS | {"StorageClass"})
    return Transition(
        transition.require("StorageClass").text.strip(),
        _number(transition, "NoncurrentDays") or 0,
        newer_noncurrent=_number(transition, "NewerNoncurrentVersions"),
    )


def _reject_unknown(parent: Element, known: frozenset[str]) -> None:
    for child in parent.children:
        if child.name not in known:
            raise S3NotImplemented(
                f"Unknown field {child.name} in {parent.name}. The known fields are {', '.join(sorted(known))}."
            )


def _date_ms(parent: Element) -> int | None:
    text = parent.word("Date")
    if text is None:
        return None
    moment_s = parse_date(text)
    if moment_s is None:
        raise MalformedXML
    return moment_s * 1_000


def _required(parent: Element, name: str) -> int:
    number = _number(parent, name)
    if number is None:
        raise MalformedXML
    return number


def _number(parent: Element, name: str, maximum: int = NUMBER_MAX) -> int | None:
    """Return the integer in the child element `name`, or None if there is no such child.

    Zero and negative values are returned unchanged. `lifecycle.check` validates them later.
    """
    text = parent.word(name)
    if text is None:
        return None
    digits = text.removeprefix("-")
    if not (digits.isascii() and digits.isdigit() and len(digits) < 20 and int(digits) <= maximum):
        raise MalformedXML
    return int(text)


# -- rendering -----------------------------------------------------------------------------------------------------


def lifecycle_configuration(configuration: Configuration) -> bytes:
    return document("LifecycleConfiguration", *map(_rendered, configuration.rules))


def _rendered(rule: Rule) -> str:
    where = element("Prefix", rule.filter.prefix or "") if rule.has_old_form else _rendered_filter(rule.filter)
    lone = "" if rule.deletes_lone_markers is None else boolean("ExpiredObjectDeleteMarker", rule.deletes_lone_markers)
    noncurrent = given("NoncurrentDays", rule.noncurrent_days) + given("NewerNoncurrentVersions", rule.newer_noncurrent)
    return nested(
        "Rule",
        element("ID", rule.id),
        where,
        element("Status", "Enabled" if rule.is_enabled else "Disabled"),
        *(nested("Transition", _move("Days", each)) for each in rule.transitions),
        *(nested("NoncurrentVersionTransition", _move("NoncurrentDays", each)) for each in rule.noncurrent_transitions),
        nested("Expiration", given("Days", rule.expiration_days), _given_date(rule.expiration_date_ms), lone),
        nested("NoncurrentVersionExpiration", noncurrent),
        nested("AbortIncompleteMultipartUpload", given("DaysAfterInitiation", rule.abort_days)),
    )


def _move(days_name: str, move: Transition) -> str:
    when = given(days_name, move.days) + _given_date(move.date_ms)
    return when + given("NewerNoncurrentVersions", move.newer_noncurrent) + element("StorageClass", move.storage_class)


def _rendered_filter(filter_: Filter) -> str:
    conditions = (
        given("Prefix", filter_.prefix)
        + tag_elements(filter_.tags)
        + given("ObjectSizeGreaterThan", filter_.larger_than_bytes)
        + given("ObjectSizeLessThan", filter_.smaller_than_bytes)
    )
    return f"<Filter>{nested('And', conditions) if filter_.is_combined else conditions}</Filter>"


def _given_date(date_ms: int | None) -> str:
    return "" if date_ms is None else f"<Date>{iso_date(date_ms)}</Date>"
