"""Start BleepStore or MinIO with the same command line and variables: on one disk, on four disks, or as four nodes."""

from __future__ import annotations

import contextlib
import http.client
import os
import secrets
import select
import shutil
import signal
import sys
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path

from bleepstore.version import __version__
from loadtests.support import network, peers, setups
from loadtests.support.checks import ask
from loadtests.support.client import Target
from loadtests.support.network import Host
from loadtests.support.peers import ACCESS_KEY, OURS, REGION, PeerFailed, Server
from loadtests.support.prepare import Signer
from loadtests.support.setups import BUCKET_PREFIX, Setup
from tests import ROOT
from tests.support.nowhere import NO_IDENTITY
from tests.support.ports import STEP, free_port
from tests.support.process_tree import pidfd_open, tree

COUNT = 4  # disks or nodes
NODE_PORT = 9000
START_TIMEOUT_S = 120.0
POLL_S = 0.05
FIRST_BYTES = 256 << 10  # too large to be stored in the metadata, so that the PUT needs the disks
FIRST_BUCKET = f"{BUCKET_PREFIX}first"


@dataclass(frozen=True)
class Program:
    """A server that accepts MinIO's command line. `command` precedes the word `server`, and `flags` follow it."""

    name: str
    description: str
    command: Sequence[str]
    flags: Sequence[str] = ()
    environ: Mapping[str, str] = field(default_factory=dict)


def named(
    name: str, checkouts: Sequence[Path] = (), flags: Sequence[str] = (), environ: Mapping[str, str] | None = None
) -> Program:
    """Return MinIO, this BleepStore or another checkout. `flags` and `environ` are for BleepStore. Raises: PeerFailed."""
    if name == "minio" and (program := peers.find(name)):
        # Without MINIO_CI_CD, MinIO refuses drives that are on the root file system.
        own = {"MINIO_BROWSER": "off", "MINIO_UPDATE": "off", "MINIO_CI_CD": "1"}
        return Program(name, f"MinIO {peers.go_version(program)}", [program], (), own)
    checkout = ROOT if name == OURS else next((each for each in checkouts if each.name == name), None)
    if checkout is None or not (checkout / "app" / "bleepstore").is_dir():
        raise PeerFailed(f"{name} is neither a checkout of BleepStore, nor MinIO on the PATH or in MINIO_BIN")
    path = _path(checkout)
    version = __version__ if checkout == ROOT else f"in {checkout}"
    description = " ".join(["BleepStore", version, *flags]) + f", {shutil.which('rqlited', path=path) or 'no rqlited'}"
    own = {"PYTHONPATH": f"{checkout}/app", "PATH": path, **NO_IDENTITY, **(environ or {})}
    return Program(OURS, description, [sys.executable, "-m", "bleepstore"], flags, own)


def lacks(setup: Setup, names: Sequence[str]) -> str:
    """Return what this machine lacks to run the named servers in a setup, or "" if nothing."""
    if setup.is_redundant and OURS in names and not shutil.which("rqlited", path=_path(ROOT)):
        return "the program rqlited"
    return network.lacks(delayed=setup.latency) if setup.nodes else ""


