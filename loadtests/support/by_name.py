"""Start the server that a name stands for, in any setup: this BleepStore, another checkout, a peer or the floor."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from pathlib import Path

from loadtests.support import peers, redundant, sink
from loadtests.support.network import Network
from loadtests.support.peers import AUDITED, FLOOR, OURS, PeerFailed, Server
from loadtests.support.setups import Setup
from tests import ROOT

# By default the data of deleted objects stays for a minute, and its removal would disturb later measurements.
OUR_CLEANUP = {"BLEEPSTORE_STORAGE_GARBAGE_GRACE_S": "0"}


@contextmanager
def running(
    name: str,
    parent: Path,
    setup: Setup,
    links: Network | None,
    checkouts: Sequence[Path],
    flags: Sequence[str],
    environ: Mapping[str, str] = OUR_CLEANUP,
) -> Iterator[Server]:
    """Run a server in a new directory below `parent`. `flags` are for BleepStore, and `environ` also for MinIO.

    Raises: PeerFailed.
    """
    directory = parent / name
    directory.mkdir(parents=True)
    with _server(name, directory, setup, links, checkouts, flags, environ) as server:
        yield replace(server, name=name, directory=directory)


def _server(
    name: str,
    directory: Path,
    setup: Setup,
    links: Network | None,
    checkouts: Sequence[Path],
    flags: Sequence[str],
    environ: Mapping[str, str],
) -> AbstractContextManager[Server]:
    if name in AUDITED:
        return _audited(name, directory, setup, flags, environ)
    if setup.is_redundant:
        hosts = links.add_nodes(redundant.COUNT) if links else ()
        command = redundant.named(name, checkouts, flags)
        return redundant.running(replace(command, environ={**command.environ, **environ}), directory, setup, hosts)
    named = {OURS: ROOT} | {each.name: each for each in checkouts}
    if name in named:
        return peers.bleepstore(directory, flags, environ=environ, setup=setup, checkout=named[name])
    if name == FLOOR:
        return peers.floor(directory, tls=setup.tls)
    program = peers.find(name)
    if program is None:
        raise PeerFailed(f"{name} is not on the PATH, and {name.upper()}_BIN is not set")
    if name == "minio":
        return peers.minio(directory, program, environ=environ, setup=setup)
    return peers.PEERS[name](directory, program)


@contextmanager
def _audited(
    name: str, directory: Path, setup: Setup, flags: Sequence[str], environ: Mapping[str, str]
) -> Iterator[Server]:
    if setup.is_redundant:
        raise PeerFailed(f"{name} runs only on one disk")
    audit: tuple[str, ...]
    with sink.running() as receiver:
        if name == AUDITED[0]:
            audit = (
                "--observability.audit_file",
                str(directory / "audit.log"),
                "--observability.audit_keep_files",
                "1",
            )
        else:
            audit = (
                "--observability.audit_targets",
                json.dumps([{"name": "a", "type": "webhook", "url": receiver.url}]),
            )
        with peers.bleepstore(directory, (*flags, *audit), environ=environ, setup=setup) as server:
            yield replace(server, description=f"BleepStore with {audit[0][2:]}")
