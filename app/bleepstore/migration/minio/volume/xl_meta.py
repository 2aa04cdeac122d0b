"""Parses xl.meta, the file that describes all versions of one key on one drive.

    | "XL2 " | 1, LE16 | 3, LE16 | bin: versions | uint: checksum | 1, one byte | map: version id to inline data |
    versions: | format | format | count | bin: summary | bin: map | bin: summary | bin: map | …

Everything after the first eight bytes is MessagePack, and the last two fields are optional. The checksum is the low 32
bits of the XXH64 of `versions`, which are in order from the newest.

MinIO rewrites the file only when its key changes, so the earlier layouts remain in use. In those, `versions` is the map
{"Versions": [map, …]}, in order from the oldest:

    | "XL2 " | 1 | 2 | bin: versions | uint: checksum | 1, one byte | map: version id to inline data |
    | "XL2 " | 1 | 1 | bin: versions | 1, one byte | map: version id to inline data |
    | "XL2 " | "1   " | versions |
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import IO, Any, Final, NamedTuple

import msgpack
from awscrt.checksums import XXHash

from bleepstore.domain.types import NULL_VERSION
from bleepstore.migration.minio.volume.documents import VALUE_BYTES, from_msgpack
from bleepstore.migration.minio.volume.obstacles import UNKNOWN_FORMATS, Obstacle, parsing

NAME: Final = "xl.meta"
ITEM_MAX_BYTES: Final = 64 << 20  # the description of all versions, or the inline data of one
VERSIONS_MAX: Final = 250_000  # more of MinIO's do not fit into ITEM_MAX_BYTES
VERSIONS_MAX_BYTES: Final = 512 << 20  # their memory, once they are parsed
BLOCK_MIN_BYTES: Final = 64 << 10  # MinIO's blocks have 1 or 10 MiB
BLOCK_MAX_BYTES: Final = 16 << 20
READ_BYTES: Final = 64 << 10

_MAGIC: Final = b"XL2 "
_HEAD_BYTES: Final = 8
_BARE, _UNCHECKED, _CHECKED, _INDEXED = range(4)  # the minor number of each layout
_LAYOUTS: Final = {b"1   ": _BARE, b"\1\0\1\0": _UNCHECKED, b"\1\0\2\0": _CHECKED, b"\1\0\3\0": _INDEXED}
_FORMATS: Final = (1, 2, 3)
_OBJECT, _MARKER = 1, 2
_INTERNAL: Final = "x-minio-internal-"
_TIME_MAX_NS: Final = 1 << 63

Span = tuple[int, int]  # an offset in the file, and a length


class Part(NamedTuple):
    number: int
    stored_bytes: int  # after compression and encryption, before erasure coding
    plain_bytes: int  # negative if MinIO did not record it


class Version(NamedTuple):
    """The names in `user` and `system` are in lower case. `user` has headers, with their bytes as Latin-1."""

    id: str
    modified_ns: int
    is_marker: bool
    user: Mapping[str, str]
    system: Mapping[str, bytes]  # without "x-minio-internal-"
    directory: str = ""  # of the parts' files
    parts: tuple[Part, ...] = ()
    data_shards: int = 1
    block_bytes: int = 1
    distribution: tuple[int, ...] = ()  # the shard of each drive of the set, from 1

    @property
    def memory_bytes(self) -> int:
        """An estimate."""
        texts = [*self.user, *self.user.values(), *self.system, *self.system.values()]
        return VALUE_BYTES * (8 + len(texts) + len(self.parts)) + sum(map(len, texts))

    @property
    def is_deleted(self) -> bool:
        """Whether MinIO keeps the version only until a replica or a tier has deleted it too."""
        return "free-version" in self.system or bool(self.system.get("purgestatus"))


class Meta(NamedTuple):
    versions: list[Version]
    inline: dict[str, Span]  # by version id; pass the bytes to `inline_data`


def parse(file: IO[bytes]) -> Meta:
    """Read a whole xl.meta, without keeping its inline data. Raises: Obstacle, OSError."""
    with parsing(NAME):
        layout, items = _layout_of(file), _unpacker(file)
        described, inline = _described(layout, items), {}
        versions = _versions(_indexed(described)) if layout == _INDEXED else _versions(_listed(described))[::-1]
        ids = {each.id for each in versions}
        for _ in range(_count(items.read_map_header()) if items.read_bytes(1) else 0):
            version_id, start = _bytes(items.unpack()).decode(), items.tell()
            items.unpack()  # `skip` would follow a container through a file of any size
            if version_id in ids:
                inline[version_id] = _HEAD_BYTES + start, items.tell() - start
        return Meta(versions, inline)


def description(file: IO[bytes]) -> bytes:
    """Return the bytes that describe the versions, which change with every change of the key. Raises as `parse`."""
    with parsing(NAME):
        return _described(_layout_of(file), _unpacker(file))


def inline_data(item: bytes) -> bytes:
    with parsing(NAME):
        return _bytes(from_msgpack(item) or b"")


def _layout_of(file: IO[bytes]) -> int:
    if file.read(len(_MAGIC)) != _MAGIC:
        raise ValueError("it does not begin as such a file does")
    if len(found := file.read(_HEAD_BYTES - len(_MAGIC))) < _HEAD_BYTES - len(_MAGIC):
        raise msgpack.OutOfData
    if found not in _LAYOUTS:
        raise Obstacle(f"{NAME} has the unknown format {found.hex()}", UNKNOWN_FORMATS)
    return _LAYOUTS[found]


def _unpacker(file: IO[bytes] | None) -> msgpack.Unpacker:
    """Accept no containers, because the parser would allocate whatever length a damaged one declares."""
    return msgpack.Unpacker(
        file, read_size=READ_BYTES, raw=True, max_buffer_size=ITEM_MAX_BYTES, max_array_len=0, max_map_len=0
    )


def _described(layout: int, items: msgpack.Unpacker) -> bytes:
    if layout == _BARE:
        return _bytes(items.read_bytes(ITEM_MAX_BYTES))
    described = _bytes(items.unpack())
    if layout != _UNCHECKED and items.unpack() != int.from_bytes(XXHash.compute_xxhash64(described)[-4:]):
        raise ValueError("its checksum is wrong")
    return described


def _indexed(described: bytes) -> Iterator[bytes]:
    """Yield each version's map. The formats differ in the summaries, which are not needed."""
    items = _unpacker(None)
    items.feed(described)
    if any(each not in _FORMATS for each in (items.unpack(), items.unpack())):
        raise Obstacle(f"{NAME} describes its versions in an unknown format", UNKNOWN_FORMATS)
    for _ in range(_count(items.unpack())):
        items.unpack()
        yield _bytes(items.unpack())


