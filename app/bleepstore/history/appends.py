"""Recognises an object whose state at the cut is lost, because an append has replaced its null version since."""

from __future__ import annotations

from contextlib import suppress

from bleepstore.core.objects.append_etags import listed_parts
from bleepstore.domain.errors import NoSuchUpload
from bleepstore.domain.types import Bucket
from bleepstore.history.timeline import Cut, KeyHistory
from bleepstore.metadata.base import MetadataStore
from bleepstore.runtime import paced


def size_before_appends(metadata: MetadataStore, bucket: Bucket, history: KeyHistory, cut: Cut) -> int | None:
    """Return the size that such an object had at the cut, or None for any other key. In doubt, it is such an object.

    An append dates the version as its new part, and the first append dates the existing bytes as their version. A copy
    or a completed upload is younger than all its parts.
    """
    row, at_cut = history.later_null, history.at_cut
    if row is None or (manifest := row.content.manifest) is None:
        return None
    parts = [(each.modified_ms, each.size_bytes) for each in paced(listed_parts(metadata, manifest))]
    if max(parts)[0] < row.modified_ms or row.modified_ms <= cut.at_ms:
        return None
    if earlier := [each for each in parts if each[0] <= cut.at_ms]:
        is_kept = at_cut is not None and at_cut.modified_ms >= max(earlier)[0]
        return None if is_kept else sum(size_bytes for _, size_bytes in earlier)
    # An empty object gets no part, so nothing tells since when it had existed.
    with suppress(NoSuchUpload):
        upload = metadata.upload(bucket.name, row.key, manifest.upload_id)
        if at_cut is None and upload.completed is None and upload.created_ms <= parts[0][0]:
            return 0
    return None
