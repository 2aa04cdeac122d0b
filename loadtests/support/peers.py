"""Start and stop the servers to compare. Each starts on an empty directory, unless it is given by its URL.

A peer runs with its defaults, except that it syncs data and metadata if its server has an option for that. MINIO_BIN,
GARAGE_BIN, SEAWEEDFS_BIN and VERSITYGW_BIN name the programs. If a variable is not set, the PATH is searched.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import json
import mmap
import os
import re
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from urllib.parse import urlsplit

import requests

from bleepstore.version import __version__
from loadtests.support import setups
from loadtests.support.client import Target
from loadtests.support.interrupts import held
from loadtests.support.prepare import Signer
from loadtests.support.setups import PLAIN, Setup
from tests import ROOT
from tests.support.cluster import Cluster
from tests.support.ports import free_port
from tests.support.process_tree import tree
from tests.support.servers import GUARD, RunningServer
from tests.support.waiting import wait_until

OURS, FLOOR = "bleepstore", "floor"
AUDITED = ("audit-file", "audit-webhook")  # BleepStore with the audit log
REGION = "us-east-1"
ACCESS_KEY = "bench-access-key"
START_TIMEOUT_S = 60.0
STOP_TIMEOUT_S = 10.0


class PeerFailed(RuntimeError):
    """A server could not be started. The message says why, with the server's own log if there is one."""


@dataclass(frozen=True)
class Server:
    """A running server. `is_foreign` means that we did not start it, so its other data must be left alone."""

    name: str
    description: str
    target: Target
    signer: Signer
    is_foreign: bool = False
    setup: Setup = PLAIN
    directory: Path | None = None  # holds all of the server's files
    root: Signer | None = None  # set if `signer` is another user
    certificate: Path | None = None  # set if BleepStore or MinIO uses TLS
    first_put_s: float = 0.0  # from the start of its processes; only redundant.py measures it

    def empty_trash(self) -> None:
        """Remove the data of the objects that MinIO has deleted. It would keep them for five minutes."""
        for path in self.directory.glob("data*/.minio.sys/tmp/.trash/*") if self.directory else ():
            shutil.rmtree(path, ignore_errors=True)

    def as_user(self, access_key: str, secret_key: str) -> Server:
        return replace(
            self, root=self.signer, signer=replace(self.signer, access_key=access_key, secret_key=secret_key)
        )

    @property
    def processes(self) -> int | None:
        return None if self.target.pid is None else sum(len(tree(pid)) for pid in self.target.pids)


def add_checkout_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--checkout",
        type=lambda text: Path(text).resolve(),
        action="append",
        default=[],
        metavar="DIR",
        help="another checkout of BleepStore, as a server with the directory's name",
    )


def find(name: str) -> str | None:
    """Return the path of a peer's program, or None. Raises: PeerFailed if the variable names no program."""
    variable = f"{name.upper()}_BIN"
    named = os.environ.get(variable)
    if not named:
        return shutil.which("weed" if name == "seaweedfs" else name)
    path = shutil.which(named)
    if path is None:
        raise PeerFailed(f"{variable}={named} is not an executable program")
    return os.path.abspath(path)


@contextmanager
def bleepstore(
    directory: Path,
    flags: Sequence[str] = (),
    workers: str = "auto",
    environ: Mapping[str, str] | None = None,
    *,
    setup: Setup = PLAIN,
    checkout: Path = ROOT,
) -> Iterator[Server]:
    """Run the BleepStore in `checkout` with its defaults and the given flags and environment variables."""
    if not (checkout / "app" / "bleepstore").is_dir():
        raise PeerFailed(f"{checkout} is not a checkout of BleepStore")
    code = {"PYTHONPATH": f"{checkout}:{checkout}/app:{GUARD}"}
    environ = {**code, **setups.bleepstore_environ(setup, directory), **(environ or {})}
    secret_key = secrets.token_hex(16)
    # RunningServer also passes --workers. This flag comes later and overrides it.
    arguments = ("--workers", workers, *flags)
    server = RunningServer(
        directory / "data", arguments, environ, access_key=ACCESS_KEY, secret_key=secret_key, scheme=setup.scheme
    )
    try:
        with held():
            server.start(wait=False)
        server.wait_until_ready()
        description = " ".join(["BleepStore", __version__ if checkout == ROOT else f"in {checkout}", *flags])
        ours = _local(OURS, description, server.port, server.pid, ACCESS_KEY, secret_key, setup=setup)
        ours = replace(ours, certificate=setups.certificate(directory)[0] if setup.tls else None)
        yield ours.as_user(*setups.bleepstore_user(server)) if setup.policy else ours
    finally:
        server.kill9()


