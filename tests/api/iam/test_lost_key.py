"""The spare identity key, and `bleepstore reset-identity-key` for when that is lost too."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.api.iam.conftest import OTHER_SECRET_KEY, Account, code_of
from tests.support import engines
from tests.support.launchers import refusal_at_start
from tests.support.servers import ACCESS_KEY, RunningServer, boto_client

pytestmark = pytest.mark.full

DECLARED = ("declared-key", "secret-of-the-declared-key")


def reset(server: RunningServer, *flags: str) -> str:
    command = [sys.executable, "-m", "bleepstore", "reset-identity-key", "--data-dir", str(server.data_dir), *flags]
    done = subprocess.run(command, env=server.environment(), capture_output=True, text=True)
    return f"{done.returncode} {done.stdout}{done.stderr}"


@pytest.mark.parametrize("engine", ["sqlite", "rocksdb", "postgres"])
def test_a_store_outlives_its_secrets(engine: str, start_server: Callable[..., RunningServer], tmp_path: Path) -> None:
    spare, state = tmp_path / "spare", tmp_path / "state.json"
    state.write_text(json.dumps({"keys": [{"access_key": DECLARED[0], "secret_key": DECLARED[1], "user": "root"}]}))
    with engines.running(engine, tmp_path) as environ:
        flags = ("--auth.spare_identity_key_file", str(spare), "--server.state_file", str(state))
        server = start_server(*flags, environ=environ)
        user = Account(server, Account(server, None).client(ACCESS_KEY, server.secret_key)).user("AmazonS3FullAccess")
        user.s3.create_bucket(Bucket="kept")
        user.s3.put_object(Bucket="kept", Key="k", Body=b"data")
        server.secret_key = OTHER_SECRET_KEY
        server.restart()
        user.s3.list_buckets()

        server.secret_key = "a-third-secret-key-0123456789"
        if engine == "sqlite":
            assert "Stop the server first" in reset(server)
        server.kill9()
        spare.unlink()
        assert user.keys[0] in reset(server, "--dry-run")
        assert "bleepstore reset-identity-key" in refusal_at_start(server)
        assert reset(server).startswith("0 The server can start now")
        assert reset(server).startswith("0 Nothing was changed")
        server.start()
        assert boto_client(server.endpoint, *DECLARED).get_object(Bucket="kept", Key="k")["Body"].read() == b"data"
        assert code_of(user.s3.list_buckets) == "InvalidAccessKeyId"

        server.environ = {**environ, "BLEEPSTORE_AUTH_FORMER_IDENTITY_KEY": OTHER_SECRET_KEY}
        server.restart()
        user.s3.list_buckets()
        server.kill9()


def test_a_spare_that_cannot_be_used_does_not_stop_the_server(
    start_server: Callable[..., RunningServer], tmp_path: Path
) -> None:
    (tmp_path / "short").write_text("guessable")
    for name in ("short", "missing/spare"):
        assert "no spare identity key" in start_server("--auth.spare_identity_key_file", str(tmp_path / name)).log()


def test_a_second_reset_undoes_one_with_a_mistyped_secret(start_server: Callable[..., RunningServer]) -> None:
    server = start_server()
    right = server.secret_key
    user = Account(server, Account(server, None).client(ACCESS_KEY, right)).user("AmazonS3FullAccess")
    server.kill9()
    server.secret_key = OTHER_SECRET_KEY
    assert user.keys[0] in reset(server)

    server.secret_key = right
    assert "If the reset was a mistake" in refusal_at_start(server)
    for flags in (["--dry-run"], []):
        report = reset(server, *flags)
        assert "opens an earlier identity key" in report
        assert user.keys[0] not in report
    server.start()
    user.s3.list_buckets()


def test_a_spare_or_a_former_key_that_does_not_help_is_named(
    start_server: Callable[..., RunningServer], tmp_path: Path
) -> None:
    spare = tmp_path / "spare"
    server = start_server(environ={"BLEEPSTORE_AUTH_SPARE_IDENTITY_KEY_FILE": str(spare)})
    lost = server.secret_key
    Account(server, Account(server, None).client(ACCESS_KEY, lost)).user("AmazonS3FullAccess")
    server.kill9()
    server.secret_key = OTHER_SECRET_KEY
    for content, problem in (("", "is missing, unreadable or too short"), ("x" * 64, "does not fit")):
        spare.write_text(content)
        assert f"{spare} {problem}" in refusal_at_start(server)

    reset(server)
    for former in ("a-wrong-guess", lost):
        server.environ = {"BLEEPSTORE_AUTH_FORMER_IDENTITY_KEY": former}
        assert server.start().log().count("auth.former_identity_key does not open") == 1
        server.kill9()
