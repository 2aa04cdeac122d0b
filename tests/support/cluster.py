"""Runs a cluster of real nodes on loopback, each with its own rqlited.

with Cluster(tmp_path).running() as cluster:
    first, second, third = cluster.nodes
    third.kill9()
    first.client().create_bucket(Bucket="kept")
"""

from __future__ import annotations

import http.client
import json
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Self

from botocore.exceptions import ClientError

from bleepstore import managed_rqlite
from bleepstore.cluster.greetings import hello
from bleepstore.cluster.greetings.hello import Hello
from bleepstore.cluster.node import state
from bleepstore.cluster.voters.rqlite_api import RqliteApi
from bleepstore.config import Config, load_config
from bleepstore.metadata.rqlite.connections import RaftMember
from bleepstore.storage.peers import credentials
from bleepstore.storage.peers.errors import PeerUnavailable
from tests.support import process_tree
from tests.support.components import require_database
from tests.support.ports import STEP, free_port
from tests.support.servers import STOP_TIMEOUT_S, RunningServer, ServerDied
from tests.support.waiting import PATIENCE_S, attempts, eventually, wait_until

SECRET = "the-secret-of-a-test-cluster-0123456789"
SAMPLE = bytes(range(256)) * 400


def free_address() -> str:
    """Return an address for a node. `free_port` leaves the next two ports unused, and rqlite takes them."""
    return f"127.0.0.1:{free_port()}"


def free_range(count: int) -> int:
    """Return the first of `count` consecutive ports that no other test will get."""
    while True:
        ports = [free_port() for _ in range(0, count, STEP)]
        if ports == list(range(ports[0], ports[0] + count, STEP)):
            return ports[0]


@dataclass
class RunningNode(RunningServer):
    """A supervisor and its children. Changes to the fields take effect at the next start, and `environ` wins."""

    name: str = "node1"
    address: str = field(default_factory=free_address)
    peers: Sequence[str] = ()

    @property
    def directory(self) -> Path:
        """The setting `cluster.data_dir`."""
        return self.data_dir / "cluster"

    @property
    def disk(self) -> Path:
        return self.directory / "disk"

    def environment(self) -> dict[str, str]:
        cluster = {"NODE_ID": self.name, "BIND_ADDR": self.address, "PEERS": ",".join(self.peers), "SECRET": SECRET}
        if "BLEEPSTORE_METADATA_ENGINE" not in self.environ:
            cluster["RQLITED"] = require_database("rqlited")
        return {f"BLEEPSTORE_CLUSTER_{name}": value for name, value in cluster.items()} | super().environment()

    def _storage(self) -> dict[str, str]:
        return {}  # a node ignores the engine and the backend of the test run

    def config(self) -> Config:
        return load_config({"data_dir": str(self.data_dir)}, environ=self.environment())

    def run(self, *arguments: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        """Run `bleepstore ARGUMENTS` with this node's settings."""
        environ = self.environment() | {
            "BLEEPSTORE_DATA_DIR": str(self.data_dir),
            "BLEEPSTORE_SERVER_PORT": str(self.port),
        }
        command = [sys.executable, "-m", self.module, *arguments]
        return subprocess.run(
            command, cwd=self.cwd, env=environ, input=stdin, capture_output=True, text=True, timeout=4 * PATIENCE_S,
            check=False,
        )  # fmt: skip

    def store_sample(self) -> None:
        """Create a bucket with one object that is too large to be inline."""
        self.client().create_bucket(Bucket="sample")
        self.client().put_object(Bucket="sample", Key="first", Body=SAMPLE)

    def assert_intact(self) -> None:
        """Assert that this node reads the object of `store_sample`, and accepts a write. It may first fail over."""
        client = self.client()

        def works() -> bool:
            with suppress(ClientError):
                client.put_object(Bucket="sample", Key="later", Body=SAMPLE)
                return bool(client.get_object(Bucket="sample", Key="first")["Body"].read() == SAMPLE)
            return False

        assert eventually(works), self.log()[-8000:]

    def wait_until_ready(self, timeout_s: float = 3 * PATIENCE_S) -> None:
        super().wait_until_ready(timeout_s)  # the supervisor, rqlite and Gunicorn start one after another

    def is_ready(self) -> bool:
        return self.probe("/readyz") == 200

    def probe(self, path: str) -> int | None:
        """Return the status of a GET, or None if nothing responds."""
        with closing(self._connection(PATIENCE_S)) as client:
            try:
                client.request("GET", path)
                return client.getresponse().status
            except OSError, http.client.HTTPException:
                return None

    def hello(self) -> Hello | None:
        """Return the supervisor's greeting, or None if it does not answer."""
        try:
            return hello.greet(self.config(), self.address)
        except PeerUnavailable:
            return None

    def wait_for(self, status: str, reason: str = "") -> Hello:
        """Wait until the supervisor has this status, with a reason that contains this text."""
        config, found = self.config(), None
        for _ in attempts(pause_s=0.1):
            if self.process is None or self.process.poll() is not None:
                break
            with suppress(PeerUnavailable):
                found = hello.greet(config, self.address)
                if found.status == status and reason in found.reason:
                    return found
        raise ServerDied(f"{self.name} is not {status} with {reason!r}, but {found}:\n{self.log()[-8000:]}")

    def reason(self, text: str) -> str:
        """Wait until the supervisor is waiting for a reason that contains this text, and return the whole reason."""
        return self.wait_for(hello.WAITING, text).reason

    def refusal(self) -> str:
        """Start the node, expect it to exit with an error, and return what it has logged since."""
        before = len(self.log())
        self.start(wait=False)
        assert self.process is not None
        assert self.process.wait(PATIENCE_S) != 0, self.log()
        return self.log()[before:]

    def state(self) -> state.NodeState:
        found = state.load(str(self.directory))
        assert found is not None
        return found

    def raft_members(self) -> list[RaftMember]:
        """Return the members that this node's rqlited knows, or none if it does not respond."""
        with suppress(OSError), self._rqlite() as api:
            return api.members()
        return []

    def applied_index(self) -> int:
        """Return the index of the last Raft entry that this node's rqlited has handed to SQLite."""
        with self._rqlite() as api:
            return int(json.loads(api._request("GET", "/status"))["store"]["fsm_index"])

    def take_raft_snapshot(self) -> None:
        with self._rqlite() as api:
            api._request("POST", "/snapshot")

    def query(self, sql: str) -> list[Any]:
        """Return rows from this node's own database, or none if its rqlited does not respond."""
        with suppress(OSError), self._rqlite() as api:
            return api.query([[sql]])[0]
        return []

    def _rqlite(self) -> closing[RqliteApi]:
        config = self.config()
        password = credentials.password(config.cluster.secret)
        return closing(RqliteApi(self.address, managed_rqlite.certificates(config).ca, password))

    def pids(self) -> list[int]:
        """Return the ids of all the node's processes."""
        return process_tree.tree(self.pid) if self.process is not None and self.process.poll() is None else []

    def rqlited_pids(self) -> list[int]:
        return [pid for pid in self.pids() if _status(pid, "Name") == "rqlited"]

    def master_pid(self) -> int:
        """Return the process id of Gunicorn's master."""
        return int((self.directory / ".lock").read_text().split()[1])

    def worker_pids(self) -> list[int]:
        return process_tree.tree(self.master_pid())[1:]

    def kill9(self) -> None:
        """Send SIGKILL to all of the node's processes, and wait until they have ended."""
        pids = self._signal_all(signal.SIGKILL)
        super().kill9()
        wait_until(lambda: have_ended(pids), f"the processes of {self.name} to end")

    def freeze(self) -> None:
        """Stop all of the node's processes with SIGSTOP. Their ports stay open."""
        self._signal_all(signal.SIGSTOP)

    def thaw(self) -> None:
        self._signal_all(signal.SIGCONT)

    def wipe(self) -> None:
        """Kill the node and delete its data directory, including its disk."""
        self.kill9()
        shutil.rmtree(self.data_dir)

    def _signal_all(self, number: int) -> list[int]:
        pids = self.pids()
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, number)
        return pids


