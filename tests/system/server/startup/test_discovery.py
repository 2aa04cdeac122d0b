"""Commands find a running server without its flags, and never another server's store."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.minio import discovery, record
from bleepstore.util import syscalls
from tests.support.components import require_root
from tests.support.launchers import InImage
from tests.support.ports import free_port
from tests.system.server.certificates import LOOPBACK, in_certs_dir

pytestmark = pytest.mark.full


def minio_server(tmp_path: Path, name: str, *flags: str, **variables: str) -> InImage:
    """Return `server NAME` in a container whose configured directory is `data`, and whose configured port is unused."""
    port = free_port()
    words = ["server", str(tmp_path / name), "--address", f"127.0.0.1:{port}", *flags]
    words += ["--server.admin_bind", f"127.0.0.1:{free_port()}"]
    return InImage(tmp_path / "data", words, {"BLEEPSTORE_SERVER_PORT": "1", **variables}, port=port)


def records_of(directory: Path) -> list[Path]:
    paths = Path(syscalls.memory_directory()).glob(f"{record.PREFIX}*")
    return [each for each in paths if str(directory) in text_of(each)]


def text_of(path: Path) -> str:
    try:
        return path.read_text()
    except FileNotFoundError:  # another test's server has removed it
        return ""


@pytest.fixture
def export(tmp_path: Path) -> Iterator[InImage]:
    with minio_server(tmp_path, "export").running() as server:
        yield server


def test_commands_find_the_address_the_certificate_and_the_directory(tmp_path: Path) -> None:
    in_certs_dir(tmp_path / "certs", LOOPBACK)
    server = minio_server(tmp_path, "export", "--certs-dir", str(tmp_path / "certs"), "--auth.identity_key", "k" * 40)
    server.scheme = "https"
    with server.running():
        assert (done := server.execute("healthcheck")).returncode == 0, done.stderr
        assert (done := server.execute("admin", "status")).returncode == 0, done.stderr
        assert server.execute("presign", "GET", "photos", "key").stdout.startswith(f"{server.endpoint}/photos/key?")
        assert (done := server.execute("fsck")).returncode == 0, done.stderr
        assert f"using {tmp_path / 'export'}" in done.stderr
        (path,) = records_of(tmp_path / "export")
        assert path.stat().st_mode & 0o777 == 0o644  # any user may run the health check
        text = path.read_text()
        assert server.secret_key not in text
        assert "k" * 40 not in text


def test_flags_and_changed_variables_win(export: InImage, tmp_path: Path) -> None:
    assert export.execute("healthcheck").returncode == 0
    assert export.execute("healthcheck", "--port", "1").returncode == 1
    assert export.execute("healthcheck", BLEEPSTORE_SERVER_PORT=str(free_port())).returncode == 1
    (tmp_path / "other.yaml").touch()
    for flags, variables in (
        (["--data-dir", str(tmp_path / "data")], {}),
        (["--config", str(tmp_path / "other.yaml")], {}),
        ([], {"BLEEPSTORE_DATA_DIR": str(tmp_path / "other")}),
    ):
        shown = export.execute("config", "show", *flags, **variables).stdout
        assert "metadata.db" in shown
        assert str(tmp_path / "export") not in shown


def test_the_record_of_a_killed_server_is_ignored_and_then_removed(export: InImage, tmp_path: Path) -> None:
    (stale,) = records_of(tmp_path / "export")
    export.kill9()
    assert str(tmp_path / "export") not in export.execute("config", "show").stdout
    export.start()
    assert not stale.exists()
    assert export.execute("healthcheck").returncode == 0


def test_a_command_does_not_guess_between_two_servers(export: InImage, tmp_path: Path) -> None:
    with minio_server(tmp_path, "second").running() as second:
        done = export.execute("config", "show")
        assert f"{tmp_path / 'data'}/metadata.db" in done.stdout
        assert (
            f"{tmp_path / 'export'} on port {export.port}, {tmp_path / 'second'} on port {second.port}" in done.stderr
        )
        link = export.execute("presign", "GET", "photos", "key", "--data-dir", str(tmp_path / "second")).stdout
        assert link.startswith(second.endpoint)


def test_a_store_in_the_configured_directory_stays_the_commands_store(export: InImage, tmp_path: Path) -> None:
    port = free_port()
    with InImage(tmp_path / "data", ["serve"], {"BLEEPSTORE_SERVER_PORT": str(port)}, port=port).running() as plain:
        plain.client().list_buckets()
        assert len(records_of(tmp_path / "data")) == 1  # only that of the other server
        assert export.execute("healthcheck").returncode == 1
    done = export.execute("config", "show")
    assert f"{tmp_path / 'data'}/metadata.db" in done.stdout
    assert "To choose a running server, give --data-dir" in done.stderr
    assert export.execute("healthcheck").returncode == 0


def test_a_command_is_told_of_flags_that_move_the_store(tmp_path: Path) -> None:
    with minio_server(tmp_path, "data", "--metadata.sqlite.path", str(tmp_path / "db/m.db")).running() as server:
        assert "started with --metadata.sqlite.path" in server.execute("config", "show").stderr
        assert server.execute("healthcheck").stderr == ""


def test_the_record_of_a_stranger_counts_only_in_the_image(export: InImage, tmp_path: Path) -> None:
    require_root()
    os.chown(*records_of(tmp_path / "export"), 4_321, 0)
    named = {"data_dir": str(tmp_path / "export")}
    assert discovery.find(named, None, uses_data=True) is None
    assert export.execute("healthcheck", BLEEPSTORE_RUN_AS="0").returncode == 0
    os.chown(tmp_path / "export", 4_321, 0)
    assert discovery.find(named, None, uses_data=True) is not None


def test_a_damaged_record_is_ignored(export: InImage, tmp_path: Path) -> None:
    (path,) = records_of(tmp_path / "export")
    whole = json.loads(path.read_text())
    for text in ("", "[", "[]", json.dumps(whole | {"settings": {}}), json.dumps(whole | {"root": "0:0"})):
        path.write_text(text)
        assert discovery.find({"data_dir": str(tmp_path / "export")}, None, uses_data=True) is None
