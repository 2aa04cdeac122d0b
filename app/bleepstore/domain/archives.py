"""Encodes the headers and trailers of tar and ZIP archives, that is, everything except the file contents.

Files are stored uncompressed. A ZIP archive has this layout, and its central directory is built as files are written:

    for each file:  local header | content | data descriptor, if the CRC was not known in advance
    at the end:     central directory, one record per file | ZIP64 end record and locator | end record

Source: "pax Interchange Format", POSIX.1-2017; APPNOTE.TXT 6.3.10, PKWARE; specs/archives.md.
"""

from __future__ import annotations

import re
import struct
import tarfile
import time
import zlib
from typing import Final, NamedTuple

BLOCK_BYTES: Final = 512
END_OF_TAR: Final = bytes(2 * BLOCK_BYTES)

_USTAR_NAME_MAX: Final = 100
_USTAR_SIZE_MAX: Final = 8**11 - 1
_USTAR: Final = b"0000644\0" + b"0000000\0" * 2 + b"%011o\0%011o\0"  # mode, uid, gid, size, time
_USTAR_TAIL: Final = bytes(100) + b"ustar\x0000" + bytes(247)  # everything after the file type
_USTAR_FIXED_SUM: Final = sum(b" " * 8 + _USTAR_TAIL)  # the checksum's own field counts as spaces

_HAS_DESCRIPTOR: Final = 1 << 3  # flag: the CRC and sizes follow the content
_UTF_8: Final = 1 << 11  # flag: the name is UTF-8
_ZIP64_VERSION: Final = 45
_BY_UNIX: Final = 3 << 8
_REGULAR_FILE, _DIRECTORY = 0o100644 << 16, 0o40755 << 16 | 0x10
_32_BITS: Final = 0xFFFFFFFF
_16_BITS: Final = 0xFFFF
_DOS_EPOCH_S: Final = 315_532_800  # 1980

# Matches a ".." path component, which could make an extractor write outside its target directory.
_PARENT_COMPONENT: Final = re.compile(r"(?:^|(?<=[/\\]))\.\.(?=[/\\]|$)")


class ArchiveMember(NamedTuple):
    """One file in an archive. `name` comes from `member_name`."""

    name: str
    size_bytes: int
    modified_s: int

    @property
    def is_directory(self) -> bool:
        return self.name.endswith("/")


def member_name(key: str, size_bytes: int) -> str:
    """Return an object's name in an archive: its key, escaped so that it is safe to extract.

    A leading slash and any ".." component are percent-encoded, so that no file is extracted outside the target
    directory. A trailing slash is encoded too, unless the object is empty, in which case it becomes a directory.
    """
    key = key.replace("\0", "%00")  # extractors would end the name there
    if key[0] in "/\\":
        key = f"%{ord(key[0]):02X}{key[1:]}"
    if ".." in key:
        key = _PARENT_COMPONENT.sub("%2E%2E", key)
    return f"{key[:-1]}%2F" if size_bytes and key.endswith("/") else key


def tar_header(member: ArchiveMember) -> bytes:
    name, size_bytes, modified_s = member
    if len(name) <= _USTAR_NAME_MAX and name.isascii() and size_bytes <= _USTAR_SIZE_MAX:
        # Build the header by hand: `tarfile` takes ten times as long, which matters for small files.
        start = name.encode().ljust(_USTAR_NAME_MAX, b"\0") + _USTAR % (size_bytes, modified_s)
        kind = b"5" if member.is_directory else b"0"
        # The checksum is the sum of the header's bytes. The lower half of an Adler-32 is such a sum, and is quicker.
        checksum = zlib.adler32(start + kind, _USTAR_FIXED_SUM) & _16_BITS
        return b"%b%06o\0 %b%b" % (start, checksum, kind, _USTAR_TAIL)
    info = tarfile.TarInfo(name)
    info.size, info.mtime = size_bytes, modified_s
    if member.is_directory:
        info.type = tarfile.DIRTYPE
    return info.tobuf(tarfile.PAX_FORMAT, "utf-8", "strict")


