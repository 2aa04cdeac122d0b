"""Read and render LifecycleConfiguration."""

from __future__ import annotations

import base64
import secrets

from bleepstore.domain.config.lifecycle import ALL_CLASSES, Configuration, Filter, Rule, Transition, naming_rule
from bleepstore.domain.dates import iso_date, parse_date
from bleepstore.domain.errors import MalformedXML, S3NotImplemented
from bleepstore.domain.xml_text import boolean, document, element, given, nested, tag_elements
from bleepstore.s3.xml import lifecycle_json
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
_REPEATED = frozenset({"NoncurrentVersionTransition", "Tag", "Transition"})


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
    return _configuration(*lifecycle_json.as_xml(text))


def _configuration(root: Element, small_objects: str) -> Configuration:
    # If a Filter or Prefix outside a Rule were ignored, the rules would apply to the whole bucket.
    if root.all("Filter") or root.all("Prefix"):
        raise MalformedXML("A Filter or Prefix must be inside a rule.")
    rules = []
    for number, rule in enumerate(root.all("Rule"), 1):
        with naming_rule(number, next((each.text.strip() for each in rule.all("ID")), "")):
            rules.append(_rule(rule))
    if not rules:
        raise MalformedXML("A lifecycle configuration needs at least one rule (Rule in XML, Rules in JSON).")
    return Configuration(tuple(rules), small_objects)


