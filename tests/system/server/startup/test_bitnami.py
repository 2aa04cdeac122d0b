"""A container that was set up for Bitnami's image: no command, and the volume in a place of its own."""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path

import pytest

from bleepstore.cli import main
from bleepstore.config.minio import options as minio
from bleepstore.minio import bitnami
from tests.support.launchers import InImage


@dataclass
class Volumes:
    ours: Path
    theirs: Path


@pytest.fixture
def volumes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Volumes:
    found = Volumes(tmp_path / "data", tmp_path / "bitnami/minio/data")
    found.ours.mkdir()
    for name in [name for name in os.environ if name.startswith(("BLEEPSTORE_METADATA_", "BLEEPSTORE_STORAGE_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("BLEEPSTORE_DATA_DIR", str(found.ours))
    monkeypatch.setattr(minio, "BITNAMI_ROOT", str(tmp_path / "bitnami"))
    monkeypatch.setattr(minio, "BITNAMI_DATA_DIR", str(found.theirs))
    return found


def uses(directory: Path, capsys: pytest.CaptureFixture[str], *flags: str) -> bool:
    assert main(["config", "show", *flags]) == 0
    return f"{directory}/objects" in capsys.readouterr().out


def test_commands_use_the_mount_or_the_variable(
    volumes: Volumes, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    assert uses(volumes.ours, capsys)
    volumes.theirs.mkdir(parents=True)
    assert uses(volumes.theirs, capsys)
    monkeypatch.setenv("MINIO_DATA_DIR", str(tmp_path / "named"))
    assert uses(tmp_path / "named", capsys)
    assert uses(volumes.ours, capsys, "--data-dir", str(volumes.ours))
    monkeypatch.delenv("BLEEPSTORE_DATA_DIR")  # as outside the image
    assert not uses(tmp_path / "named", capsys)


@pytest.mark.parametrize("name", [".lock", "metadata.db", "objects", ".minio.sys", ".bleepstore"])
def test_existing_data_keeps_its_place(volumes: Volumes, capsys: pytest.CaptureFixture[str], name: str) -> None:
    (volumes.ours / name).touch()
    assert bitnami.directory({}, None, warns=True) is None
    assert f"already holds data, so {volumes.theirs} is not used" in capsys.readouterr().err


def test_a_chosen_engine_or_backend_keeps_its_place(
    volumes: Volumes, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    (tmp_path / "bleepstore.yaml").write_text("storage: {backend: aws}")
    assert bitnami.directory({"server.port": "1"}, None, warns=True) == str(volumes.theirs)
    assert bitnami.directory({}, str(tmp_path / "bleepstore.yaml"), warns=True) is None
    assert bitnami.directory({"storage.local.root_dir": "/objects"}, None, warns=True) is None
    monkeypatch.setenv("BLEEPSTORE_METADATA_ENGINE", "postgres")
    assert bitnami.directory({}, None, warns=True) is None


def test_a_store_of_serve_keeps_its_defaults_if_both_directories_are_one(
    volumes: Volumes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MINIO_DATA_DIR", str(volumes.ours))
    (volumes.ours / ".minio.sys").mkdir()
    assert bitnami.directory({}, None, warns=True) == str(volumes.ours)
    (volumes.ours / "metadata.db").touch()
    assert bitnami.directory({}, None, warns=True) is None


@pytest.mark.full
@pytest.mark.parametrize("name", ["volume", "data"])
def test_serve_acts_as_server_at_every_start(tmp_path: Path, name: str) -> None:
    variables = {"MINIO_DATA_DIR": str(tmp_path / name)}
    server = InImage(tmp_path / "data", ["serve"], variables)
    variables["BLEEPSTORE_SERVER_PORT"] = str(server.port)
    with server.running():
        server.client().create_bucket(Bucket="kept")
        server.restart().client(region="local-01").head_bucket(Bucket="kept")
        assert server.execute("healthcheck").returncode == 0
    assert (tmp_path / name / "metadata.db").exists()
    assert "MINIO_DATA_DIR" not in server.log()
    assert server.execute("fsck").returncode == 0
    assert (tmp_path / "data/metadata.db").exists() == (name == "data")
