"""The routes through which other nodes use this node's disks. `remote.py` is the other end.

References and names become paths, so every argument is checked here, although the caller has authenticated itself.
"""

from __future__ import annotations

import re
import threading
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Final

from bleepstore.config.sections.cluster import DATA_MAX, PARITY_MAX
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disk import (
    DOCUMENT_NAME,
    READ_BLOCKS_MAX,
    REFERENCE,
    Disk,
    DiskUnavailable,
    FragmentWriter,
)
from bleepstore.storage.erasure.disks.remote import DISK_ERRORS
from bleepstore.storage.erasure.layout import SETS
from bleepstore.storage.erasure.pool import Pool
from bleepstore.storage.peers.server import PeerServer, Session
from bleepstore.storage.peers.wire import CONTINUES, Chunk, Fields

CALLS_PER_DISK_MAX: Final = 512  # a disk that hangs must not occupy all of the server's connections

_NUMBER_MAX: Final = 1 << 46  # larger than any blob, and small enough to become a file offset
_CURSOR: Final = re.compile(r"[ -~]{0,64}")
_DISK_ID: Final = re.compile(r"[!-~]{1,64}")

_Response = tuple[Fields, Sequence[Chunk]]


def add_routes(server: PeerServer, pool: Pool) -> None:
    """Serve the pool's local disks."""
    routes = _Routes(pool)
    errors = (*DISK_ERRORS, ValueError)
    server.data_route("disk.write", routes.write, errors)
    server.stream_route("disk.read", routes.read, errors)
    for verb, operation in _OPERATIONS.items():
        server.data_route(f"disk.{verb}", partial(routes.call, operation), errors)


class _Upload:
    """A fragment that a connection is receiving."""

    def __init__(self, disk: Disk, fields: Fields) -> None:
        code = _code(fields)
        size_hint = None if fields.get("size_hint") is None else _number(fields, "size_hint")
        self.key = disk.id, _ref(fields)
        self.size_bytes = 0
        self.writer: FragmentWriter = disk.create(
            self.key[1], code, _number(fields, "position", code.width - 1), size_hint
        )

    def discard(self) -> None:
        self.writer.discard()


class _Routes:
    def __init__(self, pool: Pool) -> None:
        self._pool = pool
        self._lock = threading.Lock()
        self._calls: Counter[str] = Counter()  # the unfinished calls of each disk that has any

    def call(
        self, operation: Callable[[Disk, Fields, memoryview], _Response], fields: Fields, data: memoryview, _: Session
    ) -> _Response:
        disk = self._begin_call(fields)
        try:
            return operation(disk, fields, data)
        finally:
            self._end_call(disk)

    def read(self, fields: Fields, _data: memoryview, _: Session) -> Iterator[_Response]:
        """Answer with `count` blocks, and then with the following ones, as far as the field `end_block` if it is set."""
        ref, code = _ref(fields), _code(fields)
        first, count = _number(fields, "first_block"), _number(fields, "count", READ_BLOCKS_MAX)
        end = _number(fields, "end_block") if "end_block" in fields else first + count
        disk, has_more = self._begin_call(fields), True
        try:
            cached = disk.open_at_once(ref, code) if first + count < end else None
            while has_more:
                count = max(0, min(count, end - first))
                fragment, blocks = (cached and cached.read(first, count)) or disk.read(ref, code, first, count)
                first += count
                has_more = bool(blocks) and first < end
                yield fragment._asdict() | ({CONTINUES: True} if has_more else {}), [blocks]
        finally:
            self._end_call(disk)

    def write(self, fields: Fields, data: memoryview, session: Session) -> _Response:
        try:
            return self.call(partial(_write, session), fields, data, session)
        except BaseException:
            session.discard_upload()
            raise

    def _begin_call(self, fields: Fields) -> Disk:
        disk = self._pool.local_disk(_text(fields, "disk", _DISK_ID))
        with self._lock:
            if self._calls[disk.id] >= CALLS_PER_DISK_MAX:
                raise DiskUnavailable(f"The disk {disk.id} has {CALLS_PER_DISK_MAX} unfinished operations.")
            self._calls[disk.id] += 1
        return disk

    def _end_call(self, disk: Disk) -> None:
        with self._lock:
            self._calls[disk.id] -= 1
            if not self._calls[disk.id]:
                del self._calls[disk.id]


