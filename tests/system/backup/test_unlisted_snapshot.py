"""I16: `--keep` deletes nothing on the word of a listing that omits a whole snapshot."""

from __future__ import annotations

import shutil
from pathlib import Path

from tests.conftest import StartServer
from tests.support.backups import snapshots
from tests.support.commands import command


def test_the_data_of_an_unlisted_snapshot_is_kept(start_server: StartServer, tmp_path: Path) -> None:
    server, repository = start_server(), tmp_path / "backups"
    s3 = server.client()
    s3.create_bucket(Bucket="kept")
    s3.put_object(Bucket="kept", Key="k", Body=bytes(200_000))
    command(server, "backup", repository)
    s3.delete_object(Bucket="kept", Key="k")
    (first,) = snapshots(repository)
    folder = repository / "snapshots" / first
    folder.symlink_to(folder.rename(tmp_path / "elsewhere"))  # a listing follows no link, but a read does

    assert f"{first}, but does not list it" in command(server, "backup", repository, "--keep", "5", status=1)[1]
    folder.unlink()
    (tmp_path / "elsewhere").rename(folder)
    command(server, "restore", repository, "--verify", "--snapshot", first)

    shutil.rmtree(folder)  # one that is really gone holds nothing up
    command(server, "backup", repository, "--keep", "1")
    assert len(snapshots(repository)) == 1
