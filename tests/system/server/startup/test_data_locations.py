"""The server logs where its data is, and that location does not depend on the working directory of any command."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests import ROOT
from tests.support.launchers import GUNICORN_CONF
from tests.support.nowhere import ADDRESS
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S

BODY = b"x" * 100_000  # too large to be stored inline


class FromFolder(RunningServer):
    """A server that is started in `folder`, and takes its data locations only from the configuration file `file`."""

    folder: Path
    file: str = "conf/bleepstore.yaml"

    def command(self) -> list[str]:
        return ["env", "-C", str(self.folder), *self.program(), "--host", self.host, "--port", str(self.port)]

    def program(self) -> list[str]:
        return [sys.executable, "-m", "bleepstore", "serve", "--config", self.file]

    def environment(self) -> dict[str, str]:
        kept = {name: value for name, value in super().environment().items() if not name.startswith("BLEEPSTORE_STOR")}
        return kept | {"BLEEPSTORE_SERVER_WORKERS": str(self.workers)}

    def run(self, *arguments: str, folder: Path) -> subprocess.CompletedProcess[str]:
        """Run a command with the same configuration file from another directory."""
        return subprocess.run(
            [sys.executable, "-m", "bleepstore", *arguments, "--config", os.path.join(self.folder, self.file)],
            cwd=folder, env=self.environment(), capture_output=True, text=True, timeout=PATIENCE_S,
        )  # fmt: skip

    def events(self, name: str) -> list[dict[str, Any]]:
        return [line for line in map(json.loads, self.log().splitlines()) if line["event"] == name]


Start = Callable[..., FromFolder]


@pytest.fixture
def conf(tmp_path: Path) -> Path:
    (tmp_path / "conf").mkdir()
    return tmp_path / "conf"


@pytest.fixture
def away(tmp_path: Path) -> Path:
    """Return an unrelated working directory, like "/" for systemd or the home directory for cron.

    It must stay empty.
    """
    (tmp_path / "away").mkdir()
    return tmp_path / "away"


@pytest.fixture
def start(tmp_path: Path, conf: Path) -> Iterator[Start]:
    """Yield a function that writes the configuration file and starts a server from a given directory."""
    started: list[FromFolder] = []

    def begin(folder: Path, text: str = "", kind: type[FromFolder] = FromFolder) -> FromFolder:
        (conf / "bleepstore.yaml").write_text("server: {log_format: json}\n" + text)
        server = kind(tmp_path / f"server-{len(started)}")
        server.folder, server.file = folder, str(conf / "bleepstore.yaml")
        started.append(server)
        server.start()
        return server

    yield begin
    for server in started:
        server.kill9()


def put(server: FromFolder) -> None:
    client = server.client()
    client.create_bucket(Bucket="bucket")
    client.put_object(Bucket="bucket", Key="k", Body=BODY)


def read(server: FromFolder) -> bytes:
    body: bytes = server.client().get_object(Bucket="bucket", Key="k")["Body"].read()
    return body


@pytest.mark.full
def test_data_location_does_not_depend_on_the_working_directory(start: Start, conf: Path, away: Path) -> None:
    """The configuration file sets only the location of the objects."""
    text = "storage: {local: {root_dir: objects}}"
    first = start(away, text)
    put(first)
    first.kill9()
    assert read(start(conf, text)) == BODY
    for command in ("fsck", "sweep"):
        done = first.run(command, folder=away)
        assert done.returncode == 0, done.stderr
    assert not list(away.iterdir())
    assert sorted(each.name for each in conf.iterdir()) == ["bleepstore.yaml", "data", "objects"]


@pytest.mark.full
def test_startup_logs_the_address_and_data_locations_once(start: Start, conf: Path, away: Path) -> None:
    server = start(
        away,
        "storage: {backends: {cold: {backend: local, local: {root_dir: cold}},"
        f" away: {{backend: aws, aws: {{bucket: b, prefix: p/, endpoint_url: 'http://{ADDRESS}', region: r,"
        " access_key_id: id, secret_access_key: not-in-the-log}}}}",
    )
    (said,) = server.events("server.listening")
    assert said["url"] == server.endpoint
    assert said["docs"] == f"{server.endpoint}/docs"
    assert said["metadata"] == f"{conf}/data/metadata.db"
    assert said["storage"] == f"{conf}/data/objects"
    assert said["storage.cold"] == f"{conf}/cold"
    assert said["storage.away"] == f"s3://b/p/ at http://{ADDRESS}"
    assert "not-in-the-log" not in server.log()
    before = server.log().partition("server.listening")[0]
    assert "Listening at" in before
    assert "Booting worker" not in before


@pytest.mark.full
def test_a_store_in_the_working_directory_is_served_only_once_the_file_names_it(
    start: Start, conf: Path, away: Path, tmp_path: Path
) -> None:
    """Earlier releases kept data in the working directory. The refusal gives the settings that fix its location."""
    (tmp_path / "old").mkdir()
    old = start(tmp_path / "old", f'metadata: {{sqlite: {{path: "{tmp_path}/old/data/metadata.db"}}}}\n'
                                  f'storage: {{local: {{root_dir: "{tmp_path}/old/data/objects"}}}}')  # fmt: skip
    put(old)
    old.kill9()
    (conf / "trial.yaml").write_text("{}")
    command = [sys.executable, "-m", "bleepstore", "serve", "--config", str(conf / "trial.yaml")]
    refused = subprocess.run(command, cwd=tmp_path / "old", capture_output=True, text=True, check=False)
    assert refused.returncode == 2
    settled = start(away, "\n".join(line.strip() for line in refused.stderr.splitlines()[2:4]))
    assert read(settled) == BODY
    assert settled.events("config.data_elsewhere") == []
    assert not (conf / "data").exists()


@pytest.mark.full
def test_move_bucket_resolves_relative_paths_like_the_server(start: Start, conf: Path, away: Path) -> None:
    """The only copies of the blobs must not end up under the command's working directory."""
    server = start(conf, "storage: {garbage_grace_s: 1, backends: {cold: {backend: local, local: {root_dir: ./cold}}}}")
    put(server)
    for command in (["move-bucket", "bucket", "cold"], ["sweep"]):
        done = server.run(*command, folder=away)
        assert done.returncode == 0, done.stderr
    assert read(server) == BODY
    assert [path for path in (conf / "cold" / "blobs").rglob("*") if path.is_file()]
    assert not list(away.iterdir())