def _rule(rule: Element) -> Rule:
    _check_fields(rule, _RULE_ELEMENTS)
    status, prefix, filter_ = rule.word("Status"), rule.child("Prefix"), rule.child("Filter")
    if status not in ("Enabled", "Disabled"):
        raise MalformedXML("Status must be Enabled or Disabled.")
    if prefix is not None and filter_ is not None:
        raise MalformedXML("A rule has either a Prefix or a Filter. Move the Prefix into the Filter.")
    expiration, noncurrent = rule.child("Expiration"), rule.child("NoncurrentVersionExpiration")
    abort = rule.child("AbortIncompleteMultipartUpload")
    days, date_ms, deletes_lone_markers = (None, None, None) if expiration is None else _expiration(expiration)
    noncurrent_days, newer_noncurrent = (None, None) if noncurrent is None else _noncurrent_expiration(noncurrent)
    return Rule(
        id=rule.word("ID") or base64.b64encode(secrets.token_bytes(36)).decode(),
        is_enabled=status == "Enabled",
        filter=Filter(_text(prefix)) if prefix is not None else _filter(filter_),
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
    _check_fields(expiration, _EXPIRATION_ELEMENTS)
    days, date_ms = _number(expiration, "Days"), _date_ms(expiration)
    marker = expiration.word("ExpiredObjectDeleteMarker")
    if [days, date_ms, marker].count(None) != 2:
        raise MalformedXML("Expiration needs exactly one of Days, Date and ExpiredObjectDeleteMarker.")
    if marker not in (None, "true", "false"):
        raise MalformedXML("ExpiredObjectDeleteMarker in Expiration must be true or false.")
    return days, date_ms, None if marker is None else marker == "true"


def _noncurrent_expiration(expiration: Element) -> tuple[int | None, int | None]:
    """Parse a NoncurrentVersionExpiration element and return its NoncurrentDays and NewerNoncurrentVersions.

    AWS requires NoncurrentDays. Like MinIO, this server accepts either value without the other.
    """
    _check_fields(expiration, _NONCURRENT_ELEMENTS)  # a misspelt NoncurrentDays must not be treated as absent
    days, kept = _number(expiration, "NoncurrentDays"), _number(expiration, "NewerNoncurrentVersions")
    if days is None and kept is None:
        raise MalformedXML("NoncurrentVersionExpiration needs NoncurrentDays or NewerNoncurrentVersions.")
    return days, kept


def _filter(filter_: Element | None) -> Filter:
    """Read a Filter, which has at most one condition, or several inside an And element.

    As with MinIO, a rule without a Filter matches every object.
    """
    if filter_ is None:
        # Use an empty prefix, because minio-py cannot parse an empty Filter element in a response.
        return Filter(prefix="")
    combined = _child(filter_, "And")
    conditions = filter_ if combined is None else combined
    _check_fields(conditions, _CONDITIONS)
    if len(filter_.children) > 1:
        raise MalformedXML("A Filter has one condition. Put several inside an And.")
    # Bare text is probably a prefix without its Prefix element. It must not be treated as an empty filter.
    if conditions.text.strip():
        raise MalformedXML(f"{conditions.name} has bare text. Put a prefix inside a Prefix.")
    prefix = conditions.child("Prefix")
    return Filter(
        prefix=None if prefix is None else _text(prefix),
        tags=tuple((_required_text(tag, "Key"), _required_text(tag, "Value")) for tag in conditions.all("Tag")),
        larger_than_bytes=_number(conditions, "ObjectSizeGreaterThan", 1 << 50),
        smaller_than_bytes=_number(conditions, "ObjectSizeLessThan", 1 << 50),
        is_combined=combined is not None,
    )


def _text(field: Element) -> str:
    # An element with children has no text. Such a Prefix would be read as empty, and match every object.
    if field.children:
        raise MalformedXML(f"{field.name} must be text.")
    return field.text


def _required_text(parent: Element, name: str) -> str:
    if (child := _child(parent, name)) is None:
        raise MalformedXML(f"{parent.name} needs {name}.")
    return _text(child)


def _transition(transition: Element) -> Transition:
    _check_fields(transition, _TRANSITION_ELEMENTS)  # a misspelt Days must not be treated as absent
    days, date_ms = _number(transition, "Days"), _date_ms(transition)
    if date_ms is None:
        days = days or 0  # MinIO's clients omit a zero
    elif days == 0:
        days = None  # newer versions of minio-go send a zero beside the date
    elif days is not None:
        raise MalformedXML("A Transition has either Days or a Date.")
    return Transition(_required_text(transition, "StorageClass").strip(), days, date_ms)


def _noncurrent_transition(transition: Element) -> Transition:
    _check_fields(transition, _NONCURRENT_ELEMENTS | {"StorageClass"})
    return Transition(
        _required_text(transition, "StorageClass").strip(),
        _number(transition, "NoncurrentDays") or 0,
        newer_noncurrent=_number(transition, "NewerNoncurrentVersions"),
    )


def _check_fields(parent: Element, known: frozenset[str]) -> None:
    """Reject a child that is not `known`, or that may appear only once and is repeated."""
    for child in parent.children:
        if child.name not in known:
            raise S3NotImplemented(
                f"Unknown field {child.name} in {parent.name}. The known fields are {', '.join(sorted(known))}."
            )
    for name in known - _REPEATED:
        _child(parent, name)


def _child(parent: Element, name: str) -> Element | None:
    found = parent.all(name)
    if len(found) > 1:
        raise MalformedXML(f"{name} is given twice in {parent.name}.")
    return found[0] if found else None


def _date_ms(parent: Element) -> int | None:
    text = parent.word("Date")
    if text is None:
        return None
    moment_s = parse_date(text)
    if moment_s is None:
        raise MalformedXML(f"Date in {parent.name} must be a date such as 2030-01-31T00:00:00Z.")
    return moment_s * 1_000


def _required(parent: Element, name: str) -> int:
    number = _number(parent, name)
    if number is None:
        raise MalformedXML(f"{parent.name} needs {name}.")
    return number


def _number(parent: Element, name: str, maximum: int = NUMBER_MAX) -> int | None:
    """Return the integer in the child element `name`, or None if there is no such child.

    Zero and negative values are returned unchanged. `lifecycle.check` validates them later.
    """
    if (child := _child(parent, name)) is None:
        return None
    text = child.text.strip()
    digits = text.removeprefix("-")
    if not (digits.isascii() and digits.isdigit() and len(digits) < 20 and int(digits) <= maximum):
        raise MalformedXML(f"{name} in {parent.name} must be a whole number of at most {maximum}.")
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
