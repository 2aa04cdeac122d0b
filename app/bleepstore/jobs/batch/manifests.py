"""Streams the tasks of a CSV manifest or of an inventory, in bounded memory."""

from __future__ import annotations

import gzip
import hashlib
import io
import json
import zlib
from collections.abc import Iterator
from functools import partial
from itertools import count
from typing import Any, Final, NamedTuple

from bleepstore import runtime
from bleepstore.domain.batch import JobFailed, Location, Manifest, Task
from bleepstore.domain.errors import S3Error
from bleepstore.domain.names import broken_bucket_rule, check_key, shown
from bleepstore.domain.types import NULL_VERSION
from bleepstore.jobs.batch.csv_rows import DEFAULT_FIELDS, RowParser
from bleepstore.jobs.batch.progress import Cursor
from bleepstore.jobs.batch.session import RequestFailed, Session, Target, failing_job
from bleepstore.util.text_files import decoded, text_stream

BLOCK_BYTES: Final = 256 << 10
LINE_MAX_CHARS: Final = 65_536
INVENTORY_MANIFEST_MAX_BYTES: Final = 4 << 20
INVENTORY_VALUES_MAX: Final = 200_000  # estimated from commas and brackets, because JSON is parsed in one step
COLUMNS_MAX: Final = 100
KEY_VERSIONS_MAX: Final = 100_000  # that are held in memory to reverse their order
EMPTY_ROWS_MAX: Final = 1 << 20  # the rows of a whole spreadsheet
# A gzip file may expand to EXPANSION_MAX times its size, plus SLACK_BYTES. Only repeated rows compress better.
EXPANSION_MAX: Final = 500
SLACK_BYTES: Final = 1 << 20  # also the most compressed bytes that one line may take
INVALID: Final = "InvalidManifestContent"

# A task and the position after it. The task is None after work that found none, which lets the reader take a break.
Entry = tuple[Task | None, Cursor]


class _DataFile(NamedTuple):
    location: Location
    md5: str


def entries(session: Session, manifest: Manifest, after: Cursor) -> Iterator[Entry]:
    """Yield the entries that follow `after`. Raises: JobFailed, ServiceUnavailable."""
    if not manifest.is_inventory:
        parser = RowParser(manifest.fields or DEFAULT_FIELDS)
        yield from _rows(_ObjectReader(session, manifest.location), parser, after, count(1))
        return
    yield from _oldest_first(_inventory_rows(session, manifest, after), after, is_copy=session.target is not None)


def _inventory_rows(session: Session, manifest: Manifest, after: Cursor) -> Iterator[Entry]:
    fields, files = _inventory(_ObjectReader(session, manifest.location), session.target)
    empty_rows = count(1)
    for index, file in runtime.paced(enumerate(files[after.file :], after.file)):
        start = after if index == after.file else Cursor(index)
        yield None, start
        # The MD5 is checked before any task runs. The second reader gets the ETag that the first has seen.
        reader, md5 = _ObjectReader(session, file.location), hashlib.md5(usedforsecurity=False)
        while block := reader.read(BLOCK_BYTES):
            md5.update(block)
            yield None, start
        if md5.hexdigest() != file.md5:
            raise JobFailed(INVALID, f"{reader.label} does not have the MD5 that the inventory's manifest lists.")
        yield from _rows(_ObjectReader(session, reader.location), RowParser(fields, NULL_VERSION), start, empty_rows)


def _oldest_first(rows: Iterator[Entry], after: Cursor, *, is_copy: bool) -> Iterator[Entry]:
    """Reverse each key's versions. An inventory lists the newest first, but the last copy becomes current."""
    versions: list[Task] = []
    end = after
    for task, position in rows:
        if task is not None:
            is_same_key = bool(versions) and task[:2] == versions[0][:2]
            if not is_same_key or len(versions) == KEY_VERSIONS_MAX:
                if is_same_key and is_copy:
                    raise JobFailed(INVALID, f"{shown(task.key)} has more than {KEY_VERSIONS_MAX} versions to copy.")
                yield from _reversed(versions, after, end)
                versions, after = [], end
            versions.append(task._replace(key=versions[0].key) if versions else task)  # they share one string
            end = position
        yield None, after
    yield from _reversed(versions, after, end)


def _reversed(versions: list[Task], after: Cursor, end: Cursor) -> Iterator[Entry]:
    for taken in runtime.paced(range(int(after.version_id or 0) + 1, len(versions) + 1)):
        yield versions[-taken], end if taken == len(versions) else after._replace(version_id=str(taken))


