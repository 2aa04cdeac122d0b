"""The set-ups for which the manual promises durability, each with all its disks behind one switch."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from pathlib import Path
from random import Random

from botocore.exceptions import BotoCoreError, ClientError

from tests.support import gateways, tiers
from tests.support.cluster import Cluster, RunningNode
from tests.support.components import require_python
from tests.support.one_machine import Machine
from tests.support.origins import with_origins, writable
from tests.support.servers import RunningServer
from tests.support.waiting import LONG_PATIENCE_S, attempts, wait_until
from tests.system.cluster import hurried
from tests.system.cluster.storm import ENVIRON
from tests.system.power.disks import Kept, PoweredDisk
from tests.system.power.gate import Call, Gate
from tests.system.power.load import BUCKET, Load

FOUR_DISKS, THREE_NODES = "four-disks", "three-nodes"
ONE_PROCESS = {
    "one-disk": {},
    "erasure-sqlite": {"BLEEPSTORE_STORAGE_BACKEND": "erasure"},
    "tiered": {},
    "directory-tier": {},
    "rocksdb": {"BLEEPSTORE_METADATA_ENGINE": "rocksdb"},
    "jsonl": {"BLEEPSTORE_METADATA_ENGINE": "local"},
    "sqlite-backend": {"BLEEPSTORE_STORAGE_BACKEND": "sqlite"},
    "gateway": {},
}
WITH_RQLITE = (FOUR_DISKS, THREE_NODES, "tiered-cluster")
HOT_BYTES = 3 << 20  # small, so that blobs are evicted
STEPS_MAX = 150
# Every start discards these files, so a cut near them shows nothing new.
SCRATCH = re.compile(r"/backup\.tmp|/extensions|/dechunker-|/db\.sqlite-|/lock$")
# A repair would cover up what one voter has lost.
DAMAGE = ("rqlited.damaged", "rqlited.repairing", "metadata.voter_lost", "failed to open store", "panic:")


class Installation:
    """`cuts` has a line for each power cut so far."""

    def __init__(self, setup: str, folder: Path, file_system: str, stack: ExitStack) -> None:
        self.folder, self.load, self.dice = folder, Load(setup), Random(f"{setup} {file_system}")
        self.cuts: list[str] = []
        self.excused: tuple[str, ...] = ()  # the parts of DAMAGE that the test causes on purpose
        self.disks: list[PoweredDisk] = []
        self.servers: list[RunningServer] = []
        self.cold: list[RunningServer] = []
        self._file_system, self._stack = file_system, stack
        self._commands: list[subprocess.Popen[str]] = []
        self._is_off = False
        self.gate = stack.enter_context(closing(Gate(folder)))
        environ = {**ENVIRON, **ONE_PROCESS.get(setup, {})}
        if setup == "rocksdb":
            require_python("rocksdict")
        if setup == "gateway":
            environ |= with_origins(root=writable(self.add_disk("root"), gateway=True))
        if setup.startswith("tiered"):
            self.cold = [RunningServer(self.add_disk("cold"))]
            self.gate.submit(self.cold[0].start).result().client().create_bucket(Bucket=gateways.BUCKET)
            service = gateways.aws_environment(self.cold[0].endpoint, self.cold[0])
            environ |= tiers.tiered(service, hot_max_bytes=HOT_BYTES)
        if setup == "directory-tier":  # the server starts the tier by itself, because the directory is a mount point
            cold = {"BLEEPSTORE_STORAGE_BACKEND": "directory"}
            environ |= tiers.tiered(cold, directory=self.add_disk("cold"), hot_max_bytes=HOT_BYTES)
        if setup in ("erasure-sqlite", FOUR_DISKS):
            disks = [str(self.add_disk(f"disk{number}")) for number in (1, 2, 3, 4)]
            environ |= {"BLEEPSTORE_STORAGE_ERASURE_DISKS": ",".join(disks)}
        if setup in (THREE_NODES, "tiered-cluster"):
            self.cluster = Cluster(folder, environ=environ)
            for node in self.cluster.nodes:
                self.add(node)
        else:
            self.add((Machine if setup == FOUR_DISKS else RunningServer)(folder / "data", environ=environ))

    @classmethod
    @contextmanager
    def built(cls, setup: str, folder: Path, file_system: str = "ext4") -> Iterator[Installation]:
        """Provide a site that has not been started. A failure shows the ends of the logs, and keeps the disks' files."""
        folder.mkdir(exist_ok=True)
        with ExitStack() as stack:
            site = cls(setup, folder, file_system, stack)
            try:
                yield site
            except BaseException as error:
                error.add_note("\n\n".join(_without_requests(each.log()) for each in site.servers))
                site.kill()
                for disk in site.disks:
                    subprocess.run(["cp", "-a", disk.path, f"{disk.path}.failed"], capture_output=True, check=False)
                raise
            finally:
                site.kill()
        print(f"{len(site.cuts)} cuts, {site.load.acknowledged} changes: {setup} on {file_system}")

    def add_disk(self, name: str) -> Path:
        self.disks.append(disk := PoweredDisk(self.folder / name, self._file_system))
        self._stack.callback(disk.remove)
        return disk.path

    def add(self, server: RunningServer) -> None:
        self.add_disk(server.data_dir.name)
        server.module = hurried.__name__
        self.servers.append(server)

    def switch_on(self) -> None:
        self._is_off = False
        for server in (*self.cold, *self.servers):
            if server.process is None or server.process.poll() is not None:
                self.gate.submit(lambda: server.start(wait=False)).result()  # noqa: B023

    def wait(self, condition: Callable[[], object], what: str) -> None:
        """Wait for a condition. Raises: PowerFailed if a cut comes first."""

        def is_true() -> object:
            if self._is_off:
                raise PowerFailed
            ended = [each.data_dir.name for each in self.servers if each.process and each.process.poll() is not None]
            assert self._is_off or not ended, f"does not return: {ended} exited"
            assert not [
                each for each in DAMAGE for server in self.servers if each in server.log() and each not in self.excused
            ], "a voter is damaged"
            with suppress(ClientError, BotoCoreError, OSError):
                return condition()
            return False

        wait_until(is_true, what, LONG_PATIENCE_S)

    def wait_until_serving(self, count: int | None = None) -> None:
        """Wait until each server, or each of the first few, accepts a write."""
        for s3 in (each.client() for each in self.servers[:count]):
            if not self.load.acknowledged:
                self.wait(partial(s3.create_bucket, Bucket=BUCKET), "the store to start")
            self.wait(partial(s3.put_object, Bucket=BUCKET, Key="probe", Body=b""), "the store to return")

    def start(self, writes: int = 20) -> None:
        self.switch_on()
        self.wait_until_serving()
        self.load.fill(self.servers[0].client(), writes)

    def run(self, *words: object) -> subprocess.CompletedProcess[str]:
        """Run a command with the first server's settings. Raises: PowerFailed."""
        server = self.servers[0]
        environ = server.environment() | {"BLEEPSTORE_DATA_DIR": str(server.data_dir)}
        command = [sys.executable, "-m", hurried.__name__, *map(str, words)]
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True, "start_new_session": True}
        process = self.gate.submit(lambda: subprocess.Popen(command, env=environ, **options)).result()
        self._commands.append(process)
        if self._is_off:
            process.kill()
        output = process.communicate()[0]
        if self._is_off:
            raise PowerFailed
        assert "Traceback" not in output, output
        return subprocess.CompletedProcess(command, process.returncode, output)

    def succeed(self, *words: object) -> None:
        done = self.run(*words)
        assert done.returncode == 0, done.stdout

    def assert_sound(self) -> None:
        """A cut may leave orphans, for which fsck exits with 1."""
        report = self.run("fsck").stdout
        assert ", errors 0," in report, report

    def wait_until_healthy(self) -> None:
        command = "cluster" if hasattr(self, "cluster") else "disk"
        for _ in attempts(2 * LONG_PATIENCE_S, pause_s=2):
            if (done := self.run(command, "status")).returncode == 0:
                return
        raise AssertionError(done.stdout)

    def kill(self) -> None:
        self._is_off = True
        servers = (*self.servers, *self.cold)
        for server in servers:
            if isinstance(server, RunningNode):
                server.freeze()  # so that no process reacts to the death of another
        for process in self._commands:
            if process.poll() is None:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
        for server in servers:
            if server.process is not None and server.process.returncode is None:
                server.kill9()

    def stop(self) -> None:
        """Kill the servers, but leave the power on for commands."""
        self.kill()
        self._is_off = False

    def cut(self, kept: Kept | None = None, step: str = "") -> None:
        """Cut the power of all disks. By default, what the kernel had written by itself is drawn."""
        step = step or (self.gate.held[0].shape if self.gate.held else "at rest")
        self.kill()
        kept = kept or self.dice.choice(list(Kept))
        for disk in self.disks:
            disk.cut(kept, self.dice)
        self.gate.set_rule()
        self.cuts.append(f"cut with {kept.name} kept: {step}")
        print(self.cuts[-1], flush=True)

    def assert_returns_whole(self) -> None:
        self.switch_on()
        self.wait_until_serving()
        complaints = self.load.complaints(self.servers)
        assert not complaints, complaints[:20]

    def cut_at_each_step(
        self, step_of: Callable[[Call], str], work: Callable[[], None], *, is_serving: bool = True
    ) -> None:
        """Switch on and call `work`, again and again. Cut at each step that is new, until `work` gets through.

        `step_of` names the step to which a call belongs, or returns "". The last cut comes just after the work.
        """
        seen = {""}
        for _ in range(STEPS_MAX):
            self.gate.stop_at(lambda call: step_of(call) not in seen and not SCRATCH.search(call.path))
            self.switch_on() if is_serving else self.stop()
            with self.load.running(self.servers):
                done = self.gate.submit(work)
                try:
                    wait_until(lambda: self.gate.held or done.done(), "a step", 4 * LONG_PATIENCE_S)  # noqa: B023
                finally:
                    self.kill()
            with suppress(PowerFailed):
                done.result()
                if not self.gate.held:
                    return self.cut(Kept.NOTHING)
            seen.add(step := step_of(self.gate.held[0]))
            self.cut(step=step)
        raise AssertionError("the steps do not end")


def _without_requests(log: str) -> str:
    return "\n".join(
        [line for line in log.splitlines() if "request.finished" not in line and line != hurried.DELETED][-30:]
    )


class PowerFailed(Exception):
    pass
