"""Copies an object of any size with its tags, encryption and storage class."""

from __future__ import annotations

from collections.abc import Mapping
from urllib.parse import quote, urlencode

from bleepstore.console import gateway, xml
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects.address import Address
from bleepstore.console.objects.properties import ENCRYPTION, only
from bleepstore.core.store import COPY_MAX_BYTES
from bleepstore.s3.parsing.headers import ATTRIBUTE_HEADERS


def copy(source: Address, destination: Address, described: Mapping[str, str], condition: gateway.Fields) -> None:
    """Copy `source`, if `condition` holds for the destination. Raises: Failure.

    `described` is the result of `source.head()`, with any changes that the copy should have.
    """
    origin = {"x-amz-copy-source": source.target(), "x-amz-copy-source-if-match": described["etag"]}
    headers, size_bytes = only(described, (*ATTRIBUTE_HEADERS, ENCRYPTION)), int(described["content-length"])
    if size_bytes <= COPY_MAX_BYTES:
        gateway.s3(
            "PUT",
            destination.target(),
            headers={**headers, **origin, **destination.enforceable(condition), "x-amz-metadata-directive": "REPLACE"},
        )
        return
    if "x-amz-tagging-count" in described:
        headers["x-amz-tagging"] = urlencode(tags_of(source), quote_via=quote)
    upload = gateway.s3("POST", destination.target("uploads"), headers=headers).document.findtext("UploadId", "")
    try:
        etags = []
        for number, start in enumerate(range(0, size_bytes, COPY_MAX_BYTES), 1):
            span = {"x-amz-copy-source-range": f"bytes={start}-{min(start + COPY_MAX_BYTES, size_bytes) - 1}"}
            part = gateway.s3("PUT", destination.target(uploadId=upload, partNumber=str(number)), headers=origin | span)
            etags.append(part.document.findtext("ETag", ""))
        complete(destination, upload, etags, condition)
    except Failure:
        attempt(gateway.s3, "DELETE", destination.target(uploadId=upload))
        raise


def complete(address: Address, upload: str, etags: list[str], condition: gateway.Fields) -> None:
    parts = [{"PartNumber": number, "ETag": etag} for number, etag in enumerate(etags, 1)]
    document = xml.build("CompleteMultipartUpload", Part=parts)
    gateway.s3("POST", address.target(uploadId=upload), document, address.enforceable(condition))


def tags_of(address: Address) -> dict[str, str]:
    document = gateway.s3("GET", address.target("tagging")).document
    return {each.findtext("Key", ""): each.findtext("Value", "") for each in document.iter("Tag")}
