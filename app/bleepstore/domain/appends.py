"""Appending to objects: PutObject with x-amz-write-offset-bytes. Source: specs/append.md."""

from __future__ import annotations

from typing import Final, NamedTuple

from bleepstore.domain.encryption import Encryption
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.types import Checksum, Condition, Guard, Manifest, Part

# Every append reads and writes the list of its object's runs of parts, and every version keeps its own. This limit keeps
# the list near 24 KB. An object that is too large to be copied is exempt: its parts are large beside the list.
RUNS_MAX: Final = 2_000


class Append(NamedTuple):
    """A request to append a part to the current version of an object.

    * `seen` is the version's sequence number when the caller read it. The append fails if that number has changed.
    * `manifest` lists all parts of the object after the append, ending with `part`.
    * `size_bytes`, `etag` and `checksum` describe the whole object after the append.
    * `retention` is the bucket's default Object Lock retention for new versions.
    * `writer`, if set, is the user whose quota the whole object counts towards after the append.
    * `replication` is the new version's replication state, which is never inherited.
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
    replication: str = ""
    guard: Guard | None = None
