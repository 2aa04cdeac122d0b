"""Runs a cluster of three nodes on this machine, for trying it out. `make cluster` calls this module:

python -m bleepstore.cli.local_cluster [--tiered] [--zones] [--directory DIR] [--port PORT] [OPTION OF serve …]
"""

from __future__ import annotations

import argparse
import json
import os
import queue
import secrets
import signal
import subprocess
import sys
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from bleepstore.cluster.node import state
from bleepstore.cluster.voters import build
from bleepstore.runtime.lifetime import bound_to_caller
from bleepstore.util import file_modes, syscalls

NODES: Final = ("node1", "node2", "node3")
COLD: Final = "cold"  # the server that stands in for a storage service, its bucket and its access key
HOT_MAX: Final = "256MiB"
PORT_STEP: Final = 10


def main(arguments: Sequence[str]) -> int:
    """Run the nodes until Ctrl-C, or until one cannot start. Return the exit status."""
    parser = argparse.ArgumentParser(description="Run three nodes on this machine.", allow_abbrev=False)
    parser.add_argument("--directory", type=Path, default=Path("data/cluster"), help="where the nodes keep their data")
    parser.add_argument("--port", type=int, default=9000, help="the first node's S3 port; the others add 10 and 20")
    parser.add_argument("--cluster-port", type=int, default=9300, help="likewise, for the traffic between the nodes")
    parser.add_argument("--rqlited", default=build.NAME, help="the rqlited program")
    parser.add_argument("--tiered", action="store_true", help="use a fourth server as the cold tier; its port adds 30")
    parser.add_argument("--zones", action="store_true", help="put each node into a zone of its own")
    options, passed_on = parser.parse_known_args(arguments)
    if not syscalls.IS_LINUX:
        print("A cluster needs Linux.", file=sys.stderr)
        return 1
    if (rqlited := build.locate(options.rqlited)) is None:
        print(f"{options.rqlited} was not found. {build.advice(build.NAME)}", file=sys.stderr)
        return 1
    files = _write_settings(options, os.path.abspath(rqlited))
    for number, name in enumerate(files):
        print(f"{name}: S3 at http://127.0.0.1:{options.port + PORT_STEP * number}, settings in {files[name]}")
    print(f"To see the cluster's state: bleepstore cluster status --config {files[NODES[0]]}", flush=True)

    ended: queue.SimpleQueue[tuple[str, int]] = queue.SimpleQueue()
    processes = {name: _start(name, file, passed_on, ended) for name, file in files.items()}

    def stop(*_: object) -> None:
        for name in NODES:
            processes[name].terminate()

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, stop)
    worst, running = 0, set(processes)
    while running - {COLD}:
        name, status = ended.get()
        running.remove(name)
        if status > 0:
            worst = status
            stop()
        elif status < 0 and not worst:  # the others carry on, which is what the user wants to see
            print(f"{name} was killed. To start it again: bleepstore serve --config {files[name]}", flush=True)
    if running:  # the cold tier stops last, so that the nodes can ship what is left
        processes[COLD].terminate()
        ended.get()
    return worst


def _write_settings(options: argparse.Namespace, rqlited: str) -> dict[str, Path]:
    """Write each server's configuration file, and the secret unless it exists. Return the files by server."""
    directory, port, cluster_port = options.directory, options.port, options.cluster_port
    file_modes.make_directories(directory)
    _secret_in(directory / "secret")
    peers = [f"127.0.0.1:{cluster_port + PORT_STEP * number}" for number in range(len(NODES))]
    files = {name: directory / f"{name}.yaml" for name in ((*NODES, COLD) if options.tiered else NODES)}
    tiered = _write_cold_settings(files[COLD], port + PORT_STEP * len(NODES)) if options.tiered else ""
    for number, name in enumerate(NODES):
        zone = f"  zone: zone{number + 1}\n" if options.zones else ""
        _write(
            files[name],
            f"server:\n  host: 127.0.0.1\n  port: {port + PORT_STEP * number}\n  workers: 1\n  admin_bind: auto\n"
            "  console_bind: auto\n"
            f"cluster:\n  node_id: {name}\n  bind_addr: {peers[number]}\n  peers: {json.dumps(peers)}\n"
            f"  data_dir: ./{name}\n  secret_file: ./secret\n  rqlited: {json.dumps(rqlited)}\n{zone}"
            "# These paths stay unused. With their defaults, the node would find the embedded store of `make run`.\n"
            f"metadata:\n  sqlite:\n    path: ./{name}/embedded/metadata.db\n"
            f"storage:\n  local:\n    root_dir: ./{name}/embedded/objects\n{tiered}",
        )
    return files


def _write_cold_settings(file: Path, port: int) -> str:
    """Write the cold server's configuration file. Return the lines of a node's `storage` that refer to it."""
    key = json.dumps(_secret_in(file.with_suffix(".secret")))
    _write(
        file,
        f"server:\n  host: 127.0.0.1\n  port: {port}\n  workers: 1\n  log_level: warning\n  default_buckets: [{COLD}]\n"
        f"auth:\n  access_key: {COLD}\n  secret_key: {key}\n"
        f"metadata:\n  sqlite:\n    path: ./{COLD}/metadata.db\n"
        f"storage:\n  local:\n    root_dir: ./{COLD}/objects\n",
    )
    return (
        f"  backend: tiered\n  tiered:\n    hot:\n      max_bytes: {HOT_MAX}\n"
        f"  aws:\n    endpoint_url: http://127.0.0.1:{port}\n    use_path_style: true\n    region: us-east-1\n"
        f"    bucket: {COLD}\n    access_key_id: {COLD}\n    secret_access_key: {key}\n"
    )


def _secret_in(file: Path) -> str:
    """Return the secret in a file, which is created if it does not exist."""
    if not file.exists():
        state.write(str(file), secrets.token_hex(32).encode())
    return file.read_text(encoding="utf-8")


def _write(file: Path, settings: str) -> None:
    state.write(str(file), f"# `make cluster` rewrites this file at every start.\n{settings}".encode())


def _start(
    name: str, file: Path, flags: Sequence[str], ended: queue.SimpleQueue[tuple[str, int]]
) -> subprocess.Popen[bytes]:
    """Start a server. A thread prints its log, and then puts its name and exit status in `ended`."""
    environ = {**os.environ, "XDG_STATE_HOME": str(file.parent.absolute())}  # deleting the data must leave no trace
    if name == COLD:  # the user's settings are meant for the nodes
        flags = ()
        environ = {key: value for key, value in os.environ.items() if not key.startswith(("BLEEPSTORE_", "MINIO_"))}
    command = bound_to_caller([sys.executable, "-m", "bleepstore", "serve", "--config", str(file), *flags])
    process = subprocess.Popen(command, env=environ, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, process_group=0)

    def relay() -> None:
        try:
            for line in process.stdout or ():
                os.write(2, f"{name} | ".encode() + line)
        finally:
            ended.put((name, process.wait()))

    threading.Thread(target=relay, daemon=True).start()
    return process


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
