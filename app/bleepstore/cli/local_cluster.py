"""Runs a cluster of three nodes on this machine, for trying it out. `make cluster` calls this module:

python -m bleepstore.cli.local_cluster [--directory DIR] [--port PORT] [--cluster-port PORT] [OPTION OF serve …]
"""

from __future__ import annotations

import argparse
import json
import os
import queue
import secrets
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from bleepstore.cluster import state
from bleepstore.runtime.lifetime import bound_to_caller
from bleepstore.util import file_modes, syscalls

NODES: Final = ("node1", "node2", "node3")
PORT_STEP: Final = 10


def main(arguments: Sequence[str]) -> int:
    """Run the nodes until Ctrl-C, or until one cannot start. Return the exit status."""
    parser = argparse.ArgumentParser(description="Run three nodes on this machine.", allow_abbrev=False)
    parser.add_argument("--directory", type=Path, default=Path("data/cluster"), help="where the nodes keep their data")
    parser.add_argument("--port", type=int, default=9000, help="the first node's S3 port; the others add 10 and 20")
    parser.add_argument("--cluster-port", type=int, default=9300, help="likewise, for the traffic between the nodes")
    parser.add_argument("--rqlited", default="rqlited", help="the rqlited program")
    options, passed_on = parser.parse_known_args(arguments)
    if not syscalls.IS_LINUX:
        print("A cluster needs Linux.", file=sys.stderr)
        return 1
    if (rqlited := shutil.which(options.rqlited)) is None:
        print(f"{options.rqlited} was not found. `sh tests/install-components.sh rqlite` builds it.", file=sys.stderr)
        return 1
    files = _write_settings(options.directory, options.port, options.cluster_port, os.path.abspath(rqlited))
    for number, name in enumerate(NODES):
        print(f"{name}: S3 at http://127.0.0.1:{options.port + PORT_STEP * number}, settings in {files[name]}")
    print(f"To see the cluster's state: bleepstore cluster status --config {files[NODES[0]]}", flush=True)

    ended: queue.SimpleQueue[tuple[str, int]] = queue.SimpleQueue()
    processes = [_start(name, ["--config", str(files[name]), *passed_on], ended) for name in NODES]

    def stop(*_: object) -> None:
        for process in processes:
            process.terminate()

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, stop)
    worst = 0
    for _ in NODES:
        name, status = ended.get()
        if status > 0:
            worst = status
            stop()
        elif status < 0 and not worst:  # the others carry on, which is what the user wants to see
            print(f"{name} was killed. To start it again: bleepstore serve --config {files[name]}", flush=True)
    return worst


def _write_settings(directory: Path, port: int, cluster_port: int, rqlited: str) -> dict[str, Path]:
    """Write each node's configuration file, and the secret unless it exists. Return the files by node."""
    file_modes.make_directories(directory)
    if not (directory / "secret").exists():
        state.write(str(directory / "secret"), secrets.token_hex(32).encode())
    peers = [f"127.0.0.1:{cluster_port + PORT_STEP * number}" for number in range(len(NODES))]
    files = {name: directory / f"{name}.yaml" for name in NODES}
    for number, name in enumerate(NODES):
        files[name].write_text(
            "# `make cluster` rewrites this file at every start.\n"
            f"server:\n  host: 127.0.0.1\n  port: {port + PORT_STEP * number}\n  workers: 1\n  admin_bind: auto\n"
            "  console_bind: auto\n"
            f"cluster:\n  node_id: {name}\n  bind_addr: {peers[number]}\n  peers: {json.dumps(peers)}\n"
            f"  data_dir: ./{name}\n  secret_file: ./secret\n  rqlited: {json.dumps(rqlited)}\n"
            "# These paths stay unused. With their defaults, the node would find the embedded store of `make run`.\n"
            f"metadata:\n  sqlite:\n    path: ./{name}/embedded/metadata.db\n"
            f"storage:\n  local:\n    root_dir: ./{name}/embedded/objects\n",
            encoding="utf-8",
        )
    return files


def _start(name: str, arguments: Sequence[str], ended: queue.SimpleQueue[tuple[str, int]]) -> subprocess.Popen[bytes]:
    """Start a node. A thread prints its log, and then puts its name and exit status in `ended`."""
    command = bound_to_caller([sys.executable, "-m", "bleepstore", "serve", *arguments])
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, process_group=0)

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
