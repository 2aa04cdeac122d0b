"""Read and render NotificationConfiguration."""

from __future__ import annotations

from collections.abc import Sequence

from bleepstore.domain.config.notifications import FUNCTION, QUEUE, TOPIC, Rule, check_rules, new_rule, without_repeats
from bleepstore.domain.errors import MalformedXML, S3NotImplemented
from bleepstore.domain.xml_text import document, element, nested
from bleepstore.s3.xml.tree import Element, parse

ELEMENTS_MAX = 10_000  # enough for the most rules, each with every event

_ROOT = "NotificationConfiguration"
_ARN_ELEMENTS = {f"{name}Configuration": name for name in (QUEUE, TOPIC, FUNCTION)}


def read_notification(body: bytes) -> list[Rule]:
    """Parse and check NotificationConfiguration. The rules have no targets yet, and some may have no id.

    Raises: MalformedXML, InvalidArgument, S3NotImplemented.
    """
    root = parse(body, _ROOT, max_elements=ELEMENTS_MAX)
    rules = without_repeats([_rule(each) for each in root.children])
    check_rules(rules)
    return rules


def _rule(configuration: Element) -> Rule:
    if configuration.name == "EventBridgeConfiguration":
        raise S3NotImplemented("EventBridge is not implemented. Send the events to a queue or a topic.")
    # Ignoring a misspelt element would remove the bucket's rules, or the filter of one rule.
    arn_element = _ARN_ELEMENTS.get(configuration.name)
    if arn_element is None:
        raise MalformedXML
    _allow_only(configuration, "Id", "Event", "Filter", arn_element, "InvocationRole")
    arn = configuration.require(arn_element).text.strip()
    events = [each.text.strip() for each in configuration.all("Event")]
    return new_rule(arn_element, arn, configuration.word("Id") or "", events, _filters(configuration.child("Filter")))


def _filters(key_filter: Element | None) -> list[tuple[str, str]]:
    key = None if key_filter is None else _allow_only(key_filter, "S3Key").child("S3Key")
    rules = () if key is None else _allow_only(key, "FilterRule").children
    return [(each.require("Name").text.strip(), each.require("Value").text) for each in rules]


def _allow_only(parent: Element, *names: str) -> Element:
    if any(child.name not in names for child in parent.children):
        raise MalformedXML
    return parent


def notification_configuration(rules: Sequence[Rule]) -> bytes:
    return document(_ROOT, *map(_shown, rules))


def _shown(rule: Rule) -> str:
    filters = "".join(
        f"<FilterRule>{element('Name', name)}{element('Value', value)}</FilterRule>" for name, value in rule.filters
    )
    return nested(
        f"{rule.element}Configuration",
        element("Id", rule.id),
        element(rule.element, rule.arn),
        *(element("Event", f"s3:{event}") for event in rule.events),
        nested("Filter", nested("S3Key", filters)),
    )
