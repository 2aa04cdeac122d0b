"""Measure the CPU time of writing and reading a fragment on another node's disk, with and without TLS.

    python -m loadtests.clusters.peer_transfer
    python -m loadtests.clusters.peer_transfer --size 16384 --rounds 20

The caller and the node run in this process and talk over the loopback interface. The rows for a local disk show how
much of the node's time is spent on the disk itself. The cases take turns, and the table shows the median of the rounds.
"""

from __future__ import annotations

import argparse
import os
import secrets
import socket
import statistics
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial

from bleepstore.config.model import Config
from bleepstore.config.sections.cluster import Cluster
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure.code import COPY
from bleepstore.storage.erasure.disk import READ_BLOCKS_MAX, Disk
from bleepstore.storage.erasure.disks.remote import RemoteDisk
from bleepstore.storage.erasure.disks.routes import add_routes
from bleepstore.storage.erasure.pool import Pool
from bleepstore.storage.peers.client import Peer
from bleepstore.storage.peers.handshake import Identity
from bleepstore.storage.peers.server import PeerServer

CALLS_PER_ROUND = 20
REF = BlobRef("0" * 32)


def main() -> None:
    parser = argparse.ArgumentParser("python -m loadtests.clusters.peer_transfer", description=__doc__)
    parser.add_argument("--size", type=int, default=1 << 20, help="bytes in the fragment")
    parser.add_argument("--rounds", type=int, default=9)
    options = parser.parse_args()
    content = memoryview(bytearray(os.urandom(options.size)))  # like the buffer that receives an upload
    with tempfile.TemporaryDirectory() as root, ExitStack() as stack:
        cases: dict[str, Callable[[], None]] = {}
        for name, disk in _disks(root, stack).items():
            cases[f"write, {name}"] = partial(_write, disk, content)
            cases[f"read, {name}"] = partial(_read, disk, options.size)
        rounds = [{name: _cpu_us(case) for name, case in cases.items()} for _ in range(options.rounds)]
    print("| Case | Caller, µs | Node, µs |\n|---|---:|---:|")
    for name in cases:
        caller_us, node_us = (statistics.median(each[name][side] for each in rounds) for side in (0, 1))
        print(f"| {name} | {caller_us:,.0f} | {node_us:,.0f} |")


def _disks(root: str, stack: ExitStack) -> dict[str, Disk]:
    """Return three ways to reach the same disk."""
    paths = [tempfile.mkdtemp(dir=root) for _ in range(2)]
    pool = Pool(paths)
    pool.open()
    stack.callback(pool.close)
    member = pool.create().disks[0]
    disks, secret = {"local": pool.disk(member)}, secrets.token_hex(32)
    for name, tls in (("without TLS", False), ("with TLS", True)):
        with socket.create_server(("127.0.0.1", 0)) as probe:
            address = f"127.0.0.1:{probe.getsockname()[1]}"
        config = Config(cluster=Cluster(bind_addr=address, data_dir=root, secret=secret, tls=tls))
        server, peer = PeerServer(config, Identity), Peer(config, address, Identity)
        add_routes(server, pool)
        server.start()
        stack.callback(server.stop)
        stack.callback(peer.close)
        disks[name] = RemoteDisk(peer, member.id)
    return disks


def _write(disk: Disk, content: memoryview) -> None:
    writer = disk.create(REF, COPY, 0, len(content))
    try:
        writer.write(content)
        writer.finish(len(content))
        writer.commit()
    finally:
        writer.discard()


def _read(disk: Disk, size_bytes: int) -> None:
    for first_block in range(0, COPY.blocks(size_bytes), READ_BLOCKS_MAX):
        disk.read(REF, COPY, first_block, READ_BLOCKS_MAX)


def _cpu_us(case: Callable[[], None]) -> tuple[float, float]:
    """Return the CPU time of one call in this thread, and in all others."""
    process_s, thread_s = time.process_time(), time.thread_time()
    for _ in range(CALLS_PER_ROUND):
        case()
    thread_s, process_s = time.thread_time() - thread_s, time.process_time() - process_s
    return thread_s / CALLS_PER_ROUND * 1e6, max(0, process_s - thread_s) / CALLS_PER_ROUND * 1e6


if __name__ == "__main__":
    main()