@contextmanager
def running(program: Program, directory: Path, setup: Setup, hosts: Sequence[Host] = ()) -> Iterator[Server]:
    """Run a server with a node on each of `hosts`, or else on loopback. Yield it once every node has accepted a PUT.

    Raises: PeerFailed.
    """
    addresses = [host.address for host in hosts] or ["127.0.0.1"]
    port, secret_key = NODE_PORT if hosts else free_port(), secrets.token_hex(16)
    certificate = setups.certificate(directory / "certs", addresses)[0] if setup.tls else None
    environ = {"MINIO_ROOT_USER": ACCESS_KEY, "MINIO_ROOT_PASSWORD": secret_key, **program.environ}
    if setup.sse or setup.key:
        environ["MINIO_KMS_SECRET_KEY"] = setups.master_key()
    environ |= setups.bleepstore_environ(Setup(hook=setup.hook), directory)
    if hosts:
        environ["BLEEPSTORE_SERVER_WORKERS"] = "1"
        # The nodes share a file system, so each URL has its own path, which a range of hosts cannot express.
        drives = [f"{setup.scheme}://{each}:{port}{directory}/data{n + 1}" for n, each in enumerate(addresses)]
    elif setup.disks:
        environ["BLEEPSTORE_CLUSTER_BIND_ADDR"] = f"127.0.0.1:{_voters_port()}"
        drives = [f"{directory}/data{{1...{COUNT}}}"]
    else:
        drives = [f"{directory}/data"]
    with ExitStack() as stack:
        began_s, pids = time.monotonic(), []
        for number, address in enumerate(addresses):
            home = directory / f"node{number + 1}"
            home.mkdir()
            command = [*program.command, "server", "--address", f"{address}:{port}"]
            command += ["--certs-dir", str(directory / "certs"), *program.flags, *drives]
            with hosts[number].entered() if hosts else nullcontext():
                pids.append(stack.enter_context(peers.process(command, home, environ)).pid)
            stack.callback(_kill, pids[-1])
        others = tuple(zip(addresses[1:], pids[1:], strict=True))
        target = Target(addresses[0], port, pids[0], setup.tls, other_nodes=others)
        signer = Signer(f"{setup.scheme}://{addresses[0]}:{port}", ACCESS_KEY, secret_key, REGION)
        server = Server(
            program.name, program.description, target, signer, setup=setup, directory=directory, certificate=certificate
        )
        _until_accepted(server, target.host, signer.head("PUT", f"/{FIRST_BUCKET}", 0))
        _put_through(server, addresses[:1])
        server = replace(server, first_put_s=time.monotonic() - began_s)
        _put_through(server, addresses[1:])
        yield _with_user(server) if setup.policy else server


def _path(checkout: Path) -> str:
    """Return the PATH for a checkout. Another checkout prefers its own rqlited, and this one that on our PATH."""
    folders = [os.environ["PATH"], str(checkout / ".tools" / "rqlite" / "bin")]
    return os.pathsep.join(folders if checkout == ROOT else reversed(folders))


def _voters_port() -> int:
    """Return the first of the seven ports that BleepStore's three voters need. `free_port` reserves STEP at a time."""
    while True:
        first, _, third = free_port(), free_port(), free_port()
        if third == first + 2 * STEP:
            return first


def _with_user(server: Server) -> Server:
    root, trusted = (ACCESS_KEY, server.signer.secret_key), str(server.certificate) if server.certificate else None
    if server.name == OURS:
        server = server.as_user(*setups.iam_user(server.signer.endpoint, root, trusted))
    else:
        server = server.as_user(*setups.minio_user(server.target.port, root, trusted, host=server.target.host))
    _put_through(server, server.target.hosts)
    return server


def _put_through(server: Server, addresses: Sequence[str]) -> None:
    for address in addresses:
        head = server.signer.head("PUT", f"/{FIRST_BUCKET}/{secrets.token_hex(4)}", FIRST_BYTES)
        _until_accepted(server, address, head + os.urandom(FIRST_BYTES))


def _until_accepted(server: Server, address: str, request: bytes) -> None:
    """Repeat a request to one node until it succeeds. Raises: PeerFailed."""
    until_s = time.monotonic() + START_TIMEOUT_S
    while refusal := _refusal(replace(server.target, host=address), request):
        if time.monotonic() > until_s or any(map(_has_exited, server.target.pids)):
            logs = sorted(server.directory.glob("node*/log")) if server.directory else []
            ends = "\n".join(f"{log}:\n{log.read_text(errors='replace')[-2000:]}" for log in logs)
            raise PeerFailed(f"{server.name} did not start on {address}: {refusal}\n{ends}")
        time.sleep(POLL_S)


def _refusal(target: Target, request: bytes) -> str:
    try:
        answer = ask(target, request)
    except (OSError, http.client.HTTPException) as error:
        return repr(error)
    is_done = answer.status == 200 or b"BucketAlreadyOwnedByYou" in answer.content
    return "" if is_done else f"{answer.status} {answer.content[:300]!r}"


def _has_exited(pid: int) -> bool:
    return os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None


def _kill(pid: int) -> None:
    """Kill a node with its rqlited, which has its own process group. An orderly stop would wait for the other nodes."""
    for each in tree(pid):
        with contextlib.suppress(ProcessLookupError), open(pidfd_open(each), "rb") as exited:
            os.kill(each, signal.SIGKILL)
            select.select([exited], [], [], peers.STOP_TIMEOUT_S)
