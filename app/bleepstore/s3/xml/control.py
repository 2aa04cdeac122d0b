"""XML documents of the S3 Control API, which has its own namespace and wraps errors in ErrorResponse."""

from __future__ import annotations

from bleepstore.domain.errors import NoSuchBucket, S3Error
from bleepstore.domain.tags import BUCKET_TAGS_MAX
from bleepstore.domain.types import Tags
from bleepstore.domain.xml_text import HEAD, element, escape, tag_elements
from bleepstore.s3.xml.read import read_tags
from bleepstore.s3.xml.tree import parse

NAMESPACE = "http://awss3control.amazonaws.com/doc/2018-08-20/"
TAGS_MAX_BYTES = 256 << 10


def read_tag_resource(document: bytes) -> Tags:
    """Read and validate TagResourceRequest. Raises: MalformedXML, BadRequest (too many tags), InvalidTag."""
    return read_tags(parse(document, "TagResourceRequest", TAGS_MAX_BYTES).require("Tags"), BUCKET_TAGS_MAX)


def list_tags_for_resource_result(tags: Tags) -> bytes:
    """Render the tags, sorted by key."""
    root = "ListTagsForResourceResult"
    return f'{HEAD}<{root} xmlns="{NAMESPACE}"><Tags>{tag_elements(sorted(tags))}</Tags></{root}>'.encode()


def error(error: S3Error, *, request_id: str, host_id: str) -> bytes:
    """Render an error in the S3 Control format. NoSuchBucket is reported as NoSuchResource."""
    code, message = error.code, error.message
    if isinstance(error, NoSuchBucket):
        code, message = "NoSuchResource", "The specified resource doesn't exist."
    fields = "".join(element(name, value) for name, value in error.fields.items())
    return (
        f'{HEAD}<ErrorResponse xmlns="{NAMESPACE}"><Error><Code>{code}</Code><Message>{escape(message)}</Message>'
        f"{fields}</Error><RequestId>{request_id}</RequestId><HostId>{escape(host_id)}</HostId></ErrorResponse>"
    ).encode()
