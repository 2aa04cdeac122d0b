"""Runs the commands and code examples in the README and in docs/."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import urllib.request
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests import ROOT
from tests.api.s3.naming import refusal
from tests.clients.tools.drivers import run
from tests.conftest import StartServer
from tests.support.components import (
    require,
    require_aws_cli,
    require_node_module,
    require_path,
    require_python,
    require_root,
)
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import PATIENCE_S

README, CLIENTS, USERS = (
    (ROOT / name).read_text() for name in ("README.md", "docs/connect/clients.md", "docs/tasks/users.md")
)
ADDRESS = "127.0.0.1:9000"
TESTED = {"boto3", "JavaScript", "minio-py", "pyarrow", "s3cmd", "rclone", "restic", "s3fs", "AWS CLI"}
NOT_IN_DEBIAN = {"MinIO's mc"}


@pytest.fixture(scope="module")
def fresh(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    """A server with the default credentials, the users from docs/tasks/users.md, and the bucket that the examples use."""
    data = tmp_path_factory.mktemp("documents") / "data"
    users = json.dumps(yaml.safe_load(_fence(_section(USERS, "Users in the configuration")))["auth"]["users"])
    server = RunningServer(
        data,
        access_key="bleepstore",
        secret_key="bleepstore-secret",
        workers=2,
        environ={"BLEEPSTORE_AUTH_USERS": users},
    )
    try:
        server.start().client().create_bucket(Bucket="photos")
        yield server
    finally:
        server.kill9()


@pytest.fixture
def s3(fresh: RunningServer) -> Any:
    return fresh.client()


@pytest.fixture
def environ(fresh: RunningServer, tmp_path: Path) -> dict[str, str]:
    """An environment with the variables that the pages export, `aws`, `bleepstore`, and a cat picture in HOME."""
    (tmp_path / "cat.jpg").write_bytes(b"miaow")
    (tmp_path / "README.md").write_text(README)
    command = tmp_path / ".venv" / "bin" / "bleepstore"
    command.parent.mkdir(parents=True)
    command.write_text(f'#!/bin/sh\nexec "{sys.executable}" -m bleepstore "$@"\n')
    command.chmod(0o755)
    exported = dict(re.findall(r"([A-Z_]+)=(\S+)", _fence(README, skip=1)))
    ours = {
        "BLEEPSTORE_DATA_DIR": str(fresh.data_dir),
        "BLEEPSTORE_SERVER_PORT": str(fresh.port),
        "PYTHONPATH": str(ROOT / "app"),
    }
    path = f"{Path(require_aws_cli()).parent}:{os.environ['PATH']}"
    return {"PATH": path, "HOME": str(tmp_path), "LANG": "C.UTF-8"} | exported | ours


def snippet(server: RunningServer, client: str) -> str:
    """Return the first code block under a client's name, changed to use this server's address."""
    return _at(server, _fence(CLIENTS[CLIENTS.index(f"\n**{client}**") :]))


def shell(script: str, environ: Mapping[str, str], **options: Any) -> str:
    return run(["sh", "-euc", script], environ=environ, cwd=Path(environ["HOME"]), **options)


def _fence(text: str, skip: int = 0) -> str:
    found = re.findall(r"^```\w+\n(.*?)^```$", text, re.DOTALL | re.MULTILINE)
    code: str = found[skip]
    return code


def _section(text: str, title: str) -> str:
    return text.partition(f"\n## {title}\n")[2].partition("\n## ")[0]


def _at(server: RunningServer, code: str) -> str:
    return code.replace(ADDRESS, f"{server.host}:{server.port}")


def test_every_documented_client_is_tested_or_exempt() -> None:
    named = set(re.findall(r"^\*\*([^*]+)\*\*", CLIENTS, re.MULTILINE))
    assert named == TESTED | NOT_IN_DEBIAN


@pytest.mark.ci
def test_the_readme_stores_an_object(fresh: RunningServer, environ: dict[str, str], s3: Any) -> None:
    _empty(s3)
    shell(_at(fresh, _fence(README, skip=1)), environ)
    assert s3.get_object(Bucket="photos", Key="README.md")["Body"].read().decode() == README


def test_aws_cli(fresh: RunningServer, environ: dict[str, str], s3: Any) -> None:
    _empty(s3)
    url = shell(snippet(fresh, "AWS CLI"), environ).splitlines()[-1]
    with urllib.request.urlopen(url, timeout=PATIENCE_S) as answer:
        assert answer.read() == b"miaow"


def test_the_example_for_adding_users_works(fresh: RunningServer, environ: dict[str, str], s3: Any) -> None:
    blocks = re.findall(r"^```sh\n(.*?)^```$", _section(USERS, "Adding users"), re.DOTALL | re.MULTILINE)
    assert len(blocks) == 2
    said = shell(_at(fresh, blocks[0]), environ)
    keys = json.loads(said[said.index('{\n    "AccessKey"') :])["AccessKey"]
    ann = boto_client(fresh.endpoint, keys["AccessKeyId"], keys["SecretAccessKey"])
    s3.put_object(Bucket="photos", Key="cat.jpg", Body=b"miaow")
    assert ann.get_object(Bucket="photos", Key="cat.jpg")["Body"].read() == b"miaow"
    assert refusal(ann.put_object, Bucket="photos", Key="dog.jpg") == (403, "AccessDenied")
    shell(_at(fresh, blocks[1]), environ)
    ann.put_object(Bucket="photos", Key="dog.jpg")


def test_the_examples_for_creating_and_assuming_a_role_work(start_server: StartServer, environ: dict[str, str]) -> None:
    """The test uses a separate server, because another test also creates the user ann."""
    server = start_server(access_key=environ["AWS_ACCESS_KEY_ID"], secret_key=environ["AWS_SECRET_ACCESS_KEY"])
    server.client().create_bucket(Bucket="photos")
    said = shell(_at(server, _fence(_section(USERS, "Adding users"))), environ)
    keys = json.loads(said[said.index('{\n    "AccessKey"') :])["AccessKey"]
    shell(_at(server, _fence(_section(USERS, "Roles"))), environ)
    as_ann = environ | {"AWS_ACCESS_KEY_ID": keys["AccessKeyId"], "AWS_SECRET_ACCESS_KEY": keys["SecretAccessKey"]}
    said = shell(_at(server, _fence(_section(USERS, "Temporary credentials"))), as_ann)
    session = json.loads(said[said.rindex('{\n    "Credentials"') :])["Credentials"]
    as_role = environ | {
        "AWS_ACCESS_KEY_ID": session["AccessKeyId"], "AWS_SECRET_ACCESS_KEY": session["SecretAccessKey"],
        "AWS_SESSION_TOKEN": session["SessionToken"],
    }  # fmt: skip
    assert "photos" in shell(f"aws --endpoint-url {server.endpoint} s3 ls", as_role)


def test_the_examples_for_granting_access_to_a_configured_user_work(
    fresh: RunningServer, environ: dict[str, str], s3: Any
) -> None:
    shop = boto_client(fresh.endpoint, "shop-key", "another-random-text")
    s3.put_object(Bucket="photos", Key="cat.jpg", Body=b"miaow")
    assert refusal(shop.list_objects_v2, Bucket="photos") == (403, "AccessDenied")
    shop.create_bucket(Bucket="shops")
    assert refusal(s3.list_objects_v2, Bucket="shops") == (403, "AccessDenied")
    grants = [block for skip in (0, 1) if "aws " in (block := _fence(_section(USERS, "Granting more"), skip))]
    for block in grants:
        shell(_at(fresh, block), environ)
    assert len(grants) == 2
    assert shop.get_object(Bucket="photos", Key="cat.jpg")["Body"].read() == b"miaow"
    assert refusal(shop.put_object, Bucket="photos", Key="dog.jpg", Body=b"wow") == (403, "AccessDenied")


@pytest.mark.parametrize(
    ("client", "module", "key"),
    [("boto3", "boto3", "hello.txt"), ("minio-py", "minio", "cat.jpg"), ("pyarrow", "pyarrow", "table.parquet")],
)
def test_the_python_client_examples_upload_an_object(
    client: str, module: str, key: str, fresh: RunningServer, environ: dict[str, str], s3: Any,
    monkeypatch: pytest.MonkeyPatch,
) -> None:  # fmt: skip
    require_python(module)
    monkeypatch.chdir(environ["HOME"])
    exec(compile(snippet(fresh, client), f"README.md: {client}", "exec"), {})
    assert s3.head_object(Bucket="photos", Key=key)["ContentLength"] > 0


def test_javascript(fresh: RunningServer, environ: dict[str, str], s3: Any) -> None:
    directory = require_node_module("@aws-sdk/client-s3")
    code = snippet(fresh, "JavaScript")
    run([require("node"), "--input-type=module"], environ=environ, cwd=directory, stdin=code.encode())
    assert s3.get_object(Bucket="photos", Key="hello.txt")["Body"].read() == b"hello"


def test_s3cmd(fresh: RunningServer, environ: dict[str, str], s3: Any) -> None:
    s3.put_object(Bucket="photos", Key="cat.jpg", Body=b"miaow")
    Path(environ["HOME"], ".s3cfg").write_text(snippet(fresh, "s3cmd"))
    assert "s3://photos/cat.jpg" in run([require("s3cmd"), "ls", "s3://photos"], environ=environ)


@pytest.mark.ci
def test_rclone(fresh: RunningServer, environ: dict[str, str], s3: Any) -> None:
    s3.put_object(Bucket="photos", Key="cat.jpg", Body=b"miaow")
    config = Path(environ["HOME"], ".config/rclone/rclone.conf")
    config.parent.mkdir(parents=True)
    config.write_text(snippet(fresh, "rclone"))
    assert "cat.jpg" in run([require("rclone"), "lsf", "bleepstore:photos"], environ=environ)


def test_restic(fresh: RunningServer, environ: dict[str, str], s3: Any) -> None:
    require("restic")
    (Path(environ["HOME"]) / "documents").mkdir()
    shell(snippet(fresh, "restic"), environ)
    assert s3.list_objects_v2(Bucket="backups", Prefix="snapshots/")["KeyCount"] == 1


def test_s3fs(fresh: RunningServer, environ: dict[str, str], s3: Any) -> None:
    require("s3fs")
    require_path("/dev/fuse", "loading the kernel's module fuse, or --device /dev/fuse for a container")
    require_root()
    s3.put_object(Bucket="photos", Key="cat.jpg", Body=b"miaow")
    mounted = Path(environ["HOME"], "photos")
    try:
        shell(snippet(fresh, "s3fs"), environ)
        assert (mounted / "cat.jpg").read_bytes() == b"miaow"
    finally:
        subprocess.run(["umount", "--lazy", str(mounted)], check=False, capture_output=True)


def test_the_presign_example_prints_a_working_url(environ: dict[str, str], s3: Any) -> None:
    s3.put_object(Bucket="photos", Key="cat.jpg", Body=b"miaow")
    (command,) = re.findall(r"`(bleepstore presign [^`]+)`", CLIENTS)
    with urllib.request.urlopen(shell(f".venv/bin/{command}", environ).strip(), timeout=PATIENCE_S) as answer:
        assert answer.read() == b"miaow"


def _empty(s3: Any) -> None:
    """Delete the bucket, for an example that creates it."""
    for each in s3.list_objects_v2(Bucket="photos").get("Contents", ()):
        s3.delete_object(Bucket="photos", Key=each["Key"])
    s3.delete_bucket(Bucket="photos")
