"""Reads and writes metadata files.

A file holds a table's whole history, and a commit changes little of it. Each worker therefore keeps the files that it
has last seen in parsed form, together with the text of each field. The bytes are still read for every request, so the
cache can neither be stale nor bypass a permission.
"""

from __future__ import annotations

import zlib
from codecs import BOM_UTF8
from collections.abc import Callable
from typing import Any, Final
from uuid import uuid4

from bleepstore import runtime
from bleepstore.iceberg import names, shapes
from bleepstore.iceberg.errors import BadRequestException
from bleepstore.iceberg.objects import Objects
from bleepstore.iceberg.pointers import Kind
from bleepstore.iceberg.shapes import Json
from bleepstore.util.sized_cache import SizedCache

FILE_MAX_BYTES: Final = 16 << 20
CACHE_MAX_BYTES: Final = 64 << 20
CACHED_BYTES_PER_BYTE: Final = 7  # the text, the text of the fields, and the parsed form
ON_HUB_MAX_BYTES: Final = 1 << 20
_GZIP: Final = b"\x1f\x8b"

_cache: Final = SizedCache[tuple[str, str], "File"](CACHE_MAX_BYTES)  # by bucket and folder


class File:
    """The text of a metadata file, which is known to be one JSON object, so that a response can embed it."""

    def __init__(self, text: bytes, parsed: Json, checked_as: Kind | None, fields: dict[str, bytes]) -> None:
        self.text = text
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
        return cls(text, metadata, kind, fields)

    def _extended(self, name: str, value: Any) -> bytes | None:
        """Return the text of a field that is as in this file, or has only grown at its end."""
        text, former = self._fields.get(name), self._parsed.get(name)
        if text is None or value == former:
            return text
        if type(value) is list and former and value[: len(former)] == former:
            return b"%b,%b" % (text[:-1], shapes.encode(value[len(former) :])[1:])
        return None


def sized[R](size_bytes: int, function: Callable[..., R], *args: Any) -> R:
    """Call a function whose time depends on the size of a document. A large one must not hold up the hub (I8)."""
    return function(*args) if size_bytes <= ON_HUB_MAX_BYTES else runtime.offload_scan(function, *args)


def read(objects: Objects, key: str) -> File | None:
    """Return None if the file does not exist. Raises: BadRequestException unless it is a JSON object."""
    stored = objects.get(key, FILE_MAX_BYTES)
    if stored is None:
        return None
    text = runtime.offload_scan(_unzip, stored.data) if stored.data.startswith(_GZIP) else stored.data
    text = text.removeprefix(BOM_UTF8)
    found = _cache.get(_slot(objects, key))
    if found is None or found.text != text:
        found = File(text, sized(len(text), shapes.decode, text, "The metadata file"), None, {})
        remember(objects, key, found)
    return found


def new_key(folder: str, number: int) -> str:
    return f"{folder}/{number:05}-{uuid4()}.metadata.json"


def folder_for(bucket: str, location: str, otherwise: str) -> str:
    """Return where the metadata files of a table belong. They stay in the bucket. Raises: BadRequestException."""
    key = names.check_location(bucket, location)
    return otherwise if key is None else f"{key}/metadata"


def remember(objects: Objects, key: str, file: File) -> None:
    _cache.put(_slot(objects, key), file, 1_024 + CACHED_BYTES_PER_BYTE * len(file.text))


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