def _listed(described: bytes) -> Iterator[bytes]:
    """Yield each version's map, from one of the earlier layouts."""
    items = _unpacker(None)
    items.feed(described)
    if (items.read_map_header(), items.unpack()) != (1, b"Versions"):
        raise ValueError("it has no list of versions")
    for _ in range(_count(items.read_array_header())):
        start = items.tell()
        items.skip()
        yield described[start : items.tell()]
    if items.tell() < len(described):
        raise ValueError("it has bytes after its end")


def _versions(maps: Iterator[bytes]) -> list[Version]:
    versions, memory_bytes = [], 0
    for packed in maps:
        versions.append(_version(from_msgpack(packed, raw=True)))
        memory_bytes += versions[-1].memory_bytes
        if memory_bytes > VERSIONS_MAX_BYTES:
            raise ValueError(f"its versions would take more than {VERSIONS_MAX_BYTES >> 20} MiB of memory")
    return versions


def _count(declared: object) -> int:
    if _number(declared) > VERSIONS_MAX:
        raise ValueError(f"it declares more than {VERSIONS_MAX:,} versions")
    return _number(declared)


def _version(entry: dict[bytes, Any]) -> Version:
    if entry[b"Type"] not in (_OBJECT, _MARKER):
        reason = f"a version has the unknown type {entry[b'Type']!r}, as after an upgrade from xl.json"
        raise Obstacle(reason, UNKNOWN_FORMATS)
    is_marker = entry[b"Type"] == _MARKER
    fields = entry[b"DelObj" if is_marker else b"V2Obj"]
    user = {_name(name): text.decode("latin-1") for name, text in (fields.get(b"MetaUsr") or {}).items()}
    system = {
        _name(name).removeprefix(_INTERNAL): _bytes(value or b"")
        for name, value in (fields.get(b"MetaSys") or {}).items()
    }
    version_id = NULL_VERSION if fields[b"ID"] == bytes(16) else _uuid(fields[b"ID"])
    common = version_id, _number(fields[b"MTime"], 0, _TIME_MAX_NS), is_marker, user, system
    if is_marker:
        return Version(*common)
    numbers = fields[b"PartNums"] or ()
    sizes = zip(numbers, fields[b"PartSizes"] or (), fields.get(b"PartASizes") or [-1] * len(numbers), strict=True)
    distribution = tuple(map(_number, fields[b"EcDist"]))
    if sorted(distribution) != list(range(1, len(distribution) + 1)) or len(distribution) > 255:
        raise ValueError("its shards are not numbered from 1")
    return Version(
        *common,
        directory=_uuid(fields[b"DDir"]),
        parts=tuple([Part(_number(n, 0, 1 << 31), _number(stored), _number(plain, -1)) for n, stored, plain in sizes]),
        data_shards=_number(fields[b"EcM"], 1, len(distribution)),
        block_bytes=_number(fields[b"EcBSize"], BLOCK_MIN_BYTES, BLOCK_MAX_BYTES),
        distribution=distribution,
    )


def _name(name: bytes) -> str:
    return name.lower().decode("latin-1")


def _uuid(value: object) -> str:
    if len(digits := _bytes(value).hex()) != 32:
        raise ValueError("an id does not have 16 bytes")
    return f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:]}"


def _number(value: object, least: int = 0, most: int = 1 << 50) -> int:
    if not isinstance(value, int) or not least <= value <= most:
        raise ValueError(f"expected a number from {least} to {most}")
    return value


def _bytes(value: object) -> bytes:
    if not isinstance(value, bytes):
        raise TypeError("expected bytes")
    return value