@contextmanager
def bleepstore_nodes(
    directory: Path,
    flags: Sequence[str] = (),
    workers: int = 1,
    environ: Mapping[str, str] | None = None,
    *,
    setup: Setup = PLAIN,
) -> Iterator[list[Server]]:
    """Run a cluster of three BleepStore nodes with their defaults and the given flags and environment variables."""
    environ = {**setups.bleepstore_environ(setup, directory), **(environ or {})}
    cluster = Cluster(directory, args=flags, workers=workers, environ=environ)
    for node in cluster.nodes:
        node.scheme = setup.scheme
    with cluster.running():
        description = " ".join([f"BleepStore {__version__}", *flags])
        servers = [
            _local(OURS, description, each.port, each.pid, each.access_key, each.secret_key, setup=setup)
            for each in cluster.nodes
        ]
        if setup.tls:
            servers = [replace(each, certificate=setups.certificate(directory)[0]) for each in servers]
        user = setups.bleepstore_user(cluster.nodes[0]) if setup.policy else None
        leader = servers[cluster.nodes.index(cluster.leader())]
        servers.sort(key=lambda each: each is not leader)  # so that the first nodes of two clusters are comparable
        yield [each.as_user(*user) if user else each for each in servers]


@contextmanager
def minio(
    directory: Path,
    program: str,
    drives: int | Sequence[Path] = 1,
    environ: Mapping[str, str] | None = None,
    *,
    setup: Setup = PLAIN,
) -> Iterator[Server]:
    """Run MinIO without its console. Several drives have two parity blocks. A number puts them in `directory`."""
    port, secret_key = free_port(), secrets.token_hex(16)
    environ = {
        "MINIO_ROOT_USER": ACCESS_KEY, "MINIO_ROOT_PASSWORD": secret_key, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off",
        **(environ or {}),
    }  # fmt: skip
    data = [directory / "data"]
    if drives != 1:
        data = [directory / f"data{{1...{drives}}}"] if isinstance(drives, int) else [each.resolve() for each in drives]
        # Without MINIO_CI_CD, MinIO refuses drives that are on the root file system.
        environ |= {"MINIO_STORAGE_CLASS_STANDARD": "EC:2", "MINIO_CI_CD": "1"}
    if setup.sse or setup.key:
        environ["MINIO_KMS_SECRET_KEY"] = setups.master_key()
    trusted = str(setups.certificate(directory / "certs")[0]) if setup.tls else None
    command = [program, "server", "--address", f"127.0.0.1:{port}", "--certs-dir", str(directory / "certs")]
    command += map(str, data)

    def is_ready() -> bool:
        try:
            return requests.get(f"{setup.scheme}://127.0.0.1:{port}/minio/health/cluster", verify=trusted).ok
        except requests.ConnectionError:  # it opens and closes the port once, to see whether it is free
            return False

    with _process(command, directory, environ, port) as pid:
        wait_until(is_ready, "MinIO, which listens before it has read its drives")
        server = _local("minio", f"MinIO {go_version(program)}", port, pid, ACCESS_KEY, secret_key, setup=setup)
        server = replace(server, certificate=Path(trusted) if trusted else None)
        yield server.as_user(*setups.minio_user(port, (ACCESS_KEY, secret_key), trusted)) if setup.policy else server


@contextmanager
def floor(directory: Path, *, tls: bool) -> Iterator[Server]:
    """Run the bare Python server of floor.py. Of a setup's features, it has only TLS."""
    port, files = free_port(), setups.certificate(directory) if tls else ()
    command = [sys.executable, "-I", str(Path(__file__).with_name("floor.py")), str(port), "data", *map(str, files)]
    with _process(command, directory, {}, port) as pid:
        yield _local(FLOOR, "bare Python without S3", port, pid, ACCESS_KEY, "never-checked", setup=Setup(tls=tls))


@contextmanager
def versitygw(directory: Path, program: str) -> Iterator[Server]:
    """Run versitygw with its POSIX backend, which has no option to sync what it writes."""
    port, secret_key = free_port(), secrets.token_hex(16)
    data = directory / "data"
    data.mkdir()
    environ = {"ROOT_ACCESS_KEY": ACCESS_KEY, "ROOT_SECRET_KEY": secret_key}
    command = [program, "--port", f"127.0.0.1:{port}", "--region", REGION, "posix", str(data)]
    with _process(command, directory, environ, port) as pid:
        description = f"versitygw {go_version(program)}, never syncs"
        yield _local("versitygw", description, port, pid, ACCESS_KEY, secret_key)


