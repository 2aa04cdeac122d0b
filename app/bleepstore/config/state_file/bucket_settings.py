"""Converts a bucket's settings between the state file and the documents of S3's sub-resources."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final, NamedTuple

from lxml import etree

from bleepstore.config.state_file.schema import Entry, Invalid, Location, Schema, resolved, root
from bleepstore.util.xml_reader import parse

type Element = etree._Element
# Sends a GET with this query to a bucket. Returns the headers and the body, or None if there is no such setting.
Get = Callable[[Sequence[tuple[str, str]]], tuple[dict[str, str], bytes] | None]

SMALL_OBJECTS: Final = "TransitionDefaultMinimumObjectSize"  # a part of the lifecycle setting that S3 sends as a header
SMALL_OBJECTS_HEADER: Final = "x-amz-transition-default-minimum-object-size"
PAGES_MAX: Final = 11  # a bucket has up to 1,000 configurations of a kind, and a page has 100

_XSI: Final = "{http://www.w3.org/2001/XMLSchema-instance}"


class Setting(NamedTuple):
    """A sub-resource. If it cannot be deleted, `default` is the value that switches it off."""

    subresource: str
    element: str
    default: Entry | None = None
    is_list: bool = False


SETTINGS: Final = {
    "versioning": Setting("versioning", "VersioningConfiguration"),
    "object_lock": Setting("object-lock", "ObjectLockConfiguration"),
    "tags": Setting("tagging", "Tagging"),
    "acl": Setting("acl", "AccessControlPolicy"),
    "policy": Setting("policy", ""),
    "ownership": Setting("ownershipControls", "OwnershipControls"),
    "public_access_block": Setting("publicAccessBlock", "PublicAccessBlockConfiguration"),
    "encryption": Setting("encryption", "ServerSideEncryptionConfiguration"),
    "cors": Setting("cors", "CORSConfiguration"),
    "website": Setting("website", "WebsiteConfiguration"),
    "lifecycle": Setting("lifecycle", "LifecycleConfiguration"),
    "logging": Setting("logging", "BucketLoggingStatus", {}),
    "notifications": Setting("notification", "NotificationConfiguration", {}),
    "accelerate": Setting("accelerate", "AccelerateConfiguration", {"Status": "Suspended"}),
    "request_payment": Setting("requestPayment", "RequestPaymentConfiguration", {"Payer": "BucketOwner"}),
    "abac": Setting("abac", "AbacStatus", {"Status": "Disabled"}),
    "inventory": Setting("inventory", "InventoryConfiguration", is_list=True),
    "analytics": Setting("analytics", "AnalyticsConfiguration", is_list=True),
    "metrics": Setting("metrics", "MetricsConfiguration", is_list=True),
    "replication": Setting("replication", "ReplicationConfiguration"),
}


def read(name: str, get: Get) -> Any:
    """Return a setting as a state file has it, or None if it is off. Raises: ValueError.

    Elements that the schema lacks are kept, so that a check refuses them. Without them, a rule could mean more.
    """
    setting = SETTINGS[name]
    if setting.is_list:
        return _read_list(name, get) or None
    headers, body = get([(setting.subresource, "")]) or ({}, b"")
    if name == "policy" or not body:
        return json.loads(body or "null")
    top = parse(body)
    if top.tag == "ListBucketResult":  # the service ignores a sub-resource that it does not know
        return None
    value: Any
    if name == "versioning":
        value = top.findtext("Status")
    elif name == "tags":
        value = {each.findtext("Key"): each.findtext("Value", "") for each in top.iter("Tag")}
    elif name == "acl":
        value = [_value(each, _schema_of(name)) for each in top.iter("Grant") if not _is_for_owner(each, top)]
    else:
        value = _value(top, _schema_of(name))
        value.pop("ExpiryUpdatedAt", None)  # MinIO's bookkeeping
    if headers.get(SMALL_OBJECTS_HEADER) == "varies_by_storage_class":
        value[SMALL_OBJECTS] = headers[SMALL_OBJECTS_HEADER]
    return value if value and value != setting.default else None


def document(name: str, value: Any, owner_id: str) -> bytes:
    """Return the body that sets a setting, or one item of a setting that is a list. Raises: ValueError."""
    if name == "policy":
        return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode()
    top, add = etree.Element(SETTINGS[name].element), etree.SubElement
    if name == "versioning":
        add(top, "Status").text = value
    elif name == "tags":
        tags = add(top, "TagSet")
        for key, text in value.items():
            _fill(add(tags, "Tag"), {"Key": key, "Value": text}, root()["definitions"]["Tag"])
    elif name == "acl":
        add(add(top, "Owner"), "ID").text = owner_id
        grants = add(top, "AccessControlList")
        for each in [{"Grantee": {"Type": "CanonicalUser", "ID": owner_id}, "Permission": "FULL_CONTROL"}, *value]:
            _fill(add(grants, "Grant"), each, _schema_of(name))
    else:
        _fill(top, {key: each for key, each in value.items() if key != SMALL_OBJECTS}, _schema_of(name))
    return etree.tostring(top, encoding="utf-8")


def likely_mistake(name: str, value: Any, at: Location) -> Invalid:
    """Guess why S3 rejected this value as malformed, since S3's error does not say. `at` is the value's location."""
    found = _unusual(value, _schema_of(name), at) if isinstance(value, dict) and name != "tags" else iter(())
    return next(found, Invalid(at, "a required key is missing, or S3 does not allow one of the values"))


def _unusual(value: Any, schema: Schema, at: Location) -> Iterator[Invalid]:
    schema = resolved(schema)
    if "items" in schema:
        for index, each in enumerate(value):
            yield from _unusual(each, schema["items"], (*at, index))
    elif "properties" in schema:
        for key, each in value.items():
            yield from _unusual(each, schema["properties"][key], (*at, key))
    elif value not in schema.get("examples", [value]):
        yield Invalid(at, f"expected one of {', '.join(schema['examples'])}")


def _read_list(name: str, get: Get) -> list[Entry]:
    setting, found = SETTINGS[name], []
    query = [(setting.subresource, "")]
    for _ in range(PAGES_MAX):
        page = parse(response[1]) if (response := get(query)) else etree.Element("Empty")
        found += [_value(each, _schema_of(name)) for each in page.findall(setting.element)]
        if not (token := page.findtext("NextContinuationToken")):
            break
        query[1:] = [("continuation-token", token)]
    return found


def _is_for_owner(grant: Element, acl: Element) -> bool:
    grantee = grant.findtext("Grantee/URI") or grant.findtext("Grantee/ID", "")
    return grantee == acl.findtext("Owner/ID", "")


def _schema_of(name: str) -> Schema:
    options = root()["definitions"]["bucket"]["properties"][name]["anyOf"]
    schema: Schema = next(each.get("items", each) for each in options if each.keys() & {"$ref", "items"})
    return schema


def _value(element: Element, schema: Schema) -> Any:
    schema, text = resolved(schema), element.text or ""
    if schema["type"] == "array":
        return [_value(each, schema["items"]) for each in element]
    if schema["type"] != "object":
        return int(text) if schema["type"] == "integer" else text == "true" if schema["type"] == "boolean" else text
    members = {member.get("x-xml-name", name): (name, member) for name, member in schema["properties"].items()}
    found: Entry = {"Type": element.get(f"{_XSI}type")} if "xsi:type" in members else {}
    for child in element:
        name, member = members.get(child.tag, (child.tag, {"type": "string"}))
        if "items" in member and "x-xml-item" not in member:
            found.setdefault(name, []).append(_value(child, member["items"]))
        else:
            found[name] = _value(child, member)
    return found


def _fill(element: Element, value: Any, schema: Schema) -> None:
    if not isinstance(value, dict):
        element.text = str(value).lower() if isinstance(value, bool) else str(value)
        return
    for name, given in value.items():
        member, parent = resolved(schema)["properties"][name], element
        tag = member.get("x-xml-name", name)
        if tag == "xsi:type":
            element.set(f"{_XSI}type", given)
            continue
        if "x-xml-item" in member:
            parent, tag = etree.SubElement(element, tag), member["x-xml-item"]
        for each in given if "items" in member else [given]:
            _fill(etree.SubElement(parent, tag), each, member.get("items", member))
