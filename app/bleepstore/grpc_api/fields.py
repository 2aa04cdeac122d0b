"""Converts the fields that several methods share, to and from S3's URLs, headers and XML."""

from __future__ import annotations

import base64
import re
from collections.abc import Mapping
from datetime import datetime
from email.utils import parsedate_to_datetime
from typing import Final
from urllib.parse import quote, urlencode

from lxml import etree

from bleepstore.domain.digests import CHECKSUM_ALGORITHMS, header_name
from bleepstore.domain.errors import InvalidArgument, InvalidBucketName, MetadataTooLarge
from bleepstore.domain.header_text import from_ascii, text_of
from bleepstore.domain.names import broken_bucket_rule, check_key
from bleepstore.grpc_api.v1 import object_store_pb2 as pb

VERSION_ID: Final = "x-amz-version-id"
PARAMETER_MAX_CHARS: Final = 4_096
METADATA_MAX: Final = 200  # entries; no more fit into an S3 request

_METADATA: Final = "x-amz-meta-"
# Wider than the rules for new buckets, because imported buckets may have older names.
_is_bucket = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,254}").fullmatch
_is_other_header = re.compile(
    r"cache-control|expires|content-(disposition|encoding|language)"
    r"|x-amz-(?!meta-|checksum-|version-id|request-id|id-2).+"
).fullmatch


def bucket_target(bucket: str, query: Mapping[str, str | int] | None = None) -> str:
    """Return the request target for a bucket. Its final slash distinguishes it from service paths such as /metrics."""
    if not _is_bucket(bucket):
        raise InvalidBucketName(f"A bucket's name {broken_bucket_rule(bucket)}.")
    return f"/{bucket}/{query_string(query or {})}"


def object_target(bucket: str, key: str, version_id: str = "") -> str:
    """Return the request target for an object. Slashes are encoded, to distinguish it from /minio/health/live."""
    check_key(key)
    return bucket_target(bucket) + quote(key, safe="") + query_string({"versionId": version_id})


def query_string(parameters: Mapping[str, str | int]) -> str:
    """Return "?" and the parameters that are set, or "" if none is."""
    given = {name: str(value) for name, value in parameters.items() if value}
    for name, value in given.items():
        if len(value) > PARAMETER_MAX_CHARS:
            raise InvalidArgument(f"{name} has more than {PARAMETER_MAX_CHARS} characters.")
    return f"?{urlencode(given, quote_via=quote)}" if given else ""


def attribute_headers(attributes: pb.Attributes) -> dict[str, str]:
    if len(attributes.metadata) > METADATA_MAX:
        raise MetadataTooLarge
    headers = {_METADATA + name.lower(): value for name, value in attributes.metadata.items()}
    if len(headers) < len(attributes.metadata):
        raise InvalidArgument("Two names in the user metadata differ only in case.")
    if attributes.content_type:
        headers["content-type"] = attributes.content_type
    return headers


def condition_headers(conditions: pb.Conditions, prefix: str = "") -> dict[str, str]:
    etags = {"if-match": conditions.if_match, "if-none-match": conditions.if_none_match}
    return {prefix + name: etag for name, etag in etags.items() if etag}


def object_info(headers: Mapping[str, str]) -> pb.ObjectInfo:
    metadata = {
        name.removeprefix(_METADATA): text_of(from_ascii(value))
        for name, value in headers.items()
        if name.startswith(_METADATA)
    }
    return pb.ObjectInfo(
        size_bytes=int(headers.get("content-range", "").partition("/")[2] or headers["content-length"]),
        etag=headers["etag"].strip('"'),
        last_modified=parsedate_to_datetime(headers["last-modified"]),
        version_id=headers.get(VERSION_ID),
        attributes=pb.Attributes(content_type=text_of(headers.get("content-type", "")), metadata=metadata),
        checksum=checksum_in(headers),
        headers={name: text_of(value) for name, value in headers.items() if _is_other_header(name)},
    )


def checksum_in(headers: Mapping[str, str]) -> pb.Checksum | None:
    for algorithm in CHECKSUM_ALGORITHMS:
        if value := headers.get(header_name(algorithm)):
            digest, _, parts = value.partition("-")
            return pb.Checksum(algorithm=algorithm, digest=base64.b64decode(digest), parts=int(parts or 0))
    return None


def text_in(element: etree._Element, name: str) -> str:
    return element.findtext(name, "")


def time_in(element: etree._Element, name: str) -> datetime:
    return datetime.fromisoformat(text_in(element, name))
