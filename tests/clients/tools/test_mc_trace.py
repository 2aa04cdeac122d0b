"""`mc admin trace` against a server with two workers."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.api.admin.callers import Caller, allow, done
from tests.conftest import StartServer
from tests.support.commands import administered
from tests.support.components import require_mc
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, wait_until
from tests.support.watchers import root_of, running

pytestmark = pytest.mark.full


class Tracing:
    def __init__(self, folder: Path, caller: Caller, *flags: str) -> None:
        self._path = folder / "output"
        alias = f"http://{caller.keys.access_key}:{caller.keys.secret_key}@127.0.0.1:{caller.port}"
        environ = {**os.environ, "HOME": str(folder), "MC_UPDATE": "off", "TERM": "dumb", "MC_HOST_b": alias}
        folder.mkdir()
        with self._path.open("w") as output:
            command = [require_mc(), "--no-color", "admin", "trace", *flags, "b"]
            self.process = subprocess.Popen(command, env=environ, stdout=output, stderr=output)

    def wait_for(self, text: str) -> str:
        return wait_until(lambda: (text in (found := self._path.read_text()) and found) or None, f"mc to print {text}")


Start = Callable[..., Tracing]


@pytest.fixture
def server(start_server: StartServer) -> RunningServer:
    return start_server(workers=2, environ=administered())


@pytest.fixture
def start(tmp_path: Path) -> Iterator[Start]:
    started: list[Tracing] = []

    def start(caller: Caller, *flags: str) -> Tracing:
        started.append(Tracing(tmp_path / f"mc{len(started)}", caller, *flags))
        return started[-1]

    yield start
    for each in started:
        each.process.kill()
        each.process.wait()


def wait_for_streams(root: Caller, count: int) -> None:
    wait_until(lambda: len(running(root, "operation=MinioTrace")) == count, f"{count} traces")


def test_the_common_flags_select_requests(server: RunningServer, start: Start) -> None:
    root = root_of(server)
    user = root.user(allow("s3:*"))
    wait_until(lambda: len(done(root.admin("GET", "requests/running")).json["workers"]) == 2, "both workers")
    everything, verbose, slow = (
        start(root, "--all", "--json"),
        start(root, "-v"),
        start(root, "--response-duration", "1h"),
    )
    of_one_request = [
        start(root, "--errors"),
        start(root, "--status-code", "404", "--method", "GET"),
        start(root, "--funcname", "s3.GetObject", "--path", "bucket/*"),
        start(root, "--request-header", f"X-Bleepstore-User: {user.name}"),
    ]
    wait_for_streams(root, 7)
    done(root.s3("PUT", "/bucket"))
    done(root.s3("PUT", "/bucket/there", b"data"))
    assert user.s3("GET", "/bucket/absent").status == 404

    for each in of_one_request:
        (line,) = each.wait_for("/bucket/absent").splitlines()
        assert "[404 Not Found] s3.GetObject" in line
    text = verbose.wait_for("X-Bleepstore-Error-Code: NoSuchKey")
    assert "Signature" not in text
    everything.wait_for("/bucket/there")
    entries = [json.loads(each) for each in everything.wait_for("/bucket/absent").splitlines()]
    assert "only the call type s3" in entries[0]["path"]
    assert [each["callStats"]["rx"] for each in entries if each["api"] == "s3.PutObject"] == [4]
    assert server.terminate() == 0
    assert "/bucket" not in slow.wait_for("The server is stopping")


def test_other_call_types_are_refused_by_name(server: RunningServer, start: Start) -> None:
    tracing = start(root_of(server), "--call", "s3,storage")
    assert tracing.process.wait(PATIENCE_S) != 0
    tracing.wait_for("and not storage")


def test_a_trace_ends_with_its_permission_or_its_client(server: RunningServer, start: Start) -> None:
    root = root_of(server)
    user = root.user(allow("admin:ServerTrace"))
    revoked, killed = start(user), start(root)
    wait_for_streams(root, 2)
    killed.process.kill()
    done(root.iam("DeleteUserPolicy", UserName=user.name, PolicyName="own"))
    revoked.wait_for("not allowed to do admin:ServerTrace")
    wait_for_streams(root, 0)
