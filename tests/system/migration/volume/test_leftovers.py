"""Every file on MinIO's drives is copied or named, and a volume that lacks .minio.sys never becomes an empty store."""

from __future__ import annotations

import json
import os
import re
import shutil
import uuid
from collections import Counter

from bleepstore.migration.minio.volume import leftovers
from bleepstore.migration.minio.volume.catalog import Catalog
from bleepstore.migration.minio.volume.drives import Drives
from bleepstore.migration.report import Report
from tests.support.commands import administered, command
from tests.support.components import require
from tests.support.waiting import PATIENCE_S
from tests.system.migration.volume import sample
from tests.system.migration.volume.editing import mark, write_object
from tests.system.migration.volume.lab import MIB, Minio, OnVolume, files, view

SKIP = "BLEEPSTORE_SERVER_MINIO_SKIP"
UUID = "00000000-1111-2222-3333-444444444444"
STRAYS = (
    "dump.sql", "xl.meta", ".env", ".hidden/a/b", "lost+found/#12", "Old_Files/2019/contract.pdf", "plain-files/a.txt",
    "photos/part.2019.jpg", "photos/part.1", "photos/xl.meta", "photos/small/xl.meta.bkp", "photos/small/xl.json",
    "photos/large/part.1", f"photos/large/{UUID}/part.1", f"photos/large/{UUID}/notes", f"photos/{UUID}/part.1",
    f"{UUID}/part.1",
)  # fmt: skip


def named(lines):
    """Count how often each file is called not copied."""
    found = (re.fullmatch(r"(?:difference: )?(/.*): Not copied.*", each) for each in lines.splitlines())
    return Counter(each[1] for each in found if each)


def on_volume(volume):
    """Return all files but MinIO's own state and BleepStore's store."""
    found = {each for each in volume.rglob("*") if each.is_symlink() or not each.is_dir()}
    return {each for each in found if "multipart" in each.parts or not {".minio.sys", ".bleepstore"} & {*each.parts}}


def litter(drive, strays=STRAYS):
    for path in strays:
        (drive / path).parent.mkdir(parents=True, exist_ok=True)
        (drive / path).write_bytes(b"XL2 \1\0\4\0")


def fill(minio):
    """Return the files of what can be copied, found by watching which ones each upload adds."""
    s3, copied = minio.client(), set()

    def put(bucket, key, size_bytes):
        before = on_volume(minio.data_dir)
        s3.put_object(Bucket=bucket, Key=key, Body=os.urandom(size_bytes))
        return on_volume(minio.data_dir) - before

    for name in ("photos", "xn--reserved"):
        s3.create_bucket(Bucket=name)
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    for key, size_bytes in ("small", 3), ("large", MIB), ("large", MIB), ("large/below", MIB), ("folder/", 0):
        copied |= put("photos", key, size_bytes)
    for key in ("orphan", "partly", "outdated", "outdated"):
        put("photos", key, MIB)
    copied |= put("photos", "partly", MIB)
    put("xn--reserved", "k", MIB)
    upload = s3.create_multipart_upload(Bucket="photos", Key="unfinished")["UploadId"]
    s3.upload_part(Bucket="photos", Key="unfinished", UploadId=upload, PartNumber=1, Body=b"x")
    return copied


def spoil(drive):
    (drive / "photos/orphan/xl.meta").unlink()
    mark(drive / "photos/partly", "transition-status", b"complete", index=1)
    mark(drive / "photos/outdated", "transition-status", b"complete")
    (drive / ".link").symlink_to("photos")
    (drive / "Empty_Folder/inner").mkdir(parents=True)
    litter(drive)


def test_the_files_on_the_volume_are_the_copied_ones_plus_the_named_ones(tmp_path):
    with Minio(volume := tmp_path / "volume").running() as minio:
        copied = fill(minio)
    spoil(volume)
    left = on_volume(volume) - copied
    with OnVolume(volume, environ={SKIP: "tiered,bucket-names,unknown-formats"}).running() as ours:
        versions = ours.client().list_object_versions(Bucket="photos")["Versions"]
    assert [each["Key"] for each in versions] == ["folder/", "large", "large", "large/below", "partly", "small"]
    report = (volume / ".bleepstore/minio-differences.txt").read_text()
    assert named(report) == Counter(map(str, left))
    assert re.findall(r"(\S+): An empty folder", report) == ["Empty_Folder"]
    assert f"files_not_copied={len(left)} " in ours.log()
    with ours.running():
        pass
    assert ours.log().count(f"not copied, and exist only there: {len(left)}. ") == 2
    assert "remove" not in ours.log()


