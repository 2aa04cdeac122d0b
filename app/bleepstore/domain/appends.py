"""Appending to objects: PutObject with x-amz-write-offset-bytes. Source: specs/append.md."""

from __future__ import annotations

from typing import NamedTuple

from bleepstore.domain.encryption import Encryption
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.types import Checksum, Condition, Manifest, Part


class Append(NamedTuple):
    """A request to append a part to the current version of an object.

    `seen` is the sequence number that the version had when it was read. The append fails if that number has changed.

    `manifest` lists all parts of the object after the append, ending with `part`. `size_bytes`, `etag` and `checksum`
    also describe the whole object after the append.

    `retention` is the bucket's default retention for new versions. If `writer` is set, the whole object counts towards
    that user's quota after the append.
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
