"""Real clients write to a gateway, and the files are read back without it."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import pytest

from tests.clients.tools import restic_checks
from tests.clients.tools.drivers import AwsCli, run
from tests.clients.tools.mc import mc_and_server
from tests.clients.tools.rclone_remote import TREE, Rclone, rclone, tree
from tests.clients.tools.state_lock_checks import STATE, check_a_run_locks_the_state
from tests.clients.tools.tofu_project import Tofu, dead_end, tofu
from tests.conftest import StartServer
from tests.support.components import require
from tests.support.origins import files_in
from tests.support.servers import RunningServer

__all__ = ["dead_end", "rclone", "tofu", "tree"]  # fixtures

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def root(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("root")


@pytest.fixture(scope="module")
def service(shared_server: StartServer, root: Path) -> RunningServer:
    """A gateway with the manual's keys."""
    return shared_server("--gateway", str(root), workers=2, access_key="admin", secret_key="a-long-random-text")


@pytest.fixture(scope="module")
def admin(service: RunningServer) -> Any:
    return service.client()


@pytest.fixture
def server(service: RunningServer, admin: Any) -> RunningServer:
    """The server of the fixture `tofu`."""
    admin.create_bucket(Bucket="state")
    return service


def change(tree: Path) -> None:
    """Change one file, delete another, and move a third."""
    (tree / "a.txt").write_bytes(b"changed")
    (tree / "dir/b c.txt").unlink()
    (tree / "new").mkdir()
    (tree / "dir/large").rename(tree / "new/large")


def test_rclone_synchronises_checks_and_purges(rclone: Rclone, tree: Path, root: Path) -> None:
    there, folder = "store:by-rclone", root / "by-rclone"
    rclone("sync", str(tree), there)
    assert files_in(folder) == TREE
    rclone("check", str(tree), there)
    rclone("check", "--download", str(tree), there)
    assert rclone("lsl", there).count("2020-09-13 12:26:40") == len(TREE)

    for name in TREE:  # rclone records a new time by copying the object onto itself
        os.utime(tree / name, (1_700_000_000, 1_700_000_000))
    rclone("sync", str(tree), there)
    assert rclone("lsl", there).count("2023-11-14 22:13:20") == len(TREE)
    assert files_in(folder) == TREE

    change(tree)
    rclone("check", str(tree), there, expect=1)
    rclone("sync", "--track-renames", str(tree), there)
    assert files_in(folder) == files_in(tree)
    rclone("check", str(tree), there)
    rclone("purge", there)
    assert not folder.exists()


def test_restic_reads_its_repository_as_a_directory_too(
    service: RunningServer, bucket: str, root: Path, tmp_path: Path
) -> None:
    restic_checks.check_life_cycle(service, bucket, tmp_path)
    local = [require("restic"), "--no-cache", "--no-lock", "--repo", str(root / bucket / "restic")]
    assert "no errors were found" in run([*local, "check", "--read-data"], environ={"RESTIC_PASSWORD": "secret"})


def test_opentofu_locks_its_state(server: RunningServer, tofu: Tofu, root: Path) -> None:
    check_a_run_locks_the_state(server, tofu)
    ((name, state),) = files_in(root / "state").items()
    assert name == STATE
    assert b"terraform_data" in state


def test_the_aws_cli_synchronises_moves_and_removes(service: RunningServer, tree: Path, root: Path) -> None:
    aws, there, folder = AwsCli(service, tree.parent), "s3://by-aws", root / "by-aws"
    aws.run("s3", "mb", there)
    aws.run("s3", "sync", "tree", there)
    assert files_in(folder) == TREE
    change(tree)
    aws.run("s3", "mv", f"{there}/dir/large", f"{there}/new/large")
    assert (folder / "new/large").read_bytes() == TREE["dir/large"]
    aws.run("s3", "sync", "--delete", "tree", there)
    aws.run("s3", "sync", there, "back")
    assert files_in(folder) == files_in(tree) == files_in(tree.with_name("back"))
    aws.run("s3", "rb", "--force", there)
    assert not folder.exists()


def test_mc_mirrors_moves_and_removes(tree: Path, tmp_path: Path) -> None:
    (root := tmp_path / "root").mkdir()
    with mc_and_server(tmp_path, "--gateway", str(root)) as mc:
        name = mc.bucket()
        there, folder = f"b/{name}", root / name
        mc("mirror", "tree", there)
        assert files_in(folder) == TREE
        change(tree)
        mc("mv", f"{there}/dir/large", f"{there}/new/large")
        assert (folder / "new/large").read_bytes() == TREE["dir/large"]
        mc("mirror", "--overwrite", "--remove", "tree", there)
        mc("mirror", there, "back")
        assert files_in(folder) == files_in(tree) == files_in(tmp_path / "back")
        mc("rb", "--force", there)
        assert not folder.exists()
