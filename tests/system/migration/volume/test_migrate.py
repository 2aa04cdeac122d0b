"""`bleepstore migrate DIR…` from one drive or a pool's drives, into a running server."""

from __future__ import annotations

import json
import os
import shutil

import pytest

from tests.support.commands import administered, command
from tests.support.comparer import assert_holds, snapshot
from tests.system.migration.volume import sample
from tests.system.migration.volume.editing import edit, flip, write_object
from tests.system.migration.volume.lab import MIB, RELEASES, Minio, OnVolume, files, view


@pytest.fixture
def here(tmp_path):
    with OnVolume(tmp_path / "here", environ=administered()).running() as server:
        yield server


def migrate(here, *words, status=0):
    out, err = command(here, "migrate", *words, "--json", status=status)
    return json.loads(out or "{}") | {"errors": err}


def drives(minio, *numbers):
    return [minio.data_dir / str(each) for each in numbers]


@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize("numbers", [None, (4, 2, 3, 1), (1, 2, 4), (1, 2), (3, 4)], ids=str)
def test_a_pool_arrives_from_enough_of_its_drives(filled, here, release, numbers):
    minio, served = filled(release, 4 if numbers else 1)
    sources, before = drives(minio, *numbers) if numbers else [minio.data_dir], files(minio.data_dir)
    migrate(here, *sources)
    assert view(here) == served
    again = migrate(here, *sources)
    assert (again["changes"], {each["copied"] for each in again["buckets"]}) == ([], {0})
    assert files(minio.data_dir) == before


@pytest.mark.parametrize("release", RELEASES)
def test_a_stale_drive_is_outvoted_and_two_against_two_are_named(filled, here, release):
    minio, _ = filled(release, 4)
    stale = shutil.copytree(minio.data_dir, minio.data_dir.with_name("stale"))
    with minio.running():
        s3 = minio.client()
        s3.put_object(Bucket="objects", Key="large", Body=os.urandom(MIB + 3))
        s3.put_object(Bucket="objects", Key="new", Body=b"new")
        s3.put_object(Bucket="history", Key="k", Body=b"newest")
        s3.delete_object(Bucket="objects", Key="empty")
        s3.put_object_tagging(Bucket="objects", Key="small", Tagging={"TagSet": [{"Key": "n", "Value": "2"}]})
        minio.mc("admin user disable m built-in")
        served = view(minio)
    tied = migrate(here, stale / "1", stale / "2", *drives(minio, 3, 4), "--dry-run", status=1)["errors"]
    for key in (
        "objects/large",
        "objects/new",
        "objects/empty",
        "objects/small",
        "history/k",
        "built-in/identity.json",
    ):
        assert f"{key}: no majority of the drives agrees on it" in tied
    migrate(here, stale / "1", *drives(minio, 2, 3, 4))
    assert view(here) == served


def test_a_pool_of_several_sets_with_uneven_shards(tmp_path, here):
    environ = {"MINIO_ERASURE_SET_DRIVE_COUNT": "5", "MINIO_STORAGE_CLASS_STANDARD": "EC:2"}
    with Minio(tmp_path / "volume", environ=environ, drives=10).running() as minio:
        s3 = minio.client()
        s3.create_bucket(Bucket="spread")
        for number in range(20):
            s3.put_object(Bucket="spread", Key=f"k{number}", Body=os.urandom(number**5))
        expected = snapshot(s3, "spread")
    assert "too many" in migrate(here, f"{minio.data_dir}/{{1...7}}", status=2)["errors"]
    migrate(here, f"{minio.data_dir}/{{3...8}}")
    assert_holds(here.client(), "spread", expected)


def test_a_broken_file_on_one_drive_is_replaced_by_parity(filled, here):
    minio, served = filled("2025", 4)
    for file in (minio.data_dir / "1/objects").rglob("part.*"):
        if file.is_file():
            os.truncate(file, 5)
    flip(minio.data_dir / "2/objects/small/xl.meta", 40)
    migrate(here, *drives(minio, 1, 2, 3, 4))
    assert view(here) == served


def test_wrong_drives_are_refused(filled, here, tmp_path):
    (minio, _), other = filled("2025", 4), sample.unpack(tmp_path / "other")
    twin = shutil.copytree(minio.data_dir / "1", tmp_path / "twin")
    for sources, words in (
        (drives(minio, 1), "had 4 drives, and 3 are not named"),
        ([*drives(minio, 1, 2), other], "belongs to another MinIO"),
        ([*drives(minio, 1, 2), twin], "are copies of the same drive"),
        ([minio.data_dir], "is not a drive of MinIO"),
        ([tmp_path / "absent"], "expected http://HOST:PORT, https://HOST:PORT or directories"),
        ([f"{minio.data_dir}/{{1...5}}"], "If that drive is lost, name only the others"),
        ([other, "http://127.0.0.1:1"], "expected one URL"),
    ):
        assert words in migrate(here, *sources, status=2)["errors"]


def test_several_drives_under_server_are_sent_to_migrate(filled):
    minio, _ = filled("2025", 4)
    before = files(minio.data_dir)
    assert "bleepstore migrate DIR…" in OnVolume(minio.data_dir / "1").refusal()
    assert {path: each for path, each in files(minio.data_dir).items() if path in before} == before


def test_a_later_run_follows_the_volume_but_deletes_no_copy_of_what_is_damaged(here, tmp_path):
    volume = sample.unpack(tmp_path / "volume")
    migrate(here, volume)
    shutil.rmtree(volume / "objects/empty")
    write_object(volume / "objects/new", b"new")
    flip(volume / "objects/small/xl.meta", 40)
    assert "objects/small" in migrate(here, volume, "--delete", "--yes", status=1)["errors"]
    assert view(here)["objects"]["objects"].keys() ^ sample.served()["objects"]["objects"].keys() == {"empty", "new"}


@pytest.mark.parametrize("etag", ["not a digest", f"{'0' * 32}-3", "0" * 32])
def test_reading_a_file_twice_is_never_called_verified(here, tmp_path, etag):
    volume = sample.unpack(tmp_path / "volume")
    edit(volume / "objects/small", lambda entry: entry["V2Obj"]["MetaUsr"].update(etag=etag))
    assert "objects/small" in migrate(here, volume, status=1)["errors"]
    assert "small" not in view(here)["objects"]["objects"]
    assert "but 1 of the copies are unverified" in command(here, "migrate", volume, "--skip", "etags,quota")[0]


def test_a_bucket_that_a_killed_run_has_created_gets_its_default_retention(here, tmp_path):
    here.client().create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    migrate(here, sample.unpack(tmp_path / "volume"))
    assert view(here) == sample.served()


def test_a_live_migration_can_be_finished_from_the_drive(filled, here):
    minio, served = filled()
    with minio.running():
        keys = {"AWS_ACCESS_KEY_ID": minio.access_key, "AWS_SECRET_ACCESS_KEY": minio.secret_key}
        command(here, "migrate", minio.endpoint, **keys)
    report = migrate(here, minio.data_dir, "--delete")
    assert report["changes"] == []
    assert sum(each["copied"] for each in report["buckets"]) == 1  # photo/thumb
    assert view(here) == served
