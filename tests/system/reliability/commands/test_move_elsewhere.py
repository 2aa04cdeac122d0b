"""`move-bucket` must write nothing if its configuration gives a backend a different directory than the server's."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests import ROOT
from tests.conftest import StartServer


@pytest.mark.parametrize("was_used", [True, False], ids=["with blobs there", "before it has any"])
def test_move_is_rejected_if_the_backend_directory_differs_from_the_servers(
    was_used: bool, start_server: StartServer, tmp_path: Path
) -> None:
    for name in ("server", "command"):
        folder = tmp_path / f"cold-{name}"
        (tmp_path / f"{name}.yaml").write_text(
            f"storage: {{backends: {{cold: {{backend: local, buckets: [cold-*], local: {{root_dir: {folder}}}}}}}}}\n"
        )
    server = start_server("--config", str(tmp_path / "server.yaml"))
    client, data = server.client(), os.urandom(200_000)
    for bucket in ["bucket", "cold-one"] if was_used else ["bucket"]:
        client.create_bucket(Bucket=bucket)
        client.put_object(Bucket=bucket, Key="k", Body=data)
    arguments = ["--data-dir", str(server.data_dir), "--config", str(tmp_path / "command.yaml"), "bucket", "cold"]
    command = [sys.executable, "-m", "bleepstore", "move-bucket", *arguments]
    done = subprocess.run(command, cwd=ROOT, env=server.environment(), capture_output=True, text=True, timeout=60)
    assert done.returncode == 1, done.stdout
    assert "backend cold" in done.stderr
    assert not [path for path in (tmp_path / "cold-command").rglob("blobs/*/*/*") if path.is_file()]
    assert client.get_object(Bucket="bucket", Key="k")["Body"].read() == data
    client.put_object(Bucket="bucket", Key="new", Body=data)  # the server still works as before
    assert client.get_object(Bucket="bucket", Key="new")["Body"].read() == data
