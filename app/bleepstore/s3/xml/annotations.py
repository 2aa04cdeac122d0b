"""Renders the XML responses of PutObjectAnnotation and ListObjectAnnotations."""

from __future__ import annotations

from collections.abc import Sequence

from bleepstore.domain.annotations import Annotation
from bleepstore.domain.dates import iso_date
from bleepstore.domain.types import Version
from bleepstore.domain.xml_text import document, element, etag_element, optional


def put_object_annotation_output(version: Version, name: str) -> bytes:
    return document("PutObjectAnnotationOutput", element("Key", version.key), element("AnnotationName", name))


def list_object_annotations_output(
    version: Version, page: Sequence[Annotation], *, prefix: str, limit: int, token: str | None, next_token: str | None
) -> bytes:
    """Render one page of the ListObjectAnnotations response.

    `token` is the request's continuation token. `next_token` is the token for the next page, or None on the last page.
    """
    return document(
        "ListObjectAnnotationsOutput",
        element("Bucket", version.bucket),
        element("Key", version.key),
        optional("AnnotationPrefix", prefix),
        f"<MaxAnnotationResults>{limit}</MaxAnnotationResults>",
        f"<AnnotationCount>{len(page)}</AnnotationCount>",
        optional("ContinuationToken", token),
        optional("NextContinuationToken", next_token),
        "<Annotations>",
        *(_entry(each) for each in page),
        "</Annotations>",
    )


def _entry(annotation: Annotation) -> str:
    return (
        f"<AnnotationEntry>{element('AnnotationName', annotation.name)}"
        f"<LastModified>{iso_date(annotation.modified_ms)}</LastModified>{etag_element(annotation.etag)}"
        f"<ChecksumAlgorithm>{annotation.checksum.algorithm}</ChecksumAlgorithm>"
        f"<Size>{annotation.size_bytes}</Size></AnnotationEntry>"
    )