def test_a_migration_names_the_files_that_it_leaves_on_each_drive(tmp_path):
    with Minio(volume := tmp_path / "volume", drives=4).running() as minio:
        copied = fill(minio)
    for drive in volume.iterdir():
        spoil(drive)
    litter(volume / "2", ["on-one-drive/a", "photos/only-here.txt"])
    write_object(volume / "2/on-one-drive/k", b"x")
    with OnVolume(tmp_path / "here", environ=administered()).running() as here:
        skipped = "tiered,bucket-names,unknown-formats"
        out, err = command(here, "migrate", f"{volume}/{{1...4}}", "--skip", skipped, "--all-differences")
    assert named(err + out) == Counter(map(str, on_volume(volume) - copied))


def test_snapshots_are_named_as_a_whole(ours):
    litter(ours.data_dir, [".snapshot/hourly/a", ".snapshot/daily/a"])
    with ours.running():
        found = named((ours.data_dir / ".bleepstore/minio-differences.txt").read_text())
    assert [each for each in found if "/.snapshot" in each] == [f"{ours.data_dir}/.snapshot/"]


def test_no_directory_is_read_more_than_twice(tmp_path, monkeypatch):
    volume = sample.unpack(tmp_path / "volume")
    litter(volume, [f"objects/small/{uuid.UUID(int=each)}/part.{part}" for each in range(50) for part in (1, 2)])
    catalog = Catalog(Drives([str(volume)]), (), {"undecryptable"}, Report(is_dry=True))
    reads, scandir = Counter(), os.scandir
    monkeypatch.setattr(os, "scandir", lambda path: (reads.update([path]), scandir(path))[1])
    list(catalog.walk("objects", names_files=True))
    assert leftovers.count([catalog.report]) >= 100
    assert max(reads.values()) == 2


def test_a_take_over_that_did_not_count_its_files_is_not_called_complete(ours):
    with ours.running():
        pass
    record = ours.data_dir / ".bleepstore/minio.json"
    fields = json.loads(record.read_text())
    del fields["files_left"]
    record.write_text(json.dumps(fields))
    litter(ours.data_dir, ["dump.sql"])
    ours.environ |= administered()
    with ours.running():
        words = re.search(r"may not have been copied, .*: bleepstore (.*)", ours.log())[1].split()
        assert f"{ours.data_dir}/dump.sql" in named("\n".join(command(ours, *words)))


class OnDrives(OnVolume):
    def arguments(self):
        return ["server", f"{self.data_dir}/{{1...4}}", *super().arguments()[2:]]


def assert_cure(said):
    assert "but not the hidden folder .minio.sys" in said
    assert "cp -a OLD/. NEW" in said


def test_a_drive_without_minio_sys_is_refused_until_that_is_copied_too(ours, tmp_path):
    (ours.data_dir / ".minio.sys").rename(tmp_path / "forgotten")
    litter(ours.data_dir, [f"{name}/a.txt" for name in ("objects", "locked", "history", "aaa", "zzz")])
    before = files(ours.data_dir)
    assert_cure(ours.refusal())
    with OnVolume(tmp_path / "here", environ=administered()).running() as here:
        assert_cure(command(here, "migrate", ours.data_dir, status=2)[1])
        command(here, "backup", tmp_path / "backups")
    assert "must not be mixed" in command(ours, "restore", tmp_path / "backups", status=2)[1]
    assert files(ours.data_dir) == before
    (tmp_path / "forgotten").rename(ours.data_dir / ".minio.sys")
    with ours.running():
        assert view(ours)["objects"] == sample.served()["objects"] | {"aaa": {}, "zzz": {}}


def test_several_drives_without_minio_sys_are_refused_with_the_cure(filled):
    minio, _ = filled("2025", 4)
    for drive in minio.data_dir.iterdir():
        shutil.rmtree(drive / ".minio.sys")
    before, rqlited = files(minio.data_dir), require("rqlited", "rqlite/bin")
    ours = OnDrives(minio.data_dir, environ={"BLEEPSTORE_CLUSTER_RQLITED": rqlited})
    try:
        assert ours.start(wait=False).process.wait(PATIENCE_S) != 0
    finally:
        ours.kill9()
    assert_cure(ours.log().partition("cannot start")[2])
    assert files(minio.data_dir) == before