@contextmanager
def rclone(directory: Path, program: str, served: Path, *, is_writable: bool = False) -> Iterator[Server]:
    """Run `rclone serve s3`, with TLS if it only reads. Each folder in `served` is a bucket. ETags would hash the files."""
    port, secret_key = free_port(), secrets.token_hex(16)
    public, private = setups.certificate(directory)
    command = [
        program, "serve", "s3", str(served), f"--addr=127.0.0.1:{port}", f"--auth-key={ACCESS_KEY},{secret_key}",
        "--etag-hash=", "--dir-cache-time=1h", *(() if is_writable else (f"--cert={public}", f"--key={private}", "--read-only")),
    ]  # fmt: skip
    with _process(command, directory, {}, port) as pid:
        setup = Setup(tls=not is_writable)
        yield _local("rclone", _said(program, "--version"), port, pid, ACCESS_KEY, secret_key, setup=setup)


@contextmanager
def seaweedfs(directory: Path, program: str, iceberg_port: int = 0) -> Iterator[Server]:
    """Run SeaweedFS's master, volume server, filer and S3 gateway in one process, on loopback and without telemetry.

    It serves its Iceberg catalogue only if `iceberg_port` is given.
    """
    secret_key = secrets.token_hex(16)
    user = {"name": "bench", "credentials": [{"accessKey": ACCESS_KEY, "secretKey": secret_key}], "actions": ["Admin"]}
    (directory / "s3.json").write_text(json.dumps({"identities": [user]}))
    (directory / "data").mkdir()
    services = ("master", "volume", "filer", "s3")
    ports = {f"{service}.{kind}": free_port() for service in services for kind in ("port", "port.grpc")}
    command = [
        program, "server", "-dir=data", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
        "-volume.preStopSeconds=0", "-volume.max=500",  # every bucket takes several volumes
        "-s3", "-s3.config=s3.json", "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock",
        f"-s3.port.iceberg={iceberg_port}", *(f"-{name}={port}" for name, port in ports.items()),
    ]  # fmt: skip
    try:
        with _process(command, directory, {}, ports["s3.port"]) as pid:
            description = f"SeaweedFS {_said(program, 'version').split()[2]}, does not sync"
            yield _local("seaweedfs", description, ports["s3.port"], pid, ACCESS_KEY, secret_key)
    finally:
        for service in services:  # it leaves these sockets behind
            Path(f"/tmp/seaweedfs-{service}-grpc-{ports[f'{service}.port.grpc']}.sock").unlink(missing_ok=True)


@contextmanager
def garage(directory: Path, program: str) -> Iterator[Server]:
    """Run Garage as one node with one copy of the data, LMDB for the metadata, and everything synced."""
    with garage_nodes([directory], program) as (server,):
        yield server


@contextmanager
def garage_nodes(directories: Sequence[Path], program: str) -> Iterator[list[Server]]:
    """Run a Garage cluster with a node in each directory. Every node has a copy of the data, and syncs everything."""
    secret, ports = secrets.token_hex(32), [free_port() for _ in directories]

    def garage_says(*arguments: str, directory: Path = directories[0]) -> str:
        return _said(program, "-c", str(directory / "garage.toml"), *arguments)

    with contextlib.ExitStack() as stack:
        pids = []
        for directory, port in zip(directories, ports, strict=True):
            config = directory / "garage.toml"
            config.write_text(_garage_config(directory, port, secret, copies=len(directories)))
            command = [program, "-c", str(config), "server"]
            pids.append(stack.enter_context(_process(command, directory, {"RUST_LOG": "garage=warn"}, port)))
        nodes = [garage_says("node", "id", "-q", directory=directory).strip() for directory in directories]
        for (directory, _), (_, node) in itertools.combinations(zip(directories, nodes, strict=True), 2):
            garage_says("node", "connect", node, directory=directory)
        for number, node in enumerate(nodes):
            garage_says("layout", "assign", "-z", f"dc{number + 1}", "-c", "50G", node.partition("@")[0])
        garage_says("layout", "apply", "--version", "1")
        wait_until(
            lambda: all("layout version: 1" in garage_says("layout", "show", directory=each) for each in directories),
            "every Garage node to have the layout",
        )
        made = garage_says("key", "create", "bench")
        keys = _field(made, "Key ID"), _field(made, "Secret key")
        garage_says("key", "allow", "--create-bucket", "bench")
        description = f"{_said(program, '--version')}, lmdb, metadata_fsync, data_fsync"
        yield [_local("garage", description, port, pid, *keys) for port, pid in zip(ports, pids, strict=True)]


