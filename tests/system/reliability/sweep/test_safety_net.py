"""Tests with real servers and commands that the sweep's safeguards prevent data loss after an operator's mistake."""

from __future__ import annotations

import re
import urllib.request

from tests.conftest import StartServer
from tests.support.guard import no_safety_net
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, let_pass
from tests.system.reliability.sweep.operating import LARGE, command, put, read

KEYS = ("a", "b", "c")
A_WEEK = ("--storage.orphan_grace_s", "1", "--storage.orphan_keep_s", "604800")


def gauges(server: RunningServer) -> tuple[float, ...]:
    """Return the number of orphans, and whether their deletion is suspended."""
    with urllib.request.urlopen(f"{server.endpoint}/metrics", timeout=PATIENCE_S) as answer:
        text = answer.read().decode()
    return tuple(map(float, re.findall(r'^bleepstore_orphan\w+\{backend="main"\} (.+)$', text, re.MULTILINE)))


def metadata_files(server: RunningServer) -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in server.data_dir.glob("metadata.db*") if "ballast" not in file.name}


def start_with(server: RunningServer, files: dict[str, bytes]) -> None:
    for file in server.data_dir.glob("metadata.db*"):
        file.unlink()
    for name, content in files.items():
        (server.data_dir / name).write_bytes(content)
    server.start()


def adopt_older_metadata(server: RunningServer) -> dict[str, bytes]:
    """Restore metadata from before KEYS were written, and adopt the storage so that unknown blobs may be deleted.

    Return the files of the correct metadata.
    """
    put(server, "old")
    server.terminate()
    older = metadata_files(server)
    server.start()
    put(server, *KEYS)
    server.terminate()
    right = metadata_files(server)
    start_with(server, older)
    token = re.findall(r"--storage.adopt (\w+)", command(server, "sweep")[1])[0]
    server.terminate()
    let_pass(1.5)  # the grace period, by the file system's clock
    server.args = (*server.args, "--storage.adopt", token)
    server.start()
    return right


def test_blobs_survive_adopting_the_wrong_metadata(start_server: StartServer) -> None:
    """R-34. The next test shows that the blobs are lost without the safeguards."""
    server = start_server(*A_WEEK)
    right = adopt_older_metadata(server)
    status, said = command(server, "sweep")
    assert (status, "3 blobs have no object" in said) == (1, True), said
    server.kill9()
    server.start()
    assert gauges(server) == (3, 1)
    assert command(server, "fsck")[1].count("in quarantine") == 3
    status, said = command(server, "sweep", "--confirm-orphans")
    assert (status, "confirmed 3" in said, "orphans deleted 0" in said) == (0, True, True), said
    assert gauges(server) == (3, 0)
    server.terminate()
    start_with(server, right)
    assert [read(server, key) for key in KEYS] == [LARGE + key.encode() for key in KEYS]
    assert gauges(server) == (0, 0)


def test_without_safeguards_the_sweep_deletes_all_orphans_immediately(start_server: StartServer) -> None:
    server = start_server(*no_safety_net.FLAGS, environ=no_safety_net.ENVIRON)
    adopt_older_metadata(server)
    assert command(server, "sweep")[0] == 0
    assert "blobs 1," in command(server, "fsck")[1]