def _rows(reader: _ObjectReader, parser: RowParser, after: Cursor, empty_rows: Iterator[int]) -> Iterator[Entry]:
    number = chars = 0
    reader.until_bytes = SLACK_BYTES
    try:
        buffered = io.BufferedReader(reader)
        lines = text_stream(gzip.GzipFile(fileobj=buffered) if buffered.peek(2)[:2] == b"\x1f\x8b" else buffered)
        lines.reconfigure(newline=None)
        for number, line in enumerate(runtime.paced(iter(partial(lines.readline, LINE_MAX_CHARS), "")), 1):
            if len(line) == LINE_MAX_CHARS:
                raise ValueError(f"the line has more than {LINE_MAX_CHARS - 1} characters")
            chars, reader.until_bytes = chars + len(line), reader.read_bytes + SLACK_BYTES
            if chars > SLACK_BYTES + EXPANSION_MAX * reader.read_bytes:
                raise ValueError(f"the file expands to more than {EXPANSION_MAX} times its size")
            if number <= after.line:
                # Earlier lines are skipped without parsing, except for the first row, which shows the separator.
                if not parser.has_started:
                    parser.parse(line)
                yield None, after
                continue
            task = parser.parse(line)
            if task is None and next(empty_rows) > EMPTY_ROWS_MAX:
                raise ValueError(f"the manifest has more than {EMPTY_ROWS_MAX} empty rows")
            yield task, Cursor(after.file, number)
    except UnicodeDecodeError:
        raise JobFailed(INVALID, f"{reader.label} is not valid text. Save it as UTF-8.") from None
    except ValueError as error:
        raise JobFailed(INVALID, f"Line {number} of {reader.label}: {error}.") from None
    except gzip.BadGzipFile, EOFError, zlib.error:
        raise JobFailed(INVALID, f"{reader.label} is not a complete gzip file.") from None


def _inventory(reader: _ObjectReader, target: Target | None) -> tuple[list[str], list[_DataFile]]:
    """Return the columns and the data files that an inventory's manifest.json names."""
    data = io.BufferedReader(reader).read(INVENTORY_MANIFEST_MAX_BYTES + 1)
    if len(data) > INVENTORY_MANIFEST_MAX_BYTES:
        raise JobFailed(INVALID, f"{reader.label} has more than {INVENTORY_MANIFEST_MAX_BYTES} bytes.")
    if sum(map(data.count, b",[{")) > INVENTORY_VALUES_MAX:
        raise JobFailed(INVALID, f"{reader.label} has more than {INVENTORY_VALUES_MAX} values.")
    try:
        document = json.loads(decoded(data))
        if document["fileFormat"] != "CSV":
            raise JobFailed(INVALID, f"The inventory's format is {document['fileFormat']}, but a job needs CSV.")
        bucket = document["destinationBucket"].rpartition(":")[2]
        fields = [name.strip() for name in document["fileSchema"].split(",", COLUMNS_MAX)]
        if broken_bucket_rule(bucket) or len(fields) > COLUMNS_MAX:
            raise ValueError
        files = [_data_file(bucket, each) for each in runtime.paced(document["files"])]
    except ValueError, KeyError, TypeError, AttributeError, RecursionError, S3Error:
        raise JobFailed(INVALID, f"{reader.label} is not the manifest.json of an inventory.") from None
    if "Bucket" not in fields or "Key" not in fields:
        raise JobFailed(INVALID, f"The fileSchema of {reader.label} lacks Bucket or Key.")
    if len({each.location for each in files}) < len(files):
        raise JobFailed(INVALID, f"{reader.label} names a data file twice.")
    if "VersionId" in fields and target == Target(document.get("sourceBucket"), ""):
        reason = "The job would copy old versions over the current ones. Use an inventory of current versions."
        raise JobFailed(INVALID, reason)
    return fields, files


def _data_file(bucket: str, listed: Any) -> _DataFile:
    check_key(key := listed["key"].encode().decode())
    return _DataFile(Location(bucket, key), listed["MD5checksum"].lower())


class _ObjectReader(io.RawIOBase):
    """Reads an object with one request for each block, so that a job which waits holds no file or connection.

    Every request names the object's ETag, so the bytes of two objects are never mixed. Reading beyond `until_bytes`
    fails, because gzip would skip any amount of padding in one call.
    """

    def __init__(self, session: Session, location: Location) -> None:
        self.location = location
        self.label = shown(location.key.rpartition("/")[2], 60)
        self.read_bytes = 0
        self.until_bytes: int | None = None
        self._yielder = runtime.Yielder()
        self._session = session
        self._rest = memoryview(b"")
        self._is_ended = False

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        self._yielder.pause()
        if self.until_bytes is not None and self.read_bytes > self.until_bytes:
            raise JobFailed(INVALID, f"{self.label} has more than {SLACK_BYTES} compressed bytes without a line.")
        if not self._rest and not self._is_ended:
            self._fetch()
        length = min(len(buffer), len(self._rest))
        buffer[:length], self._rest = self._rest[:length], self._rest[length:]
        self.read_bytes += length
        return length

    def _fetch(self) -> None:
        with failing_job(f"Reading {self.location.bucket}/{shown(self.location.key)}"):
            try:
                block = self._session.read(self.location, self.read_bytes, BLOCK_BYTES)
            except RequestFailed as error:
                if error.result.status == 412:
                    reason = f"{self.label} does not have the ETag {self.location.etag}. It may have been replaced."
                    raise JobFailed("ManifestETagMismatch", reason) from None
                raise
        self.location = self.location._replace(etag=block.etag)
        self._rest = memoryview(block.data)
        self._is_ended = self.read_bytes + len(block.data) >= block.object_bytes