class Cluster:
    """Nodes named node1, node2, … that list each other as peers. `environ` and `args` apply to each."""

    def __init__(
        self, folder: Path, count: int = 3, *, environ: Mapping[str, str] | None = None, args: Sequence[str] = (),
        workers: int = 1,
    ) -> None:  # fmt: skip
        self.folder = folder
        self.nodes: list[RunningNode] = []
        self._environ, self._args, self._workers = dict(environ or {}), args, workers
        self._seeds = [free_address() for _ in range(count)]
        for address in self._seeds:
            self.add_node(address=address)

    def add_node(self, name: str = "", address: str = "") -> RunningNode:
        """Return a further node with an empty directory. It is not started, and no other node lists it."""
        default = f"node{len(self.nodes) + 1}"
        node = RunningNode(
            self.folder / default, self._args, dict(self._environ), self._workers,
            name=name or default, address=address or free_address(), peers=list(self._seeds),
        )  # fmt: skip
        self.nodes.append(node)
        return node

    def start(self, *nodes: RunningNode) -> Self:
        """Start these nodes, or all, at the same time, and wait until each is ready."""
        for node in nodes or self.nodes:
            node.start(wait=False)
        for node in nodes or self.nodes:
            node.wait_until_ready()
        return self

    @contextmanager
    def running(self) -> Iterator[Self]:
        try:
            yield self.start()
        finally:
            self.kill9()

    def kill9(self) -> None:
        for node in self.nodes:
            node._signal_all(signal.SIGKILL)
        for node in self.nodes:
            node.kill9()

    def terminate(self) -> list[int]:
        """Send SIGTERM to all running nodes at once, and return their exit codes."""
        processes = [node.process for node in self.nodes if node.process is not None and node.pids()]
        for process in processes:
            process.terminate()
        return [process.wait(STOP_TIMEOUT_S) for process in processes]

    def leader(self) -> RunningNode:
        """Return the node that leads Raft, as reported by the nodes that are neither killed nor frozen."""
        for _ in attempts(pause_s=0.1):
            awake = [node for node in self.nodes if node.pids() and _status(node.pid, "State")[:1] != "T"]
            for node in awake:
                own = managed_rqlite.raft_address(node.address)
                if any(each.is_leader and each.address == own for each in node.raft_members()):
                    return node
        raise AssertionError("there is no leader")


def have_ended(pids: Sequence[int]) -> bool:
    """Return whether all these processes have exited. A zombie whose other threads are still exiting has not."""
    return all(_status(pid, "State")[:1] in ("", "Z") and _status(pid, "Threads") in ("", "1") for pid in pids)


def _status(pid: int, name: str) -> str:
    with suppress(OSError):
        for line in Path(f"/proc/{pid}/status").read_text().splitlines():
            if line.startswith(f"{name}:"):
                return line.partition(":")[2].strip()
    return ""
