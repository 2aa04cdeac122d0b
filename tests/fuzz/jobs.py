"""The fuzz target for the definitions and the manifests of batch jobs."""

from __future__ import annotations

import gzip
import hashlib
import json
from contextlib import suppress
from functools import cache
from types import SimpleNamespace
from typing import Any, Final

from bleepstore.domain.batch import JobFailed, Location, Manifest, Task, TaskResult
from bleepstore.domain.errors import S3Error
from bleepstore.jobs.batch import manifests, progress, reports
from bleepstore.jobs.batch.session import Block
from bleepstore.s3.batch import definitions
from bleepstore.s3.xml.tree import parse
from tests.unit.core.world import World
from tests.unit.jobs.batch.definitions import ARN, GENERATOR, MANIFEST, TAG

_ROWS: Final = b'"photos","a%%2Cb+c",""\nphotos,%%C3%%A9,null\nphotos,%%C3%%A9,%032d\n' % 1
_FILE: Final = {"key": "rows", "MD5checksum": hashlib.md5(_ROWS, usedforsecurity=False).hexdigest()}
_INVENTORY: Final = {"fileFormat": "CSV", "destinationBucket": ARN, "fileSchema": "Bucket, Key, VersionId"}
_COPY: Final = (
    f"<S3PutObjectCopy><TargetResource>{ARN}</TargetResource><ModifiedSinceConstraint>9999-12-31T23:00:00-00:30"
    "</ModifiedSinceConstraint><NewObjectMetadata><UserMetadata><entry><key>a</key><value>b</value></entry>"
    "</UserMetadata></NewObjectMetadata></S3PutObjectCopy>"
)
SEEDS: Final = (
    _ROWS,
    gzip.compress(_ROWS, mtime=0),
    "sep=;\r\nBucket;Key\r\n\r\nphotos; é\r\n".encode("utf-16"),
    json.dumps(_INVENTORY | {"files": [_FILE, _FILE | {"key": "rows2"}]}).encode(),
    f"<Operation>{TAG}</Operation>{MANIFEST}".encode(),
    f"<Operation>{_COPY}</Operation>{GENERATOR}".encode(),
)
WORDS: Final = (b"%", b"%00", b"%ff", b'"', b"\t", b"\r", b"sep=", b"Key", b"\x1f\x8b", b"&#13;")
_world = cache(World)


def read_job(data: bytes) -> bool:
    """Return whether the bytes are a valid definition, inventory or CSV manifest, as their first character suggests."""
    if data.startswith(b"<"):
        with suppress(S3Error):
            document = b"<Job>%s<Report><Enabled>false</Enabled></Report></Job>" % data
            return bool(definitions.read(parse(document, "Job", len(document)), _world().store))
        return False

    def read(location: Location, start: int, max_bytes: int) -> Block:
        f"{location.bucket}/{location.key}".encode()  # as for the request's URL
        content = _ROWS if location.key.startswith("rows") else data
        return Block(content[start : start + max_bytes], "etag", len(content))

    session: Any = SimpleNamespace(read=read, target=None)
    manifest = Manifest(Location("lists", "list"), data.startswith(b"{"), ())

    def tasks(after: progress.Cursor) -> list[tuple[Task, progress.Cursor]]:
        return [(task, position) for task, position in manifests.entries(session, manifest, after) if task]

    try:
        found = tasks(progress.Cursor())
    except JobFailed:
        return False
    for task, _ in found:
        assert progress.unpack(progress.pack([task])) == [task]
        assert reports.row(task, TaskResult(200)).encode().count(b"\n") == 1
    if rest := found[len(found) // 2 :]:
        assert tasks(rest[0][1]) == rest[1:], "a resumed job has the same tasks"
    return True