def tar_padding(size_bytes: int) -> bytes:
    """Return the zero bytes that pad a file's content to a whole number of blocks."""
    return bytes(-size_bytes % BLOCK_BYTES)


def zip_header(member: ArchiveMember, crc: int | None) -> bytes:
    """Return a file's local header. If `crc` is None, a `zip_descriptor` must follow the file's content."""
    name = member.name.encode()
    is_long = member.size_bytes >= _32_BITS
    known = 0 if crc is None else member.size_bytes
    extra = _stamp(member)
    if is_long:
        extra += struct.pack("<HHQQ", 1, 16, known, known)
    return (
        struct.pack(
            "<4s5H3L2H",
            b"PK\3\4",
            _ZIP64_VERSION,
            _UTF_8 | (_HAS_DESCRIPTOR if crc is None else 0),
            0,
            *_dos_time(member.modified_s),
            crc or 0,
            *((_32_BITS,) * 2 if is_long else (known,) * 2),
            len(name),
            len(extra),
        )
        + name
        + extra
    )


def zip_descriptor(member: ArchiveMember, crc: int) -> bytes:
    numbers = "QQ" if member.size_bytes >= _32_BITS else "LL"
    return struct.pack(f"<4sL{numbers}", b"PK\7\x08", crc, member.size_bytes, member.size_bytes)


def zip_record(member: ArchiveMember, crc: int, offset: int, *, has_descriptor: bool) -> bytes:
    """Return a file's central directory record. `offset` is the position of its local header."""
    name, size_bytes = member.name.encode(), member.size_bytes
    long = [number for number in (size_bytes, size_bytes, offset) if number >= _32_BITS]
    extra = _stamp(member)
    if long:
        extra += struct.pack(f"<HH{len(long)}Q", 1, 8 * len(long), *long)
    return (
        struct.pack(
            "<4s6H3L5H2L",
            b"PK\1\2",
            _BY_UNIX | _ZIP64_VERSION,
            _ZIP64_VERSION,
            _UTF_8 | (_HAS_DESCRIPTOR if has_descriptor else 0),
            0,
            *_dos_time(member.modified_s),
            crc,
            *(min(size_bytes, _32_BITS),) * 2,
            len(name),
            len(extra),
            0,
            0,
            0,
            _DIRECTORY if member.is_directory else _REGULAR_FILE,
            min(offset, _32_BITS),
        )
        + name
        + extra
    )


def zip_end(files: int, offset: int, size_bytes: int) -> bytes:
    """Return the end records that follow the central directory, which starts at `offset`."""
    end = b""
    if files >= _16_BITS or offset >= _32_BITS or size_bytes >= _32_BITS:
        versions = (_BY_UNIX | _ZIP64_VERSION, _ZIP64_VERSION)
        end = struct.pack("<4sQ2H2L4Q", b"PK\6\6", 44, *versions, 0, 0, files, files, size_bytes, offset)
        end += struct.pack("<4sLQL", b"PK\6\7", 0, offset + size_bytes, 1)
    counts = (min(files, _16_BITS),) * 2
    return end + struct.pack("<4s4H2LH", b"PK\5\6", 0, 0, *counts, min(size_bytes, _32_BITS), min(offset, _32_BITS), 0)


def _dos_time(modified_s: int) -> tuple[int, int]:
    """Convert a time to ZIP's DOS time and date fields, in UTC because these fields have no time zone.

    The exact time is stored in an extra field (see `_stamp`).
    """
    year, month, day, hour, minute, second, *_ = time.gmtime(max(modified_s, _DOS_EPOCH_S))
    return hour << 11 | minute << 5 | second // 2, min(year - 1980, 127) << 9 | month << 5 | day


def _stamp(member: ArchiveMember) -> bytes:
    """Return ZIP's "extended timestamp" extra field, which holds the member's modification time in UTC."""
    return struct.pack("<HHBl", 0x5455, 5, 1, min(member.modified_s, 2**31 - 1))
