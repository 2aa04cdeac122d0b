"""Read and render ReplicationConfiguration."""

from __future__ import annotations

import base64
import secrets

from bleepstore.domain.config.replication import Configuration, Destination, Rule
from bleepstore.domain.errors import MalformedXML
from bleepstore.domain.tags import validate_tags
from bleepstore.domain.xml_text import document, element, given, nested, optional, tag_elements
from bleepstore.s3.xml.tree import Element, parse

REPLICATION_MAX_BYTES = 2 << 20
ELEMENTS_MAX = 60_000
NUMBER_MAX = 2_147_483_647

_CHILDREN = {
    "ReplicationConfiguration": {"Role", "Rule"},
    "Rule": {
        "DeleteMarkerReplication", "DeleteReplication", "Destination", "ExistingObjectReplication", "Filter", "ID",
        "Prefix", "Priority", "SourceSelectionCriteria", "Status",
    },
    "Filter": {"And", "Prefix", "Tag"},
    "And": {"Prefix", "Tag"},
    "EncryptionConfiguration": {"ReplicaKmsKeyID"},
    "SourceSelectionCriteria": {"ReplicaModifications", "SseKmsEncryptedObjects"},
    "Destination": {
        "AccessControlTranslation", "Account", "Bucket", "EncryptionConfiguration", "Metrics", "ReplicationTime",
        "StorageClass",
    },
}  # fmt: skip
_ABSENT = Element("", "")


def read_replication(body: bytes) -> Configuration:
    """Read ReplicationConfiguration. Rules without an ID get a random one.

    An unknown element is rejected: ignoring it could make a rule send more, or less, than was intended.
    Raises: MalformedXML, InvalidTag, BadRequest.
    """
    root = _checked(parse(body, "ReplicationConfiguration", REPLICATION_MAX_BYTES, ELEMENTS_MAX))
    rules = tuple(_rule(_checked(each)) for each in root.all("Rule"))
    if not rules:
        raise MalformedXML
    return Configuration(root.word("Role") or "", rules)


def _checked(parent: Element) -> Element:
    for child in parent.children:
        if child.name not in _CHILDREN.get(parent.name, (child.name,)):
            raise MalformedXML(f"{parent.name} has an unknown element, {child.name}.")
    return parent


def _part(parent: Element, name: str) -> Element:
    """Return a child element, or an empty element if there is none. MinIO's clients send empty ones instead."""
    return _checked(parent.child(name) or _ABSENT)


def _rule(rule: Element) -> Rule:
    is_enabled, has_old_form = _status(rule), rule.child("Filter") is None
    filter_, criteria = _part(rule, "Filter"), _part(rule, "SourceSelectionCriteria")
    is_combined = bool(_part(filter_, "And").children)
    conditions = _part(filter_, "And") if is_combined else rule if has_old_form else filter_
    prefix = conditions.child("Prefix")
    terms = [each for each in filter_.children if each.children or each.text.strip()]
    if is_enabled is None or len(terms) > 1 or (not has_old_form and rule.child("Prefix") is not None):
        raise MalformedXML
    tags = tuple((tag.require("Key").text, _part(tag, "Value").text) for tag in conditions.all("Tag") if tag.children)
    return Rule(
        id=rule.word("ID") or base64.b64encode(secrets.token_bytes(36)).decode(),
        is_enabled=is_enabled,
        destination=_destination(_part(rule, "Destination")),
        priority=_number(rule, "Priority"),
        prefix=None if prefix is None else prefix.text,
        tags=validate_tags(tags),
        is_combined=is_combined,
        has_old_form=has_old_form,
        delete_markers=_status(_part(rule, "DeleteMarkerReplication")),
        version_deletes=_status(_part(rule, "DeleteReplication")),
        existing_objects=_status(_part(rule, "ExistingObjectReplication")),
        kms_objects=_status(_part(criteria, "SseKmsEncryptedObjects")),
        replica_modifications=_status(_part(criteria, "ReplicaModifications")),
    )


def _destination(destination: Element) -> Destination:
    arn, owner = destination.word("Bucket"), _part(destination, "AccessControlTranslation").word("Owner")
    if not arn or owner not in (None, "Destination"):
        raise MalformedXML
    metrics, time_control = _part(destination, "Metrics"), _part(destination, "ReplicationTime")
    return Destination(
        arn=arn,
        storage_class=destination.word("StorageClass") or None,
        kms_key_id=_part(destination, "EncryptionConfiguration").word("ReplicaKmsKeyID") or None,
        drops_acl=owner is not None,
        account=destination.word("Account") or None,
        has_metrics=_status(metrics),
        metrics_minutes=_number(_part(metrics, "EventThreshold"), "Minutes"),
        has_time_control=_status(time_control),
        time_control_minutes=_number(_part(time_control, "Time"), "Minutes"),
    )


def _status(parent: Element) -> bool | None:
    status = parent.word("Status")
    if status not in (None, "", "Enabled", "Disabled"):
        raise MalformedXML("A Status is Enabled or Disabled.")
    return status == "Enabled" if status else None


def _number(parent: Element, name: str) -> int | None:
    text = parent.word(name)
    if text is not None and not (text.isascii() and text.isdigit() and len(text) <= 10 and int(text) <= NUMBER_MAX):
        raise MalformedXML(f"{name} is a number from 0 to {NUMBER_MAX}.")
    return None if text is None else int(text)


def replication_configuration(configuration: Configuration) -> bytes:
    rules = map(_shown_rule, configuration.rules)
    return document("ReplicationConfiguration", element("Role", configuration.role), *rules)


def _shown_rule(rule: Rule) -> str:
    conditions = given("Prefix", rule.prefix) + tag_elements(rule.tags)
    if not rule.has_old_form:
        conditions = f"<Filter>{nested('And', conditions) if rule.is_combined else conditions}</Filter>"
    return nested(
        "Rule",
        element("ID", rule.id),
        given("Priority", rule.priority),
        conditions,
        _shown_status(rule.is_enabled),
        nested(
            "SourceSelectionCriteria",
            nested("SseKmsEncryptedObjects", _shown_status(rule.kms_objects)),
            nested("ReplicaModifications", _shown_status(rule.replica_modifications)),
        ),
        nested("ExistingObjectReplication", _shown_status(rule.existing_objects)),
        _shown_destination(rule.destination),
        nested("DeleteMarkerReplication", _shown_status(rule.delete_markers)),
        nested("DeleteReplication", _shown_status(rule.version_deletes)),
    )


def _shown_destination(destination: Destination) -> str:
    time = nested("Time", given("Minutes", destination.time_control_minutes))
    threshold = nested("EventThreshold", given("Minutes", destination.metrics_minutes))
    return nested(
        "Destination",
        element("Bucket", destination.arn),
        optional("Account", destination.account),
        optional("StorageClass", destination.storage_class),
        nested("AccessControlTranslation", element("Owner", "Destination") if destination.drops_acl else ""),
        nested("EncryptionConfiguration", optional("ReplicaKmsKeyID", destination.kms_key_id)),
        nested("ReplicationTime", _shown_status(destination.has_time_control), time),
        nested("Metrics", _shown_status(destination.has_metrics), threshold),
    )


def _shown_status(is_enabled: bool | None) -> str:
    return "" if is_enabled is None else element("Status", "Enabled" if is_enabled else "Disabled")