def _write(session: Session, disk: Disk, fields: Fields, data: memoryview) -> _Response:
    """Append a piece to the connection's upload. The field `code` begins an upload, and `blob_bytes` commits it."""
    offset = _number(fields, "offset")
    if "code" in fields:
        session.discard_upload()
        session.upload = _Upload(disk, fields)
    upload = session.upload
    if not isinstance(upload, _Upload) or (upload.key, upload.size_bytes) != ((disk.id, _ref(fields)), offset):
        raise ValueError("the piece does not continue the upload on this connection")
    if data:
        upload.writer.write(data)
        upload.size_bytes += len(data)
    if "blob_bytes" not in fields:
        return {}, ()
    upload.writer.finish(_number(fields, "blob_bytes"))
    version = upload.writer.commit()
    session.discard_upload()
    return {"layout_version": version}, ()


def _state(disk: Disk, _fields: Fields, _data: memoryview) -> _Response:
    return disk.state()._asdict(), ()


def _find(disk: Disk, fields: Fields, _data: memoryview) -> _Response:
    return {"fragments": [each._asdict() for each in disk.find(_ref(fields))]}, ()


def _delete(disk: Disk, fields: Fields, _data: memoryview) -> _Response:
    if more := fields.get("more"):
        return {"count": disk.delete_some([_ref(fields), *(_ref({"ref": each}) for each in more)])}, ()
    # Only an explicit null means all codes, so that a request without the field deletes nothing.
    disk.delete(_ref(fields), None if fields.get("code", ()) is None else _code(fields))
    return {}, ()


def _fragments(disk: Disk, fields: Fields, _data: memoryview) -> _Response:
    return {"fragments": disk.fragments(_number(fields, "set", SETS - 1), _text(fields, "after", _CURSOR))}, ()


def _add_pending(disk: Disk, fields: Fields, _data: memoryview) -> _Response:
    disk.add_pending(_ref(fields))
    return {}, ()


def _remove_pending(disk: Disk, fields: Fields, _data: memoryview) -> _Response:
    disk.remove_pending(_ref(fields))
    return {}, ()


def _pending(disk: Disk, fields: Fields, _data: memoryview) -> _Response:
    return {"refs": disk.pending(_text(fields, "after", _CURSOR))}, ()


def _read_document(disk: Disk, fields: Fields, _data: memoryview) -> _Response:
    content = disk.read_document(_text(fields, "name", DOCUMENT_NAME))
    return {"exists": content is not None}, [content or b""]


def _write_document(disk: Disk, fields: Fields, data: memoryview) -> _Response:
    disk.write_document(_text(fields, "name", DOCUMENT_NAME), bytes(data))
    return {}, ()


_OPERATIONS: Final = {
    "state": _state,
    "find": _find,
    "delete": _delete,
    "fragments": _fragments,
    "add_pending": _add_pending,
    "remove_pending": _remove_pending,
    "pending": _pending,
    "read_document": _read_document,
    "write_document": _write_document,
}


def _ref(fields: Fields) -> BlobRef:
    return BlobRef(_text(fields, "ref", REFERENCE))


def _text(fields: Fields, name: str, pattern: re.Pattern[str]) -> str:
    value = fields.get(name)
    if not isinstance(value, str) or not pattern.fullmatch(value):
        raise ValueError(f"{name} must match {pattern.pattern}")
    return value


def _number(fields: Fields, name: str, maximum: int = _NUMBER_MAX) -> int:
    value = fields.get(name)
    if type(value) is not int or not 0 <= value <= maximum:
        raise ValueError(f"{name} must be an integer from 0 to {maximum}")
    return value


def _code(fields: Fields) -> Code:
    value = fields.get("code")
    if isinstance(value, list) and [type(each) for each in value] == [int, int]:
        code = Code(*value)
        if 1 <= code.data <= DATA_MAX and 0 <= code.parity <= PARITY_MAX and code == code.stored:
            return code
    raise ValueError("code must be the numbers of data and parity fragments, or [1, 0] for a copy")
