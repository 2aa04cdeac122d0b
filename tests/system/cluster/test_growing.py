"""The recipes of docs/operate/growing.md for machines, with the page's own commands."""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

import pytest
import yaml
from botocore.exceptions import ClientError

from tests.api.s3 import kinds
from tests.support.cluster import SECRET, Cluster, RunningNode, free_range
from tests.support.comparer import assert_holds, snapshot
from tests.support.components import require_database
from tests.support.iam_users import ALLOW_ALL, iam_of, new_user
from tests.support.ports import free_port
from tests.support.recipes import Block, recipe
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.timeout(900)

BUCKET = "versioned"
KINDS = (kinds.inline, kinds.blob, kinds.multipart, kinds.copied, kinds.encrypted, kinds.locked)
MASTER_KEY = {"BLEEPSTORE_ENCRYPTION_KEYS": f"first:{'A' * 43}="}


@dataclass
class Started(RunningNode):
    """A server that is started with the given arguments, and with no other variables than `environ`."""

    def command(self) -> list[str]:
        return [sys.executable, "-m", self.module, *self.args]

    def environment(self) -> dict[str, str]:
        return dict(self.environ)


@dataclass
class Terminal:
    """A shell on one machine. `start` stands for another terminal, or a service manager."""

    folder: Path
    cleanup: ExitStack
    environ: dict[str, str] = field(init=False)

    def __post_init__(self) -> None:
        own = {
            "SERVER_WORKERS": "1", "SERVER_HOST": "127.0.0.1", "CLUSTER_RQLITED": require_database("rqlited"),
            "CLUSTER_BIND_ADDR": f"127.0.0.1:{free_range(7)}",
        }  # fmt: skip
        self.environ = RunningServer(self.folder / "terminal", environ=MASTER_KEY).environment()
        self.environ |= {f"BLEEPSTORE_{name}": value for name, value in own.items()}

    def run(self, block: Block) -> None:
        for program, *arguments in block:
            if program == "export":
                self.environ |= dict(each.split("=", 1) for each in arguments)
                continue
            done = subprocess.run(
                [sys.executable, "-m", program, *arguments], cwd=self.folder, env=self.environ, capture_output=True,
                text=True, timeout=4 * PATIENCE_S,
            )  # fmt: skip
            assert done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}"

    def start(self, command: Sequence[str], port: int) -> Started:
        server = Started(self.folder / f"server-{port}", command[1:], dict(self.environ), port=port, cwd=self.folder)
        self.cleanup.callback(server.kill9)
        server.start()
        return server


class Contents:
    """What a store was given: many kinds of object with their older versions, and a user."""

    def __init__(self, server: RunningServer) -> None:
        server.client().create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
        self._user = new_user(iam_of(server), "ann", ALLOW_ALL)
        self._rounds = 0
        self.add(server)

    def add(self, server: RunningServer) -> None:
        self._rounds += 1
        for kind in KINDS:
            kind(kinds.Writer(server.client(), BUCKET, kind.__name__, str(self._rounds)))
        self._expected = snapshot(server.client(), BUCKET)

    def assert_on(self, server: RunningServer) -> None:
        patient = {"max_attempts": 10}  # a lost disk or node may have had the leader
        s3 = boto_client(server.endpoint, self._user.access_key, self._user.secret_key, retries=patient)
        assert_holds(s3, BUCKET, self._expected)

    def assert_read_only_on(self, server: RunningServer) -> None:
        with pytest.raises(ClientError, match="read.only"):
            server.client().put_object(Bucket=BUCKET, Key="too-late", Body=b"")
        self.assert_on(server)


@pytest.fixture
def cleanup() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


def machine_paths(folder: Path) -> dict[str, object]:
    for name in ("backup", "disk1", "disk2", "disk3", "disk4"):
        (folder / name).mkdir()
    return {"/mnt/": f"{folder}/", "/srv/": f"{folder}/"}


