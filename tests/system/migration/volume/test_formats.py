"""The layouts of xl.meta that earlier releases of MinIO wrote, and formats that BleepStore does not know."""

from __future__ import annotations

import io
import shutil

import msgpack
import pytest

from tests.support.commands import administered, command
from tests.support.waiting import eventually
from tests.system.migration.volume import sample
from tests.system.migration.volume.editing import backdate, edit, joined, mark, split, write_object
from tests.system.migration.volume.lab import OnVolume, view

SKIP = "BLEEPSTORE_SERVER_MINIO_SKIP"


@pytest.mark.parametrize("layout", ["1.0", "1.1", "1.2", "1.3/1/1", "1.3/2/1"])
def test_an_earlier_layout_is_read_as_minio_reads_it(filled, layout):
    """No release that wrote these layouts can be installed, so a current one confirms what the files mean."""
    minio, served = filled()
    files = [each for each in minio.data_dir.rglob("xl.meta") if each.is_file()]
    if layout == "1.0":  # which has no inline data
        files = [each for each in files if not split(each.read_bytes())[1]]
    assert minio.data_dir / "objects/parts-sse-s3/xl.meta" in files
    for file in files:
        backdate(file, layout)
    twin = shutil.copytree(minio.data_dir, minio.data_dir.with_name("twin"))  # MinIO rewrites its own objects
    with minio.running():
        assert eventually(lambda: view(minio) == served)
    with OnVolume(twin).running() as ours:
        assert view(ours) == served


def renumber(folder):
    described, rest = split((folder / "xl.meta").read_bytes())
    first, _, *items = msgpack.Unpacker(io.BytesIO(described))
    (folder / "xl.meta").write_bytes(joined(b"".join(map(msgpack.packb, (first, 9, *items))), rest))


def to_json(folder):
    (folder / "xl.meta").rename(folder / "xl.json")


UNKNOWN = {
    "empty": (to_json, "xl.json has the format that MinIO used until 2020"),
    "small": (lambda at: (at / "xl.meta").write_bytes(b"XL2 \1\0\4\0"), "xl.meta has the unknown format 01000400"),
    "crc32": (renumber, "describes its versions in an unknown format"),
    "folder__XLDIR__": (lambda at: edit(at, lambda it: it.update(Type=3)), "the unknown type 3"),
    "packed": (lambda at: mark(at, "compression", b"zstd"), "compressed in an unknown format"),
}


def test_objects_in_unknown_formats_are_left_out_only_on_request_and_named(ours):
    for folder, (change, _) in UNKNOWN.items():
        change(ours.data_dir / "objects" / folder)
    ours.environ[SKIP] = "damaged,undecryptable"
    refusal = ours.refusal().splitlines()
    ours.environ[SKIP] = "unknown-formats"
    with ours.running():
        seen, expected = view(ours)["objects"], sample.served()["objects"]
    report = (ours.data_dir / ".bleepstore/minio-differences.txt").read_text().splitlines()
    for folder, (_, words) in UNKNOWN.items():
        key = folder.replace("__XLDIR__", "/")
        del expected["objects"][key]
        for lines, kind in (refusal, "minio_skip=unknown-formats"), (report, "Left out as unknown-formats"):
            assert any(f"objects/{key}" in each and words in each and kind in each for each in lines), lines
    assert seen == expected


@pytest.mark.parametrize("settings", [b"\1\0\1\0" + msgpack.packb({"FirewallXML": b"<x/>"}), b"\2\0\1\0"])
def test_a_bucket_never_arrives_without_its_unknown_settings(ours, settings):
    write_object(ours.data_dir / ".minio.sys/buckets/history/.metadata.bin", settings)
    assert "server.minio_skip=unknown-formats leaves out the whole bucket" in ours.refusal()
    ours.environ[SKIP] = "unknown-formats"
    for _ in range(2):
        with ours.running():
            assert view(ours)["objects"].keys() == {"objects", "locked"}
    assert "bucket history: it" in (ours.data_dir / ".bleepstore/minio-differences.txt").read_text()


def test_an_identity_in_an_unknown_format_is_not_left_out_alone(ours):
    renumber(ours.data_dir / ".minio.sys/config/iam/policydb/groups/staff.json")
    ours.environ[SKIP] = "unknown-formats"
    assert "server.minio_skip=identities leaves them all out" in ours.refusal()


def test_a_later_migration_deletes_no_copy_of_what_it_skips(tmp_path):
    volume = sample.unpack(tmp_path / "volume")
    with OnVolume(tmp_path / "here", environ=administered()).running() as here:
        command(here, "migrate", volume)
        for folder, (change, _) in UNKNOWN.items():
            change(volume / "objects" / folder)
        write_object(volume / ".minio.sys/buckets/history/.metadata.bin", b"\2\0\1\0")
        out, _ = command(here, "migrate", volume, "--delete", "--yes", "--skip", "unknown-formats", status=1)
        assert "Left out as unknown-formats (6)" in out
        assert view(here) == sample.served()
