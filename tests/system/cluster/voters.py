"""Three voters, on three nodes or on the disks of one machine, for tests that apply to both."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path

from botocore.exceptions import BotoCoreError, ClientError

from bleepstore import managed_rqlite
from bleepstore.cluster.voters import voter_reports
from bleepstore.cluster.voters.rqlite_api import RqliteApi
from bleepstore.storage.peers import credentials
from tests.support.cluster import Cluster, RunningNode
from tests.support.disks import mount_tmpfs, unmount
from tests.support.one_machine import Machine
from tests.support.waiting import PATIENCE_S, attempts, eventually

SETUPS = ("nodes", "machine")


class Voters:
    """The voters are numbered from 0 to 2. The objects are in the bucket of `RunningNode.store_sample`."""

    def __init__(self, setup: str, folder: Path) -> None:
        environ = {"BLEEPSTORE_STORAGE_GARBAGE_GRACE_S": "0"}
        self.machine = Machine(folder / "data", environ=environ) if setup == "machine" else None
        self.servers: list[RunningNode] = [self.machine] if self.machine else Cluster(folder, environ=environ).nodes
        self.disks = self.machine.disks if self.machine else [each.data_dir for each in self.servers]
        self.client = self.servers[0].client()

    @contextmanager
    def running(self, disk_size: str = "") -> Iterator[Voters]:
        with ExitStack() as stack:
            for disk in self.disks if disk_size else ():
                disk.mkdir(exist_ok=True)
                mount_tmpfs(disk, disk_size)
                stack.callback(unmount, disk)
            stack.callback(self.kill9)
            self.start()
            for server in self.servers:
                server.wait_until_ready(2 * PATIENCE_S)
            self.servers[0].store_sample()
            yield self

    def start(self) -> None:
        for server in self.servers:
            server.start(wait=False)

    def kill9(self) -> None:
        for server in self.servers:
            server.kill9()

    def log(self) -> str:
        return "".join(each.log() for each in self.servers)

    def problems(self) -> str:
        return "\n".join(voter_reports.problems(str(self.servers[0].directory)))

    def directory(self, number: int) -> Path:
        if self.machine is None:
            return self.servers[number].directory / "raft"
        seat = json.loads((self.disks[0] / "raft/voters.json").read_bytes())["seats"][number]
        return next(path for disk in self.disks for path in disk.glob(f"raft/{seat['id']}"))

    def address(self, number: int) -> str:
        if self.machine is None:
            return self.servers[number].address
        return managed_rqlite.with_port_offset(self.machine.address, 2 * number)

    def pid(self, number: int) -> int:
        pids = (pid for server in self.servers for pid in server.rqlited_pids())
        return next(pid for pid in pids if str(self.directory(number)) in Path(f"/proc/{pid}/cmdline").read_text())

    def api(self, number: int) -> closing[RqliteApi]:
        config = self.servers[0].config()
        config = managed_rqlite.on_loopback(config) if self.machine else config
        password = credentials.password(config.cluster.secret)
        return closing(RqliteApi(self.address(number), managed_rqlite.certificates(config).ca, password))

    def leader(self) -> int:
        """Wait until three voters answer, and return the one that leads."""
        addresses = [managed_rqlite.raft_address(self.address(number)) for number in range(3)]
        for _ in attempts(pause_s=0.1):
            with suppress(OSError, StopIteration), self.api(0) as api:
                if len(voters := [each for each in api.members() if each.is_voter and each.is_reachable]) == 3:
                    return addresses.index(next(each.address for each in voters if each.is_leader))
        raise AssertionError(self.log())

    def holds(self, number: int, body: bytes) -> bool:
        """Return whether a voter's own database has a small object with these bytes."""
        with suppress(OSError), self.api(number) as api:
            return bool(api.query([["SELECT 1 FROM inline_data WHERE bytes = unhex(?)", body.hex()]])[0])
        return False

    def get(self, key: str) -> bytes | None:
        with suppress(ClientError, BotoCoreError):
            return bytes(self.client.get_object(Bucket="sample", Key=key)["Body"].read())
        return None

    def call(self, operation: str, **arguments: object) -> str:
        """Return "ok" or the error's code."""
        try:
            getattr(self.client, operation)(**{"Bucket": "sample"} | arguments)
        except ClientError as error:
            return str(error.response["Error"]["Code"])
        except BotoCoreError as error:
            return type(error).__name__
        return "ok"

    def succeed(self, operation: str, **arguments: object) -> None:
        assert eventually(lambda: self.call(operation, **arguments) == "ok"), self.log()
