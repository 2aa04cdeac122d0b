"""Read and render Object Lock documents: the bucket configuration, and a version's retention and legal hold."""

from __future__ import annotations

from bleepstore.domain.dates import iso_date
from bleepstore.domain.errors import MalformedXML, S3NotImplemented
from bleepstore.domain.object_lock import MODES, Configuration, Retention
from bleepstore.domain.xml_text import document, element
from bleepstore.s3.xml.tree import Element, parse

NUMBER_DIGITS_MAX = 9


def read_object_lock(body: bytes) -> Configuration:
    """Parse an ObjectLockConfiguration XML document. Raises: MalformedXML, S3NotImplemented."""
    root = parse(body, "ObjectLockConfiguration")
    if root.word("ObjectLockEnabled") != "Enabled":
        raise MalformedXML
    rule = root.child("Rule")
    return Configuration(None if rule is None else _retention(rule.require("DefaultRetention")))


def _retention(given: Element) -> Retention:
    _reject_event_hold(given, "DefaultEventHold")
    mode, days, years = given.word("Mode"), given.word("Days"), given.word("Years")
    if mode not in MODES or (days is None) == (years is None):
        raise MalformedXML
    return Retention(mode, _number(days), _number(years))


def _reject_event_hold(parent: Element, *names: str) -> None:
    """Raise S3NotImplemented if `parent` has any of the child elements `names`, which request an event hold.

    Event holds are not implemented. Ignoring one would silently leave the object unprotected.
    """
    if any(parent.child(name) is not None for name in names):
        raise S3NotImplemented("Event holds are not implemented.")


def _number(text: str | None) -> int | None:
    if text is None:
        return None
    digits = text.removeprefix("-")
    if not (digits.isascii() and digits.isdigit() and len(digits) <= NUMBER_DIGITS_MAX):
        raise MalformedXML
    return int(text)


def read_retention(body: bytes) -> tuple[str | None, str | None]:
    """Parse a Retention XML document, and return its mode and date, or (None, None) if the document is empty.

    Raises: MalformedXML, S3NotImplemented.
    """
    root = parse(body, "Retention")
    _reject_event_hold(root, "EventHold", "EventHoldDuration")
    mode, until = root.word("Mode"), root.word("RetainUntilDate")
    if (mode is None) != (until is None) or mode not in (None, *MODES):
        raise MalformedXML
    return mode, until


def read_legal_hold(body: bytes) -> bool:
    """Parse a LegalHold XML document, and return whether it turns the legal hold on. Raises: MalformedXML."""
    status = parse(body, "LegalHold").word("Status")
    if status not in ("ON", "OFF"):
        raise MalformedXML
    return status == "ON"


def object_lock_configuration(configuration: Configuration) -> bytes:
    retention = configuration.retention
    rule = ""
    if retention is not None:
        period = f"<Days>{retention.days}</Days>" if retention.years is None else f"<Years>{retention.years}</Years>"
        rule = f"<Rule><DefaultRetention><Mode>{retention.mode}</Mode>{period}</DefaultRetention></Rule>"
    return document("ObjectLockConfiguration", "<ObjectLockEnabled>Enabled</ObjectLockEnabled>", rule)


def retention(mode: str, until_ms: int) -> bytes:
    return document("Retention", element("Mode", mode), element("RetainUntilDate", iso_date(until_ms)))


def legal_hold(*, is_on: bool) -> bytes:
    return document("LegalHold", f"<Status>{'ON' if is_on else 'OFF'}</Status>")
