"""Runs the examples in docs/connect/archives.md in order, as a reader would."""

from __future__ import annotations

import io
import re
import subprocess
import sys
import urllib.request
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests import ROOT
from tests.api.s3.tars import tar
from tests.clients.tools.drivers import run as run_command
from tests.support.components import require_aws_cli, require_mc
from tests.support.servers import RunningServer

PAGE = (ROOT / "docs/connect/archives.md").read_text()


@pytest.fixture
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    """A server with the keys and the bucket that the page uses."""
    data = tmp_path_factory.mktemp("archives") / "data"
    server = RunningServer(data, access_key="bleepstore", secret_key="bleepstore-secret")
    try:
        server.start().client().create_bucket(Bucket="photos")
        yield server
    finally:
        server.kill9()


def run(server: RunningServer, heading: str) -> str:
    """Run the example under a heading and return its output."""
    section = PAGE[PAGE.index(f"\n## {heading}\n") :]
    (example, *_) = re.findall(r"```python\n(.*?)```", section, re.DOTALL)
    code = example.replace("127.0.0.1:9000", f"127.0.0.1:{server.port}")
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False, timeout=60)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.ci
def test_the_shell_examples_extract_a_tar_archive(server: RunningServer, tmp_path: Path) -> None:
    (script,) = re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL)
    script = script.replace("127.0.0.1:9000", f"127.0.0.1:{server.port}")
    environ = {
        "PATH": f"{Path(require_aws_cli()).parent}:{Path(require_mc()).parent}:/usr/bin:/bin",
        "HOME": str(tmp_path),
        "MC_UPDATE": "off",
        "MC_HOST_bleepstore": f"http://bleepstore:bleepstore-secret@127.0.0.1:{server.port}",
        "AWS_ACCESS_KEY_ID": "bleepstore",
        "AWS_SECRET_ACCESS_KEY": "bleepstore-secret",
        "AWS_DEFAULT_REGION": "us-east-1",
    }
    s3 = server.client()
    for number, command in enumerate(script.splitlines()):
        (tmp_path / "all.tar").write_bytes(tar([(f"{number}.txt", b"x")]))
        run_command(["sh", "-euc", command], environ=environ, cwd=tmp_path)
        assert s3.get_object(Bucket="photos", Key=f"train/{number}.txt")["Body"].read() == b"x"
    assert s3.list_objects_v2(Bucket="photos")["KeyCount"] == 2


def test_the_python_examples_upload_read_and_download_archives(server: RunningServer) -> None:
    run(server, "Upload many small files")
    assert run(server, "Read samples in a training loop") == "train/2.jpg 5\ntrain/1.jpg 5\n"
    with urllib.request.urlopen(run(server, "Download a folder").strip()) as answer:
        assert zipfile.ZipFile(io.BytesIO(answer.read())).namelist() == ["train/1.jpg", "train/2.jpg"]