def _garage_config(directory: Path, port: int, secret: str, copies: int) -> str:
    rpc = free_port()
    return f"""metadata_dir = "{directory}/meta"
data_dir = "{directory}/data"
db_engine = "lmdb"
metadata_fsync = true
data_fsync = true
replication_factor = {copies}
rpc_bind_addr = "127.0.0.1:{rpc}"
rpc_public_addr = "127.0.0.1:{rpc}"
rpc_secret = "{secret}"

[s3_api]
s3_region = "{REGION}"
api_bind_addr = "127.0.0.1:{port}"
"""


PEERS: Mapping[str, Callable[[Path, str], contextlib.AbstractContextManager[Server]]] = {
    "minio": minio,
    "garage": garage,
    "seaweedfs": seaweedfs,
    "versitygw": versitygw,
}


def foreign(text: str, region: str = REGION) -> Server:
    """Return the server described by "name=http://host:port,ACCESS,SECRET[,PID]". Raises: ValueError.

    PID is the server's main process, if it runs on this machine. Without a PID, CPU time and memory are not measured.
    """
    name, _, rest = text.partition("=")
    url, *others = rest.split(",")
    parts = urlsplit(url)
    if not name or name == OURS or parts.scheme != "http" or not parts.hostname or len(others) not in (2, 3):
        raise ValueError(f"a peer is name=http://host:port,ACCESS,SECRET[,PID], and no {OURS}: not {text!r}")
    pid = int(others[2]) if len(others) == 3 else None
    signer = Signer(f"http://{parts.netloc}", others[0], others[1], region)
    return Server(name, f"{name} at {url}", Target(parts.hostname, parts.port or 80, pid), signer, is_foreign=True)


def _local(
    name: str, description: str, port: int, pid: int, access_key: str, secret_key: str, *, setup: Setup = PLAIN
) -> Server:
    signer = Signer(f"{setup.scheme}://127.0.0.1:{port}", access_key, secret_key, REGION)
    return Server(name, description, Target("127.0.0.1", port, pid, setup.tls), signer, setup=setup)


@contextmanager
def _process(command: Sequence[str], directory: Path, environ: Mapping[str, str], port: int) -> Iterator[int]:
    """Run a server, and yield its process id once it listens."""
    with process(command, directory, environ) as started:
        _wait_until_it_listens(started, port, directory / "log")
        yield started.pid


@contextmanager
def process(command: Sequence[str], directory: Path, environ: Mapping[str, str]) -> Iterator[subprocess.Popen[bytes]]:
    """Run a server in its own process group, which Ctrl-C does not reach. Its output goes to `directory`/log."""
    kept = {name: os.environ[name] for name in ("PATH", "LANG", "TMPDIR") if name in os.environ}
    started: subprocess.Popen[bytes] | None = None
    try:
        with open(directory / "log", "ab") as log, held():
            started = subprocess.Popen(
                command, cwd=directory, env=kept | {"HOME": str(directory)} | dict(environ), stdin=subprocess.DEVNULL,
                stdout=log, stderr=log, start_new_session=True,
            )  # fmt: skip
        yield started
    finally:
        if started is not None:
            _stop(started)


def _stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    with contextlib.suppress(subprocess.TimeoutExpired):
        process.wait(STOP_TIMEOUT_S)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def _wait_until_it_listens(process: subprocess.Popen[bytes], port: int, log_path: Path) -> None:
    until_s = time.monotonic() + START_TIMEOUT_S
    while time.monotonic() < until_s and process.poll() is None:
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                return
        time.sleep(0.02)
    raise PeerFailed(f"{process.args!r} did not start:\n{log_path.read_text(errors='replace')[-4000:]}")


def go_version(program: str) -> str:
    """Return the module version that Go has embedded in a program.

    A program built with `go install` may have no other version information.
    """
    with open(program, "rb") as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as content:
        found = re.search(rb"\nmod\t\S+\t(\S+)", content)
        return found[1].decode() if found and found[1] != b"(devel)" else _said(program, "--version")


def _said(*command: str) -> str:
    """Run a command and return its output, or only the first line for --version. Raises: PeerFailed."""
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=START_TIMEOUT_S)
    if done.returncode:
        raise PeerFailed(f"{' '.join(command)}: {done.stdout}{done.stderr}")
    return done.stdout.strip().partition("\n")[0] if command[-1] == "--version" else done.stdout


def _field(text: str, name: str) -> str:
    found = re.search(rf"{name}:\s*(\S+)", text)
    if found is None:
        raise PeerFailed(f"no {name!r} in: {text}")
    return found[1]
