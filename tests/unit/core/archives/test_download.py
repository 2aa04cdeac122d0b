"""The archive writers at sizes that no HTTP test reaches. The standard library and unzip read the output back."""

from __future__ import annotations

import io
import os
import shutil
import subprocess
import tarfile
import zipfile
import zlib
from pathlib import Path

import pytest

from bleepstore.core.archives import download as archives
from bleepstore.core.archives.download import Tar, Zip
from bleepstore.domain.archives import ArchiveMember, member_name, tar_header

GIB = 1 << 30
AT_S = 1_700_000_000


def test_a_zip_with_members_of_4_gib_or_more_is_readable(tmp_path: Path) -> None:
    """The large members are holes in a sparse file. Only their headers and trailers are written."""
    writer, path = Zip(), tmp_path / "large.zip"
    members = [
        ArchiveMember("known", 5 * GIB, AT_S),
        ArchiveMember("later", 4 * GIB, AT_S),
        ArchiveMember("grüße", 3, AT_S),
    ]
    with open(path, "wb") as file:
        for member, crc in zip(members, (7, None, zlib.crc32(b"end")), strict=True):
            file.write(writer.begin(member, crc))
            if member.size_bytes == 3:
                file.write(b"end")
            else:
                file.seek(member.size_bytes, os.SEEK_CUR)
            file.write(writer.end(member, 9 if crc is None else crc))
        file.writelines(writer.finish())
    with zipfile.ZipFile(path) as archive:
        found = [(info.filename, info.file_size, info.CRC) for info in archive.infolist()]
        assert found == [("known", 5 * GIB, 7), ("later", 4 * GIB, 9), ("grüße", 3, zlib.crc32(b"end"))]
        assert archive.read("grüße") == b"end"
        assert archive.infolist()[0].date_time == (2023, 11, 14, 22, 13, 20)


@pytest.mark.full
def test_a_zip_with_more_than_65535_members_is_readable(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """A central directory of this size is spooled to a temporary file."""
    monkeypatch.setattr(archives.tempfile, "tempdir", str(tmp_path))
    writer, packed = Zip(), io.BytesIO()
    for number in range(70_000):
        member = ArchiveMember(f"{number}", 1, AT_S)
        packed.write(writer.begin(member, zlib.crc32(b"x")) + b"x" + writer.end(member, zlib.crc32(b"x")))
    packed.writelines(writer.finish())
    with zipfile.ZipFile(packed) as archive:
        assert archive.namelist() == [f"{number}" for number in range(70_000)]
        assert archive.read("69999") == b"x"


@pytest.mark.skipif(shutil.which("unzip") is None, reason="install unzip")
def test_unzip_accepts_a_crc_written_after_the_data(tmp_path: Path) -> None:
    writer, member, path = Zip(), ArchiveMember("dir/late", 4, AT_S), tmp_path / "late.zip"
    crc = zlib.crc32(b"late")
    path.write_bytes(writer.begin(member, None) + b"late" + writer.end(member, crc) + b"".join(writer.finish()))
    assert "No errors detected" in subprocess.check_output(["unzip", "-t", path], text=True)


@pytest.mark.parametrize("size_bytes", [0, 1, 8 * GIB - 1, 8 * GIB, 50_000 * GIB])
@pytest.mark.parametrize("name", ["a", "n" * 100, "n" * 101, "grüße", "a/" * 500 + "b"])
def test_tar_headers_preserve_long_names_and_large_sizes(name: str, size_bytes: int) -> None:
    header = Tar().begin(ArchiveMember(name, size_bytes, AT_S), None)
    with tarfile.open(fileobj=io.BytesIO(header), mode="r|") as archive:
        found = archive.next()
    assert found is not None
    assert (found.name, found.size, found.mtime, found.isreg()) == (name, size_bytes, AT_S, True)


def test_a_nul_in_a_key_does_not_end_the_files_name():
    header = tar_header(ArchiveMember(member_name("..\0x", 0), 0, 0))
    assert tarfile.TarInfo.frombuf(header, "utf-8", "strict").name == "..%00x"
