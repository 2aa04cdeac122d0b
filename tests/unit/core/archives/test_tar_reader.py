"""Tar archives crafted to exhaust a server's resources."""

from __future__ import annotations

import bz2
import gzip
import tarfile
from collections.abc import Callable

import pytest

from bleepstore.core.archives.extract import YIELD_AFTER_BYTES, _Groups
from bleepstore.core.archives.tar_reader import (
    COMPRESSED_MAX_BYTES,
    EXTENDED_HEADERS_MAX,
    EXTENDED_MAX_BYTES,
    RECORDS_MAX,
    TarReader,
)
from bleepstore.domain.errors import EntityTooLarge, IncompleteBody, InvalidRequest
from tests.api.s3.tars import entry, tar

MIB = 1 << 20


def names(packed: bytes, max_bytes: int = 100 * MIB) -> list[str]:
    reader, found = TarReader(packed, max_bytes), []
    while (file := reader.next_file()) is not None:
        found.append(file.name)
    return found


def test_the_size_limit_applies_to_decompressed_bytes() -> None:
    packed = gzip.compress(tar([("zeros", bytes(5 * MIB))]))
    assert len(packed) < 10_000
    assert names(packed, 6 * MIB) == ["zeros"]
    with pytest.raises(EntityTooLarge):
        names(packed, 4 * MIB)


@pytest.mark.parametrize("kind", [tarfile.XHDTYPE, tarfile.GNUTYPE_LONGNAME, tarfile.XGLTYPE])
def test_a_long_header_is_not_read_into_memory(kind: bytes) -> None:
    info = tarfile.TarInfo("x")
    info.type, info.size = kind, EXTENDED_MAX_BYTES + 1
    with pytest.raises(InvalidRequest, match="header is too long"):
        names(info.tobuf(tarfile.USTAR_FORMAT) + bytes(2 * MIB))


@pytest.mark.parametrize(
    "record", [b"9999 path=x\n", b"x path=x\n", b"10 path=xy", b"12 size=-1x\n", b"0 =\n", b"5 a=b\n"]
)
def test_malformed_extended_headers_are_rejected(record: bytes) -> None:
    info = tarfile.TarInfo("x")
    info.type, info.size = tarfile.XHDTYPE, len(record)
    packed = info.tobuf(tarfile.USTAR_FORMAT) + record.ljust(512, b"\0") + tar([("1", b"1")])
    with pytest.raises(InvalidRequest, match="extended header|size is wrong"):
        names(packed)


def test_the_records_and_headers_of_one_file_are_limited() -> None:
    """R-35. Fails if either limit is removed, or if records are counted separately for each header."""
    half, file = entry(tarfile.XHDTYPE, b"5 a=\n" * (RECORDS_MAX // 2)), tar([("1", b"")])
    assert names(half * 2 + file) == ["1"]
    with pytest.raises(InvalidRequest, match="extended header records"):
        names(half * 3 + file)
    assert names(entry(tarfile.XGLTYPE) * EXTENDED_HEADERS_MAX + file) == ["1"]
    with pytest.raises(InvalidRequest, match="extended headers"):
        names(entry(tarfile.XGLTYPE) * (EXTENDED_HEADERS_MAX + 1) + file)


def test_an_oversized_file_is_rejected_before_its_data_is_read() -> None:
    """Fails if only the bytes already read count towards the limit."""
    with pytest.raises(EntityTooLarge):
        TarReader(entry(tarfile.REGTYPE, size_bytes=1 << 70), MIB).next_file()


@pytest.mark.full
@pytest.mark.parametrize("compress", [gzip.compress, bz2.compress])
def test_too_many_empty_compressed_streams_are_rejected(compress: Callable[[bytes], bytes]) -> None:
    """R-35. Fails without the limit in `_Raw`, because one read then consumes any number of empty streams."""
    empty, file = compress(b""), compress(tar([("1", b"")]))
    assert names(empty * 100 + file) == ["1"]
    with pytest.raises(InvalidRequest, match="hold no data"):
        names(empty * ((COMPRESSED_MAX_BYTES + MIB) // len(empty)) + file)


ZEROS = gzip.compress(bytes(MIB)) * 24
END = gzip.compress(bytes(1_024))
LONG = {
    "a large file": gzip.compress(entry(tarfile.REGTYPE, size_bytes=24 * MIB)) + ZEROS + END,
    "zeros after the end": END + ZEROS,
    "long names": gzip.compress(entry(tarfile.GNUTYPE_LONGNAME, b"n" * MIB) + entry(tarfile.REGTYPE)) * 24 + END,
}


@pytest.mark.ci
@pytest.mark.parametrize("read", [_Groups.headers, _Groups.contents])
@pytest.mark.parametrize("kind", LONG)
def test_each_call_in_a_thread_reads_a_bounded_amount(kind: str, read: Callable[[_Groups], object]) -> None:
    """R-35: each call in a thread does a bounded amount of work.

    Fails if `skip` reads to the end, or if a call does not count headers or does not skip in steps.
    """
    reader = TarReader(LONG[kind], 100 * MIB)
    groups, before_bytes = _Groups(reader, lambda: None), 0
    while read(groups) is not None:
        assert reader.read_bytes - before_bytes <= YIELD_AFTER_BYTES + 2 * MIB
        before_bytes = reader.read_bytes
    assert reader.read_bytes == before_bytes > 24 * MIB


def test_reading_a_large_file_stops_when_the_client_disconnects() -> None:
    """Fails if the client's connection is checked only between files."""

    def require_client() -> None:
        raise IncompleteBody

    groups = _Groups(TarReader(LONG["a large file"], 100 * MIB), require_client)
    [(_, payload)] = groups.contents() or groups.contents()

    def read_all() -> None:
        while payload.wait():
            payload.read_into(memoryview(bytearray(MIB)))

    with pytest.raises(IncompleteBody):
        read_all()
    assert groups.reader.read_bytes <= YIELD_AFTER_BYTES + MIB
