"""Read and render InventoryConfiguration, AnalyticsConfiguration and MetricsConfiguration, and their lists."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Sequence
from typing import Final, NamedTuple

from bleepstore.domain.config.reports import (
    BUCKET_ARN,
    CSV,
    OPTIONAL_FIELDS,
    PARQUET,
    Configuration,
    Destination,
    Filter,
    Kind,
)
from bleepstore.domain.encryption import SSE_KMS, SSE_S3
from bleepstore.domain.errors import InvalidArgument, MalformedXML, S3NotImplemented
from bleepstore.domain.names import KEY_MAX_BYTES
from bleepstore.domain.tags import validate_tags
from bleepstore.domain.xml_text import boolean, document, element, given, nested, optional, tag_elements
from bleepstore.s3.xml.tree import Element, parse

_ID: Final = re.compile(r"[A-Za-z0-9._-]{1,64}")
_DESTINATION_ARN: Final = re.compile(r"arn:[a-z-]+:s3:::([A-Za-z0-9._-]{3,255})")


def read_configuration(kind: Kind, body: bytes) -> Configuration:
    """Parse one configuration. Raises: MalformedXML, InvalidArgument, InvalidTag, BadRequest, S3NotImplemented."""
    syntax = _SYNTAX[kind]
    root = parse(body, syntax.root)
    id_ = root.require("Id").text
    if not _ID.fullmatch(id_):
        raise _invalid("An id has 1 to 64 letters, digits, periods, dashes and underscores.", "Id", id_)
    return syntax.read(id_, root)


def configuration(kind: Kind, shown: Configuration) -> bytes:
    return document(_SYNTAX[kind].root, _contents(kind, shown))


def listing(kind: Kind, page: Sequence[Configuration], token: str | None, next_token: str | None) -> bytes:
    root = _SYNTAX[kind].root
    return document(
        _SYNTAX[kind].list_root,
        optional("ContinuationToken", token),
        *(nested(root, _contents(kind, each)) for each in page),
        boolean("IsTruncated", next_token is not None),
        optional("NextContinuationToken", next_token),
    )


def _read_inventory(id_: str, root: Element) -> Configuration:
    filter_ = _read_filter(root)
    if filter_ is not None and (filter_.tags or filter_.is_combined):
        raise MalformedXML("The filter of an inventory has only a Prefix.")
    listed = root.child("OptionalFields")
    fields = () if listed is None else tuple(each.text.strip() for each in listed.all("Field"))
    if not set(fields) <= set(OPTIONAL_FIELDS):
        raise MalformedXML(f"An optional field must be one of {', '.join(OPTIONAL_FIELDS)}.")
    if len(set(fields)) < len(fields):
        raise _invalid("An optional field can be named only once.", "OptionalFields", ", ".join(fields))
    return Configuration(
        id_,
        filter_,
        _read_destination(root, "AccountId", (CSV, PARQUET, "ORC")),
        is_enabled=_one_of(root, "IsEnabled", ("true", "false")) == "true",
        is_weekly=_one_of(root.require("Schedule"), "Frequency", ("Daily", "Weekly")) == "Weekly",
        has_all_versions=_one_of(root, "IncludedObjectVersions", ("All", "Current")) == "All",
        fields=fields,
    )


def _read_analytics(id_: str, root: Element) -> Configuration:
    export = root.require("StorageClassAnalysis").child("DataExport")
    if export is None:
        return Configuration(id_, _read_filter(root))
    _one_of(export, "OutputSchemaVersion", ("V_1",))
    destination = _read_destination(export, "BucketAccountId", (CSV,))
    if destination.encryption:
        raise MalformedXML("An analytics export uses the default encryption of its destination bucket.")
    return Configuration(id_, _read_filter(root), destination)


def _read_metrics(id_: str, root: Element) -> Configuration:
    return Configuration(id_, _read_filter(root))


def _read_filter(root: Element) -> Filter | None:
    found = root.child("Filter")
    if found is None:
        return None
    if len(found.children) != 1:
        raise MalformedXML("A filter has exactly one of Prefix, Tag and And.")
    combined = found.child("And")
    terms = combined or found
    if terms.child("AccessPointArn") is not None:
        raise S3NotImplemented("Access points are not implemented, so a filter cannot name one.")
    # An unknown term is an error, because ignoring it would select more objects than the client asked for.
    if not terms.children or any(each.name not in ("Prefix", "Tag") for each in terms.children):
        raise MalformedXML("A filter selects objects by Prefix and Tag.")
    tags = tuple((tag.require("Key").text, tag.require("Value").text) for tag in terms.all("Tag"))
    return Filter(_read_prefix(terms), validate_tags(tags), combined is not None)


def _read_destination(parent: Element, account: str, formats: Collection[str]) -> Destination:
    found = parent.require("Destination").require("S3BucketDestination")
    arn = found.require("Bucket").text.strip()
    bucket = _DESTINATION_ARN.fullmatch(arn)
    if bucket is None:
        raise _invalid(f"The destination must be the ARN of a bucket, such as {BUCKET_ARN}reports.", "Bucket", arn)
    format_ = _one_of(found, "Format", formats)
    if format_ == "ORC":
        raise S3NotImplemented("Inventories in the ORC format are not implemented. Use CSV or Parquet.")
    return Destination(bucket[1], format_, _read_prefix(found), found.word(account) or None, *_read_encryption(found))


def _read_encryption(destination: Element) -> tuple[str, str]:
    """Return the kind of encryption and the id of the master key."""
    found = destination.child("Encryption")
    if found is None or not found.children:
        return "", ""
    if len(found.children) > 1:
        raise MalformedXML("Encryption has either SSE-S3 or SSE-KMS.")
    if found.child("SSE-S3") is not None:
        return SSE_S3, ""
    key_id = found.require("SSE-KMS").word("KeyId")
    if not key_id:
        raise MalformedXML("SSE-KMS needs a KeyId.")
    return SSE_KMS, key_id


def _read_prefix(parent: Element) -> str | None:
    found = parent.child("Prefix")
    if found is not None and len(found.text.encode()) > KEY_MAX_BYTES:
        raise _invalid(f"A prefix has at most {KEY_MAX_BYTES} bytes.", "Prefix", found.text)
    return None if found is None else found.text


def _one_of(parent: Element, name: str, choices: Collection[str]) -> str:
    word = parent.word(name)
    if word is None or word not in choices:
        raise MalformedXML(f"{name} must be {' or '.join(choices)}.")
    return word


def _invalid(message: str, name: str, value: str) -> InvalidArgument:
    return InvalidArgument.about(name, value[:100], message)


def _contents(kind: Kind, shown: Configuration) -> str:
    return element("Id", shown.id) + _filter(shown.filter) + _SYNTAX[kind].render(shown)


def _inventory(shown: Configuration) -> str:
    fields = "".join(element("Field", each) for each in shown.fields)
    return (
        boolean("IsEnabled", shown.is_enabled)
        + _destination(shown.destination, "AccountId")
        + nested("Schedule", element("Frequency", "Weekly" if shown.is_weekly else "Daily"))
        + element("IncludedObjectVersions", "All" if shown.has_all_versions else "Current")
        + nested("OptionalFields", fields)
    )


def _analytics(shown: Configuration) -> str:
    destination = _destination(shown.destination, "BucketAccountId")
    export = destination and nested("DataExport", element("OutputSchemaVersion", "V_1") + destination)
    return f"<StorageClassAnalysis>{export}</StorageClassAnalysis>"


def _filter(shown: Filter | None) -> str:
    if shown is None:
        return ""
    terms = given("Prefix", shown.prefix) + tag_elements(shown.tags)
    return nested("Filter", nested("And", terms) if shown.is_combined else terms)


def _destination(shown: Destination | None, account: str) -> str:
    if shown is None:
        return ""
    method = "<SSE-S3/>" if shown.encryption == SSE_S3 else nested("SSE-KMS", element("KeyId", shown.key_id))
    contents = (
        optional(account, shown.account_id)
        + element("Bucket", BUCKET_ARN + shown.bucket)
        + element("Format", shown.format)
        + given("Prefix", shown.prefix)
        + (shown.encryption and nested("Encryption", method))
    )
    return nested("Destination", nested("S3BucketDestination", contents))


class _Syntax(NamedTuple):
    root: str
    list_root: str
    read: Callable[[str, Element], Configuration]
    render: Callable[[Configuration], str]  # the elements other than Id and Filter


_SYNTAX: Final = {
    Kind.INVENTORY: _Syntax("InventoryConfiguration", "ListInventoryConfigurationsResult", _read_inventory, _inventory),
    Kind.ANALYTICS: _Syntax(
        "AnalyticsConfiguration", "ListBucketAnalyticsConfigurationResult", _read_analytics, _analytics
    ),
    Kind.METRICS: _Syntax("MetricsConfiguration", "ListMetricsConfigurationsResult", _read_metrics, lambda _: ""),
}
