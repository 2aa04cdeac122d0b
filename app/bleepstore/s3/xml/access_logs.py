"""Read and render BucketLoggingStatus."""

from __future__ import annotations

from bleepstore.domain.acl import GRANTS_MAX, Grant, Permission
from bleepstore.domain.config.access_logs import Configuration, KeyFormat
from bleepstore.domain.errors import MalformedXML, UnresolvableGrantByEmailAddress
from bleepstore.domain.xml_text import Directory, document, element
from bleepstore.s3.xml.documents import grant_element
from bleepstore.s3.xml.read import read_grantee
from bleepstore.s3.xml.tree import Element, parse

_PERMISSIONS = {each.value: each for each in (Permission.FULL_CONTROL, Permission.READ, Permission.WRITE)}


def read_logging(body: bytes) -> Configuration | None:
    """Parse BucketLoggingStatus. Return None if the document disables logging.

    Raises: MalformedXML, InvalidArgument (an unknown group), UnresolvableGrantByEmailAddress.
    """
    enabled = parse(body, "BucketLoggingStatus").child("LoggingEnabled")
    if enabled is None:
        return None
    bucket = enabled.word("TargetBucket")
    if not bucket:
        raise MalformedXML
    grants = enabled.child("TargetGrants")
    listed = () if grants is None else tuple(_grant(each) for each in grants.all("Grant"))
    if len(listed) > GRANTS_MAX:
        raise MalformedXML
    return Configuration(bucket, enabled.require("TargetPrefix").text, listed, _key_format(enabled))


def _key_format(enabled: Element) -> KeyFormat | None:
    wanted = enabled.child("TargetObjectKeyFormat")
    if wanted is None:
        return None
    simple, partitioned = wanted.child("SimplePrefix"), wanted.child("PartitionedPrefix")
    if (simple is None) == (partitioned is None):
        raise MalformedXML
    if partitioned is None:
        return KeyFormat.SIMPLE
    source = partitioned.word("PartitionDateSource")
    if source not in (None, KeyFormat.EVENT_TIME, KeyFormat.DELIVERY_TIME):
        raise MalformedXML
    return KeyFormat(source or KeyFormat.EVENT_TIME)


def _grant(grant: Element) -> Grant:
    permission = _PERMISSIONS.get(grant.word("Permission") or "")
    if permission is None:
        raise MalformedXML
    grantee = grant.require("Grantee")
    if grantee.word("EmailAddress") is not None:
        raise UnresolvableGrantByEmailAddress
    return Grant(*read_grantee(grantee), permission)


def bucket_logging_status(configuration: Configuration | None, directory: Directory) -> bytes:
    """Render BucketLoggingStatus. If access logging is disabled, the root element has no children."""
    if configuration is None:
        return document("BucketLoggingStatus")
    grants = "".join(grant_element(grant, directory) for grant in configuration.grants)
    return document(
        "BucketLoggingStatus",
        "<LoggingEnabled>",
        element("TargetBucket", configuration.target_bucket),
        f"<TargetGrants>{grants}</TargetGrants>" if grants else "",
        _shown_format(configuration.key_format),
        element("TargetPrefix", configuration.target_prefix),
        "</LoggingEnabled>",
    )


def _shown_format(key_format: KeyFormat | None) -> str:
    if key_format is None:
        return ""
    if key_format is KeyFormat.SIMPLE:
        shown = "<SimplePrefix/>"
    else:
        shown = f"<PartitionedPrefix>{element('PartitionDateSource', key_format)}</PartitionedPrefix>"
    return f"<TargetObjectKeyFormat>{shown}</TargetObjectKeyFormat>"