class Gunicorn(FromFolder):
    """`gunicorn --chdir FOLDER -c gunicorn.conf.py wsgi:app`, started from another directory."""

    def command(self) -> list[str]:
        options = ["--chdir", str(self.folder), "-c", str(GUNICORN_CONF), "wsgi:app"]
        return ["env", "-C", "/", sys.executable, "-m", "gunicorn", *options]

    def environment(self) -> dict[str, str]:
        file = {"BLEEPSTORE_CONFIG": self.file, "PYTHONPATH": str(ROOT)}  # where wsgi.py is
        return super().environment() | file | {"BLEEPSTORE_SERVER_PORT": str(self.port)}


@pytest.mark.full
def test_gunicorn_finds_data_in_its_chdir_directory(start: Start, conf: Path, tmp_path: Path) -> None:
    """Gunicorn reads its configuration before it changes directory, and loads the application afterwards."""
    (tmp_path / "old" / "data" / "objects" / "blobs").mkdir(parents=True)
    (tmp_path / "old" / "data" / "metadata.db").touch()
    (conf / "bleepstore.yaml").symlink_to("target.yaml")  # only a linked file falls back to the working directory
    server = start(tmp_path / "old", kind=Gunicorn)
    put(server)
    (said,) = server.events("server.listening")
    assert said["metadata"] == f"{tmp_path}/old/data/metadata.db"
    assert not (conf / "data").exists()


def refusal(*arguments: str, folder: Path) -> str:
    """Start a server as a user who cannot write everywhere, and return its error message.

    For root, this drops the two capabilities that override file permissions.
    """
    command = [sys.executable, "-m", "bleepstore", "serve", *arguments]
    if os.geteuid() == 0:
        command = ["setpriv", "--bounding-set=-dac_override,-dac_read_search", *command]
    environ = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "app")}
    done = subprocess.run(command, cwd=folder, env=environ, capture_output=True, text=True, timeout=PATIENCE_S)
    assert done.returncode == 1
    assert done.stderr.count("\n") == 1
    return done.stderr


def take_away(path: Path) -> None:
    if os.geteuid() == 0:
        os.chown(path, 4711, 4711)
    path.chmod(0o555)


@pytest.mark.full
def test_unwritable_data_directory_is_reported_with_advice(conf: Path, tmp_path: Path) -> None:
    """This models a configuration file in /etc and a server that does not run as root."""
    (conf / "bleepstore.yaml").write_text("")
    take_away(conf)
    said = refusal("--config", str(conf / "bleepstore.yaml"), folder=tmp_path)
    assert said.startswith(f"bleepstore: cannot start: Permission denied: {conf} belongs to user ")
    for remedy in (f"install -d -o {os.geteuid()} {conf}/data", "--data-dir", "BLEEPSTORE_DATA_DIR", "metadata.sqlite"):
        assert remedy in said
    assert f"; chown {os.geteuid()} {conf}; or choose" in refusal("--data-dir", str(conf), folder=tmp_path)


@pytest.mark.full
def test_store_owned_by_another_user_is_reported_with_advice(tmp_path: Path) -> None:
    """This models running `sudo bleepstore serve` once, and then running it without sudo."""
    store = tmp_path / "store"
    store.mkdir()
    (store / ".lock").touch()
    take_away(store / ".lock")
    said = refusal("--data-dir", str(store), folder=tmp_path)
    assert said.startswith(f"bleepstore: cannot start: Permission denied: {store}/.lock belongs to user ")
    assert f"chown -R {os.geteuid()} {store}" in said
