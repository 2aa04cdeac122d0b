"""`bleepstore config check` gives the same verdict as `serve`, and changes nothing."""

from __future__ import annotations

import base64
import os
import shutil
import subprocess
import sys
from pathlib import Path

import apsw
import boto3
import pytest

from tests import ROOT
from tests.conftest import StartServer
from tests.support.databases import Postgres, Redis
from tests.support.ports import free_port
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.full

KEYS = {"BLEEPSTORE_ENCRYPTION_KEYS": f"k:{base64.b64encode(bytes(32)).decode()}"}
SECRET = "the-secret-of-the-first-start"


def bleepstore(data: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    environ = {"PYTHONPATH": str(ROOT / "app"), "BLEEPSTORE_AUTH_SECRET_KEY": SECRET, **KEYS}
    environ |= {"BLEEPSTORE_DATA_DIR": str(data), "BLEEPSTORE_SERVER_PORT": str(free_port())}
    command = [sys.executable, "-m", "bleepstore", *arguments]
    return subprocess.run(command, env=environ, cwd=data.parent, capture_output=True, text=True, timeout=PATIENCE_S)


@pytest.fixture(scope="module")
def used(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the data directory of a stopped server that has an encrypted object and a user."""
    server = RunningServer(tmp_path_factory.mktemp("used") / "data", secret_key=SECRET, workers=1, environ=KEYS)
    try:
        s3 = server.start().client()
        s3.create_bucket(Bucket="box")
        s3.put_object(Bucket="box", Key="a", Body=os.urandom(100_000), ServerSideEncryption="AES256")
        iam = boto3.client(
            "iam",
            endpoint_url=server.endpoint,
            region_name="us-east-1",
            aws_access_key_id=server.access_key,
            aws_secret_access_key=SECRET,
        )
        iam.create_user(UserName="app")
        iam.create_access_key(UserName="app")
    finally:
        server.terminate()
    return server.data_dir


@pytest.fixture
def data(used: Path, tmp_path: Path) -> Path:
    return shutil.copytree(used, tmp_path / "data")


def newer_schema(data: Path) -> list[str]:
    for file in data.glob("metadata.db*"):
        file.unlink()
    apsw.Connection(str(data / "metadata.db")).execute("PRAGMA user_version = 999")
    return []


def no_database(data: Path) -> list[str]:
    (data / "metadata.db").write_bytes(b"something else" * 1_000)
    return []


def wrong_certificate(data: Path) -> list[str]:
    (data.parent / "tls.pem").write_text("no certificate")
    return ["--server.tls.cert_file", "tls.pem", "--server.tls.key_file", "tls.pem"]


def file_for_folder(data: Path) -> list[str]:
    (data.parent / "file").touch()
    return ["--data-dir", "file/data"]


def file_for_objects(data: Path) -> list[str]:
    (data.parent / "file").touch()
    return ["--data-dir", "new", "--storage.local.root_dir", "file"]


def unreadable_mark(data: Path) -> list[str]:
    """Use a symlink loop to stand in for any OS error. A permission error would not occur for root."""
    mark = data / "objects" / "identity.json"
    mark.unlink()
    mark.symlink_to(mark)
    return []


def dead_link(data: Path) -> list[str]:
    (data.parent / "link").symlink_to("not-mounted/data")
    return ["--data-dir", "link"]


def emptied_database(data: Path) -> list[str]:
    for file in data.glob("metadata.db*"):
        file.unlink()
    (data / "metadata.db").touch()
    return []


MISTAKES = {
    "is not the one that this store has used": lambda _: ["--encryption.keys", f"k:{'A' * 42}E="],
    "auth.former_identity_key": lambda _: ["--auth.secret_key", "another-secret-of-root"],
    "--storage.adopt": lambda data: ["--metadata.sqlite.path", str(data / "mistyped.db")],
    "is not an address of this machine": lambda _: ["--server.host", "192.0.2.1"],  # reserved for documentation
    "written by a newer BleepStore": newer_schema,
    "is not a database": no_database,
    "do not work together": wrong_certificate,
    "is not a directory": file_for_folder,
    "file is not a directory": file_for_objects,
    "objects/identity.json": unreadable_mark,
    "link is a symbolic link to": dead_link,
    "If the metadata is lost": emptied_database,
}


@pytest.mark.parametrize("reason", MISTAKES)
def test_check_and_serve_report_the_same_errors(data: Path, reason: str) -> None:
    flags = MISTAKES[reason](data)
    for command in (("config", "check"), ("serve",)):
        done = bleepstore(data, *command, *flags)
        assert done.returncode != 0, command
        assert reason in done.stderr, command
        assert "Traceback" not in done.stderr
        assert "is valid" not in done.stdout


def test_offline_check_validates_only_the_settings(data: Path) -> None:
    no_database(data)
    assert bleepstore(data, "config", "check", "--offline", "--server.host", "192.0.2.1").returncode == 0
    assert bleepstore(data, "config", "check", "--offline", *wrong_certificate(data)).returncode == 2


def test_check_creates_no_files(tmp_path: Path) -> None:
    done = bleepstore(tmp_path / "data", "config", "check")
    assert (done.returncode, done.stderr) == (0, "")
    assert list(tmp_path.iterdir()) == []


def test_check_records_no_master_key(data: Path) -> None:
    """A key that was only used in a check must not prevent the correct key from being used under the same name."""
    for key in (bytes([1] * 32), bytes([2] * 32)):
        keys = f"{KEYS['BLEEPSTORE_ENCRYPTION_KEYS']},new:{base64.b64encode(key).decode()}"
        done = bleepstore(data, "config", "check", "--encryption.keys", keys)
        assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.parametrize("engine", ["sqlite", "local"])
def test_check_passes_while_the_server_is_running(start_server: StartServer, engine: str) -> None:
    server = start_server("--metadata.engine", engine, workers=1)
    server.client().create_bucket(Bucket="before")
    done = bleepstore(
        server.data_dir, "config", "check", "--metadata.engine", engine, "--server.port", str(server.port)
    )
    assert done.returncode == 0
    assert "unless this server is running already" in done.stderr
    server.client().create_bucket(Bucket="after")


def test_unavailable_database_is_only_a_warning(tmp_path: Path) -> None:
    """It is not an error, because the server would wait for the database."""
    flags = ["--metadata.engine", "raft", "--metadata.raft.urls", f"http://127.0.0.1:{free_port()}"]
    done = bleepstore(tmp_path / "data", "config", "check", *flags)
    assert done.returncode == 0
    assert "the stored data was not checked" in done.stderr


def refusal(data: Path, engine: str, url: str) -> str:
    """Return the check's reason why a server with this database would not start, or "" if it reports nothing."""
    done = bleepstore(data, "config", "check", "--metadata.engine", engine, f"--metadata.{engine}.url", url)
    assert done.returncode == (1 if done.stderr else 0), done.stderr
    return done.stderr


def test_check_validates_an_empty_postgresql_database_without_creating_tables(data: Path, tmp_path: Path) -> None:
    new = tmp_path / "new"
    with Postgres.running(tmp_path) as database:
        assert refusal(new, "postgres", database.url) == ""
        assert b"bleepstore" not in database.dump()
        assert "--storage.adopt" in refusal(data, "postgres", database.url)
        assert 'database "postgres2" does not exist' in refusal(new, "postgres", f"{database.url}2")
        assert 'role "other" does not exist' in refusal(new, "postgres", database.url.replace("test@", "other@"))
        database.kill9()
        database.start("fsync=off")
        assert "fsync is off" in refusal(new, "postgres", database.url)


def test_check_writes_nothing_to_redis_and_detects_a_wrong_password(tmp_path: Path) -> None:
    with Redis.running(tmp_path) as database:
        assert refusal(tmp_path / "new", "redis", database.url) == ""
        assert b"bleepstore:" not in database.dump()
        assert "invalid username-password" in refusal(tmp_path / "new", "redis", database.url.replace("//", "//a:b@"))


def test_database_from_an_earlier_release_passes_without_being_migrated(tmp_path: Path) -> None:
    (tmp_path / "data").mkdir()
    database = apsw.Connection(str(tmp_path / "data" / "metadata.db"))
    database.execute("PRAGMA user_version = 7")
    done = bleepstore(tmp_path / "data", "config", "check")
    assert done.returncode == 0
    assert "it converts the file" in done.stderr
    assert database.execute("PRAGMA user_version").get == 7


def test_check_shows_startup_warnings(tmp_path: Path) -> None:
    done = bleepstore(tmp_path / "data", "config", "check", "--auth.secret_key", "${S3_SECRET}")
    assert done.returncode == 0
    assert "warning: config.secret_not_expanded" in done.stderr


@pytest.mark.full
@pytest.mark.parametrize(
    ("name", "problem"), [("absent/audit.log", "does not exist"), (".", "is a directory"), ("data/audit.log", "")]
)
def test_an_audit_log_that_cannot_be_written_stops_the_start(tmp_path: Path, name: str, problem: str) -> None:
    for words in [("config", "check"), ("serve",)] if problem else [("config", "check")]:
        done = bleepstore(tmp_path / "data", *words, "--observability.audit_file", str(tmp_path / name))
        assert (bool(done.returncode), problem in done.stderr) == (bool(problem), True), done.stderr
