"""Reads and writes metadata files.

A file holds a table's whole history, and a commit changes little of it. Each worker therefore keeps the files that it
has last seen in parsed form, together with the text of each field. Every request still opens the object, so the cache
can neither be stale nor bypass a permission.
"""

from __future__ import annotations

import zlib
from codecs import BOM_UTF8
from collections.abc import Callable
from contextlib import closing
from typing import Any, Final, NamedTuple
from uuid import uuid4

from bleepstore import runtime
from bleepstore.iceberg import memory, names, shapes
from bleepstore.iceberg.errors import BadRequestException
from bleepstore.iceberg.memory import ON_HUB_MAX_BYTES, sized
from bleepstore.iceberg.objects import Objects
from bleepstore.iceberg.pointers import Kind
from bleepstore.iceberg.shapes import Json
from bleepstore.util.sized_cache import SizedCache

FILE_MAX_BYTES: Final = 16 << 20
CACHE_MAX_BYTES: Final = 64 << 20
VALUES_MAX: Final = 3_000_000  # 16 MiB of snapshots have a third of that, and as much of columns nearly all
HELD_BYTES_PER_BYTE: Final = 10  # a usual file's text and parsed form, and the texts that a commit makes of them
HELD: Final = "file"  # the purpose of that memory
_GZIP: Final = b"\x1f\x8b"
_WHAT: Final = "The metadata file"


class _Cached(NamedTuple):
    key: str
    etag: str
    file: File


_cache: Final = SizedCache[tuple[str, str], _Cached](CACHE_MAX_BYTES)  # by bucket and folder
_reading: Final = set[tuple[str, str]]()  # the bucket and the key of each large file that is being read


class File:
    """The text of a metadata file, which is known to be one JSON object, so that a response can embed it."""

    def __init__(
        self, text: bytes, parsed: Json, parsed_bytes: int, checked_as: Kind | None, fields: dict[str, bytes]
    ) -> None:
        self.text, self.size_bytes = text, 2 * len(text) + parsed_bytes
        self._parsed, self._checked_as, self._fields = parsed, checked_as, fields

    def metadata(self, kind: Kind) -> Json:
        """Return the metadata, which must not be changed. Raises: BadRequestException."""
        if self._checked_as is not kind:
            self._parsed, self._checked_as = sized(len(self.text), kind.read, self._parsed), kind
        return self._parsed

    @classmethod
    def of(cls, metadata: Json, kind: Kind, earlier: File | None = None) -> File:
        """Encode metadata, reusing the text of what `earlier` has too. Raises: BadRequestException."""
        fields = {
            name: (earlier and cls._extended(earlier, name, value)) or shapes.encode({name: value})[1:-1]
            for name, value in metadata.items()
        }
        text = b"{%b}" % b",".join(fields.values())
        if len(text) > FILE_MAX_BYTES:
            raise BadRequestException(f"The metadata would exceed {FILE_MAX_BYTES >> 20} MiB. Expire some snapshots.")
        values = shapes.count_values(text, "The new metadata", VALUES_MAX)
        return cls(text, metadata, memory.parsed_bytes(text, values), kind, fields)

    def _extended(self, name: str, value: Any) -> bytes | None:
        """Return the text of a field that is as in this file, or has only grown at its end."""
        text, former = self._fields.get(name), self._parsed.get(name)
        if text is None or value == former:
            return text
        if type(value) is list and former and value[: len(former)] == former:
            return b"%b,%b" % (text[:-1], shapes.encode(value[len(former) :])[1:])
        return None


def read(
    objects: Objects, key: str, *, is_only_sent: bool = False, is_outdated: Callable[[], bool] = lambda: False
) -> File | None:
    """Return a file, and hold the memory to work on it unless it `is_only_sent`.

    Return None if it does not exist, or if it `is_outdated` after a wait for memory.
    Raises: BadRequestException unless it is a JSON object; SlowDown.
    """
    opened = objects.open(key, FILE_MAX_BYTES)
    if opened is None:
        return None
    size_bytes, etag = int(opened.headers["content-length"]), opened.headers["etag"]
    with closing(opened.body):  # a large one must not keep its buffers while it waits
        if size_bytes <= ON_HUB_MAX_BYTES:
            objects.memory.hold(HELD, HELD_BYTES_PER_BYTE * size_bytes)
            return _parsed(objects, key, etag, opened.read())
    if is_only_sent and (found := _shared(objects, key, etag)):
        return found
    if objects.memory.hold(HELD, HELD_BYTES_PER_BYTE * size_bytes) and is_outdated():
        return None
    if found := _shared(objects, key, etag):
        objects.memory.hold(HELD, found.size_bytes)
        return found
    _reading.add((objects.bucket, key))
    try:
        stored = objects.get(key, FILE_MAX_BYTES)
        return stored and _parsed(objects, key, stored.etag, stored.data)
    finally:
        _reading.discard((objects.bucket, key))


def _shared(objects: Objects, key: str, etag: str) -> File | None:
    """Return the file if the cache has it, once any other request has finished reading it."""
    while (objects.bucket, key) in _reading:
        runtime.sleep(memory.POLL_S)
    found = _cache.get(_slot(objects, key))
    return found.file if found and (found.key, found.etag) == (key, etag) else None


def _parsed(objects: Objects, key: str, etag: str, data: bytes) -> File:
    if data.startswith(_GZIP):
        objects.memory.hold(HELD, FILE_MAX_BYTES)
        data = runtime.offload_scan(_unzip, data)
        objects.memory.hold(HELD, HELD_BYTES_PER_BYTE * len(data))
    text, found = data.removeprefix(BOM_UTF8), _cache.get(_slot(objects, key))
    if found is not None and found.file.text == text:
        file = found.file
    else:
        file = File(text, *objects.memory.parse(HELD, text, _WHAT, VALUES_MAX), None, {})
    if found != (key, etag, file):
        remember(objects, key, etag, file)
    return file


def new_key(folder: str, number: int) -> str:
    return f"{folder}/{number:05}-{uuid4()}.metadata.json"


def folder_for(bucket: str, location: str, otherwise: str) -> str:
    """Return where the metadata files of a table belong. They stay in the bucket. Raises: BadRequestException."""
    key = names.check_location(bucket, location)
    return otherwise if key is None else f"{key}/metadata"


def remember(objects: Objects, key: str, etag: str, file: File) -> None:
    _cache.put(_slot(objects, key), _Cached(key, etag, file), 1_024 + file.size_bytes)


def _slot(objects: Objects, key: str) -> tuple[str, str]:
    return objects.bucket, key.rpartition("/")[0]


def _unzip(data: bytes) -> bytes:
    inflater = zlib.decompressobj(16 + zlib.MAX_WBITS)
    try:
        text = inflater.decompress(data, FILE_MAX_BYTES)
    except zlib.error as error:
        raise BadRequestException(f"The metadata file cannot be decompressed: {error}.") from None
    if not inflater.eof:
        raise BadRequestException(f"The metadata file is incomplete, or exceeds {FILE_MAX_BYTES >> 20} MiB.")
    return text