def configured(node: RunningNode, path: Path, cleanup: ExitStack) -> Terminal:
    """Write a node's configuration file, and return a shell on its machine."""
    cluster = {"node_id": node.name, "bind_addr": node.address, "peers": list(node.peers), "secret": SECRET}
    path.write_text(yaml.safe_dump({"cluster": cluster}))
    terminal = Terminal(path.parent, cleanup)
    del terminal.environ["BLEEPSTORE_CLUSTER_BIND_ADDR"]
    terminal.environ["BLEEPSTORE_DATA_DIR"] = str(node.data_dir)
    return terminal


def test_one_disk_becomes_four(tmp_path: Path, cleanup: ExitStack) -> None:
    port, spare_port, terminal = free_port(), free_port(), Terminal(tmp_path, cleanup)
    ports = {" :9000": f" 127.0.0.1:{port}", "9000": port, "9010": spare_port}
    back_up, (read_only,), back_up_again, (start_new,), restore, (switch,) = recipe(
        "From one disk to four", machine_paths(tmp_path) | ports
    )
    old = terminal.start(["bleepstore", "serve", f"--data-dir={tmp_path}/old", f"--port={port}"], port)
    contents = Contents(old)
    terminal.run(back_up)
    contents.add(old)
    assert old.terminate() == 0
    old = terminal.start(read_only, port)
    terminal.run(back_up_again)
    new = terminal.start(start_new, spare_port)
    terminal.run(restore)
    contents.assert_read_only_on(old)
    assert (old.terminate(), new.terminate()) == (0, 0)

    new = terminal.start(switch, port)
    contents.assert_on(new)
    contents.add(new)
    terminal.run([["bleepstore", "backup", f"{tmp_path}/backup/store"]])  # the repository stays in use
    new.kill9()
    for lost in ("old", "backup", "disk1"):
        shutil.rmtree(tmp_path / lost)
    contents.assert_on(new.start())


def test_four_disks_become_a_cluster(tmp_path: Path, cleanup: ExitStack) -> None:
    port, terminal, config = free_port(), Terminal(tmp_path, cleanup), tmp_path / "node.yaml"
    places = {" :9000": f" 127.0.0.1:{port}", "/etc/bleepstore/node.yaml": config}
    back_up, (read_only,), back_up_again, restore = recipe(
        "From four disks to a cluster", machine_paths(tmp_path) | places
    )
    disks = f"{tmp_path}/disk{{1...4}}"
    old = terminal.start(
        ["bleepstore", "server", disks, f"--data-dir={tmp_path}/new", f"--address=127.0.0.1:{port}"], port
    )
    contents = Contents(old)
    terminal.run(back_up)
    contents.add(old)
    assert old.terminate() == 0
    old = terminal.start(read_only, port)
    terminal.run(back_up_again)
    first, second, _ = cleanup.enter_context(Cluster(tmp_path, environ=MASTER_KEY).running()).nodes
    configured(first, config, cleanup).run(restore)
    contents.assert_read_only_on(old)
    old.kill9()

    first.wipe()
    contents.assert_on(second)


def test_one_disk_becomes_a_cluster_in_place(tmp_path: Path, cleanup: ExitStack) -> None:
    cluster, config = Cluster(tmp_path, environ=MASTER_KEY), tmp_path / "node.yaml"
    cleanup.callback(cluster.kill9)
    first, second, third = cluster.nodes
    places = {"/etc/bleepstore/node.yaml": config, "node-2:9300": second.address, "node-3:9300": third.address}
    convert, add_nodes = recipe("From one disk to a cluster", places)
    old = RunningNode(first.data_dir, environ=MASTER_KEY)  # without peers, it is an embedded store
    cleanup.callback(old.kill9)
    contents = Contents(old.start())
    assert old.terminate() == 0
    terminal = configured(first, config, cleanup)
    terminal.run(convert)
    contents.assert_on(first.start())
    contents.add(first)
    second.start(wait=False)
    third.start(wait=False)
    terminal.run(add_nodes)

    first.wipe()
    contents.assert_on(third)
