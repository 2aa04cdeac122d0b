"""S-08: Checks that a client cannot set an object's internal metadata.

The requests use headers, form fields and XML elements that are named after metadata columns, or after the internal
headers of other servers. Each such write must be rejected, or must produce the same rows as a write without the name.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import apsw

from tests.api.security.auth_matrix import Scene
from tests.support.exchange import exchange
from tests.support.signing import Draft, sign
from tests.system.reliability.concurrency.races import completion

Row = dict[str, Any]

TABLES = ("versions", "uploads")
PREFIXES = ("", "x-amz-", "x-bleepstore-", "x-amz-bleepstore-")
VALUE = "1"
# Internal headers that other servers once accepted from clients, and headers that belong only in responses.
FOREIGN = (
    "x-minio-internal-actual-size", "x-minio-source-etag", "x-minio-source-mtime", "x-minio-source-version-id",
    "x-minio-source-replication-request", "x-minio-replication-server-side-encryption-sealed-key", "x-rgw-object-type",
    "x-container-meta-owner", "x-object-manifest", "x-amz-version-id", "x-amz-delete-marker", "x-amz-replication-status",
    "x-amz-mp-parts-count", "x-amz-missing-meta", "x-amz-restore", "x-amz-expiration", "x-amz-request-id", "etag",
    "last-modified", "bleepstore.target", "bleepstore.listener",
)  # fmt: skip
ELEMENTS = ("Owner", "Size", "LastModified", "StorageClass", "Location", "Metadata", "VersionID")
# Clients set these by design.
MEANT = {"x-amz-acl", "x-amz-checksum-algorithm", "x-amz-checksum-type", "key", "acl"}
# These columns differ between any two rows.
OWN = {"key", "sequence", "blob", "upload_id", "modified_ms", "created_ms"}
FORM = "multipart/form-data; boundary=x"


def check_internal_metadata(data_dir: Path, scene: Scene) -> None:
    """Write an object in every way with every name, and compare its rows with those of ordinary writes."""
    columns = sorted({column.replace("_", "-") for table in TABLES for column in _columns(data_dir, table)})
    prefixed = [f"{prefix}{column}" for prefix in PREFIXES for column in columns]
    names = [name for name in (*FOREIGN, *prefixed) if name not in MEANT]
    began_ms = int(time.time() * 1_000)
    drafts = [draft for name in ("", *names) for draft in _writes(scene, name)]
    answers = exchange(scene.port, [(draft.method, sign(draft, scene.keys).wire()) for draft in drafts])
    for draft, answer in zip(drafts, answers, strict=True):
        assert answer.status < 500 or answer.status == 501, f"{draft.target} {draft.headers}: {answer.status}"
    _complete(scene, [*ELEMENTS, *(column.title().replace("-", "") for column in columns)])
    written = [row for row in _rows(data_dir, scene.bucket) if "/" in row["key"]]
    plain = {row["key"]: row for row in written if row["key"].endswith("/")}
    assert len(plain) == len(_writes(scene, "")) + 1, "plain writes are accepted"
    assert len(written) > 2 * len(plain), "most names are ignored"
    for row in written:
        way, _, name = row["key"].partition("/")
        changed = {column for column, value in row.items() if column not in OWN and value != plain[f"{way}/"][column]}
        assert not changed, f"{way} with {name} sets {changed}"
        moment_ms = row.get("modified_ms") or row["created_ms"]
        assert began_ms - 1_000 <= moment_ms <= time.time() * 1_000 + 1_000, f"{way} with {name} sets the time"


def _writes(scene: Scene, name: str) -> list[Draft]:
    """Return one request for each way of writing an object, to the key WAY/NAME.

    An empty name gives ordinary writes.
    """
    extra = [(name, VALUE)] if name else []
    source = ("x-amz-copy-source", f"/{scene.bucket}/{scene.key}")
    replace = ("x-amz-metadata-directive", "REPLACE")

    def place(way: str) -> str:
        return f"/{scene.bucket}/{way}/{name}"

    return [
        Draft("PUT", place("put"), extra, b"body"),
        Draft("PUT", place("copy"), [source, *extra]),
        Draft("PUT", place("replace"), [source, replace, *extra]),
        Draft("POST", f"{place('upload')}?uploads", extra),
        Draft("POST", f"/{scene.bucket}", [("Content-Type", FORM)], form_of({"key": f"form/{name}", **dict(extra)})),
    ]


def form_of(fields: dict[str, str]) -> bytes:
    parts = [
        f'--x\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n' for name, value in fields.items()
    ]
    return ("".join(parts) + '--x\r\nContent-Disposition: form-data; name="file"\r\n\r\nbody\r\n--x--\r\n').encode()


def _complete(scene: Scene, names: Iterable[str]) -> None:
    """Complete uploads with documents that have extra elements, both inside the Part element and next to it."""
    for name in ("", *names):
        place = f"/{scene.bucket}/document/{name}"
        (begun,) = _ask(scene, [Draft("POST", f"{place}?uploads")])
        upload_id = begun.body.partition(b"<UploadId>")[2].partition(b"</UploadId>")[0].decode()
        (part,) = _ask(scene, [Draft("PUT", f"{place}?partNumber=1&uploadId={upload_id}", body=b"body")])
        element = f"<{name}>{VALUE}</{name}>".encode() if name else b""
        document = completion({1: (part.header("etag") or "").strip('"')})
        document = document.replace(b"</Part>", element + b"</Part>" + element)
        _ask(scene, [Draft("POST", f"{place}?uploadId={upload_id}", body=document)])


def _ask(scene: Scene, drafts: Iterable[Draft]) -> Any:
    return exchange(scene.port, [(draft.method, sign(draft, scene.keys).wire()) for draft in drafts])


def _columns(data_dir: Path, table: str) -> list[str]:
    return [row[1] for row in _read(data_dir, f"PRAGMA table_info({table})")]


def _rows(data_dir: Path, bucket: str) -> Iterator[Row]:
    """Yield all rows of a bucket's objects and open uploads."""
    for table, where in (("versions", ""), ("uploads", " AND state = 'open'")):
        columns = _columns(data_dir, table)
        found = _read(
            data_dir, f"SELECT * FROM {table} WHERE bucket_id = (SELECT id FROM buckets WHERE name = ?){where}", bucket
        )
        yield from (dict(zip(columns, row, strict=True)) for row in found)


def _read(data_dir: Path, statement: str, *values: str) -> list[Any]:
    """Query the database directly while the server runs. Any process may read SQLite's files."""
    connection = apsw.Connection(str(data_dir / "metadata.db"), flags=apsw.SQLITE_OPEN_READONLY)
    try:
        return connection.execute(statement, values).fetchall()
    finally:
        connection.close()
