"""A data directory that contains MinIO's data, or directories that were meant to be buckets."""

from __future__ import annotations

from pathlib import Path

import pytest

from bleepstore.cli import main
from bleepstore.config import load_config
from bleepstore.config.minio import data_dir as minio_data
from bleepstore.config.values.buckets import DefaultBucket
from tests.support.launchers import LikeMinio
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S


def make(directory: Path, *paths: str) -> None:
    """Create empty files. A path that ends with a slash creates a directory instead."""
    for path in paths:
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        (directory / path).mkdir() if path.endswith("/") else (directory / path).touch()


def test_empty_directories_become_buckets_and_skipped_ones_cause_warnings(tmp_path: Path) -> None:
    make(tmp_path, "photos/", "assets/.gitkeep", "logs/old", "full/file", "My_Files/", "a-file")
    make(tmp_path, "objects/", "objects.db.writers/", "access_logs/", "lost+found/", ".hidden/")
    (tmp_path / "a-link").symlink_to(tmp_path / "photos")
    config = load_config({"data_dir": str(tmp_path), "server.default_buckets": "logs:versioned"}, {})
    assert minio_data.with_directory_buckets(config).server.default_buckets == (
        DefaultBucket("logs", True),
        DefaultBucket("assets"),
        DefaultBucket("photos"),
    )
    name, link, full = minio_data.skipped_directory_warnings(config)
    assert f"{tmp_path}/My_Files: " in name
    assert "lower" in name
    assert link.endswith("a-link: it is a symbolic link")
    assert f"{tmp_path}/full: it has files" in full


def test_the_directory_of_a_named_backend_does_not_become_a_bucket(tmp_path: Path) -> None:
    make(tmp_path, "cold/")
    file = tmp_path / "b.yaml"
    file.write_text("storage: {backends: {cold: {backend: local, local: {root_dir: ./cold}}}}")
    config = load_config({"data_dir": str(tmp_path)}, {}, str(file))
    assert (minio_data.with_directory_buckets(config), minio_data.skipped_directory_warnings(config)) == (config, [])


def test_a_missing_data_directory_gives_no_buckets_or_warnings(tmp_path: Path) -> None:
    config = load_config({"data_dir": str(tmp_path / "not-there")}, {})
    assert (minio_data.with_directory_buckets(config), minio_data.skipped_directory_warnings(config)) == (config, [])


def test_warnings_about_skipped_directories_are_capped(tmp_path: Path) -> None:
    make(tmp_path, *(f"Folder{number}/" for number in range(minio_data.NAMED_MAX + 3)))
    lines = minio_data.skipped_directory_warnings(load_config({"data_dir": str(tmp_path)}, {}))
    assert lines[minio_data.NAMED_MAX :] == ["no bucket is created for 3 more directories"]


@pytest.mark.parametrize(("store", "status"), [((), 2), ((".lock",), 0), (("metadata.db",), 0)])
def test_config_check_finds_minios_data(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], store: tuple[str, ...], status: int
) -> None:
    make(tmp_path, ".minio.sys/format.json", *store)
    assert main(["config", "check", "--data-dir", str(tmp_path)]) == status
    assert "bleepstore migrate" in capsys.readouterr().err


@pytest.mark.full
def test_no_store_is_created_in_a_directory_with_minio_data(tmp_path: Path) -> None:
    data = tmp_path / "data"
    make(data, ".minio.sys/format.json", "photos/a.jpg/xl.meta")
    before = sorted(data.rglob("*"))
    for server in (RunningServer(data), LikeMinio(data)):
        try:
            assert server.start(wait=False).process.wait(PATIENCE_S) == 2
        finally:
            server.kill9()
        assert "bleepstore migrate" in server.log()
    assert sorted(data.rglob("*")) == before


@pytest.mark.full
def test_a_store_beside_minios_data_starts_with_warnings(tmp_path: Path) -> None:
    server = LikeMinio(tmp_path / "data")
    try:
        server.start()
        assert "MinIO" not in server.log()
        assert "no bucket" not in server.log()
        make(server.data_dir, ".minio.sys/format.json", "photos/a.jpg/xl.meta")
        (server.data_dir / "photos/a.jpg/xl.meta").write_bytes(b"XL2 ")
        server.restart()
        assert "contains MinIO data" in server.log()
        assert "photos: it has MinIO's files" in server.log()
    finally:
        server.kill9()


ORDINARY = {
    "an empty mount": (),
    "a new file system": ("lost+found/#12/", ".snapshot/daily/photos/a/xl.meta"),
    "plain files": ("photos/2019/a.jpg", "notes.txt", "empty/"),
    "a store": (".lock", "photos/a/xl.meta"),
    "a disk of a pool": ("disk.json", "photos/a/xl.meta"),
    "a volume that was moved aside": ("old/.minio.sys/", "old/photos/a/xl.meta"),
}


@pytest.mark.parametrize("name", ORDINARY)
def test_an_ordinary_directory_is_not_taken_for_a_copied_volume(tmp_path: Path, name: str) -> None:
    make(tmp_path, *ORDINARY[name])
    for file in tmp_path.rglob("xl.meta"):
        file.write_bytes(b"XL2 \1\0\3\0")
    make(tmp_path, *(["docs/formats/xl.meta"] if name == "plain files" else []))
    assert main(["config", "check", "--data-dir", str(tmp_path)]) == 0


def test_one_object_among_plain_files_shows_a_copied_volume(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    make(tmp_path, *(f"photos/{number}/a.jpg" for number in range(50)), "photos/7/deep/key/xl.meta")
    (tmp_path / "photos/7/deep/key/xl.meta").write_bytes(b"XL2 \1\0\3\0")
    assert main(["config", "check", "--data-dir", str(tmp_path)]) == 2
    assert "photos/7/deep/key/xl.meta, but not the hidden folder .minio.sys" in capsys.readouterr().err
    make(tmp_path, ".lock")  # an earlier release has started an empty store here
    (warning,) = minio_data.skipped_directory_warnings(load_config({"data_dir": str(tmp_path)}, {}))
    assert "photos: it has MinIO's files" in warning
