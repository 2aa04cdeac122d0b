"""Appending to objects: PutObject with x-amz-write-offset-bytes. Source: specs/append.md."""

from __future__ import annotations

from typing import NamedTuple

from bleepstore.domain.encryption import Encryption
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.types import Checksum, Condition, Manifest, Part


class Append(NamedTuple):
    """A request to append a part to a key's current object. `seen` is the sequence that the object must still have.

    `manifest` is the complete new content, ending with `part`. `size_bytes`, `etag` and `checksum` describe that
    content. `retention` is the bucket's default retention for new versions. If `writer` is set, the whole object counts
    towards that user's quota after the append.
    """

    bucket: str
    key: str
    version_id: str
    created_ms: int
    seen: int
    part: Part
    manifest: Manifest
    size_bytes: int
    etag: str
    checksum: Checksum | None
    encryption: Encryption | None = None
    condition: Condition | None = None
    retention: Lock | None = None
    writer: str | None = None
