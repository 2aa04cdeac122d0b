"""Completes and checks the configuration of a cluster's node, and of the `erasure` backend."""

from __future__ import annotations

import os
import re
import socket
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from typing import Final

from bleepstore.config.kinds import ConfigError, Given, fill, host_and_port, source_of
from bleepstore.config.model import Config
from bleepstore.config.paths.relative import METADATA_PATHS, SearchDirs, joined
from bleepstore.config.sections.cluster import CONVERTING, RAFT_DIRECTORY, STATE_FILE, Cluster, node_id
from bleepstore.config.sections.server import PORT_MAX
from bleepstore.config.sources.readers import FILE

DISKS: Final = "storage.erasure.disks"
HEAL_MIN_BYTES_PER_S: Final = 64 << 10  # a lower rate probably lacks its unit, and would all but stop healing
DISKS_MAX: Final = 64  # on one machine
VOTERS: Final = 3  # rqlite voters on the disks of one machine
VOTERS_MAX: Final = 5  # in a cluster; every further voter would slow down each commit
SECRET_CHARS_MIN: Final = 32
# Every rqlite voter stores all inline objects, and a large commit delays the commits that follow it.
INLINE_MAX_BYTES: Final = 4_096

UNUSED: Final = (
    "this server is a store of its own, because sqlite and local are chosen. To make it a node, remove metadata.engine "
    "and storage.backend, and set cluster.secret_file"
)

_RANGE: Final = re.compile(r"\{(\d{1,9})\.\.\.(\d{1,9})\}", re.ASCII)
WILDCARDS: Final = ("", "0.0.0.0", "::")  # noqa: S104


def completed(config: Config, given: Mapping[str, Given], search_dirs: SearchDirs | None) -> Config:
    """Return `config` with the values that `cluster.peers` and `storage.erasure.disks` imply. Raises: ConfigError."""
    if _is_cluster_unused(config, given):
        return replace(config, cluster=Cluster(data_dir=config.cluster.data_dir), has_unused_cluster=True)
    disks = tuple(expand_disks(config.storage.erasure.disks, source_of(given, DISKS)))
    if disks and search_dirs is not None and given[DISKS].rank == FILE:
        disks = tuple(joined(search_dirs.home, disk) for disk in disks)
    implied: dict[str, object] = {"storage.backend": "erasure"}
    # Disks alone mean that the store is to survive the loss of any of them, so they also keep the metadata.
    if config.is_cluster or "storage.backend" not in given:
        implied["metadata.engine"] = "raft"
    config = fill(config, {path: value for path, value in implied.items() if path not in given})
    if config.is_cluster:
        disks = disks or (os.path.join(config.cluster.data_dir, "disk"),)
        config = _with_identity(config)
    config = fill(config, {DISKS: disks})
    if config.manages_rqlite and "storage.inline_max_bytes" not in given:
        config = fill(config, {"storage.inline_max_bytes": INLINE_MAX_BYTES})
    _check_disks(config, given)
    if config.is_cluster:
        _check_node(config, given)
    return config


def expand_disks(paths: Iterable[str], source: str) -> list[str]:
    """Expand each range such as {1...4} or {01...12} in `paths`. Raises: ConfigError, which quotes `source`."""
    disks: list[str] = []
    for path in paths:
        for disk in expand_ranges(path, source):
            disks.append(disk)
            if len(disks) > DISKS_MAX:
                raise ConfigError(f"{source}: a machine can have at most {DISKS_MAX} disks")
    return disks


def _is_cluster_unused(config: Config, given: Mapping[str, Given]) -> bool:
    """Return whether a configuration that lists every section is plainly meant for one machine.

    Any sign of a real cluster rules that out, because three intended nodes must never become three stores.
    """
    cluster, storage = config.cluster, config.storage
    return (
        given.keys() >= {"metadata.engine", "storage.backend"}
        and (config.metadata.engine, storage.backend) == ("sqlite", "local")
        and not (cluster.secret or cluster.secret_file or storage.erasure.disks)
        and not any(os.path.lexists(f"{cluster.data_dir}/{name}") for name in (STATE_FILE, RAFT_DIRECTORY, CONVERTING))
    )


def expand_ranges(path: str, source: str) -> Iterator[str]:
    found = _RANGE.search(path)
    if found is None:
        if re.search(r"\{\d+\.\.\d+\}", path):
            raise ConfigError(f"{source}: a range has three dots, as in /disk{{1...4}}; {path} has two")
        yield path
        return
    first, last = found.groups()
    if int(first) > int(last):
        raise ConfigError(f"{source}: the range {found.group()} is empty")
    for number in range(int(first), int(last) + 1):
        yield from expand_ranges(f"{path[: found.start()]}{number:0{len(first)}}{path[found.end() :]}", source)


def _with_identity(config: Config) -> Config:
    """Derive the node's id and advertised address from the host name, unless they are set."""
    cluster, name = config.cluster, socket.gethostname()
    if not cluster.bind_addr:
        raise ConfigError("cluster.bind_addr: must not be empty")
    if not cluster.node_id and node_id(name):
        raise ConfigError(f"cluster.node_id: is needed, because the host name {name} cannot be a node's id")
    host, port = host_and_port(cluster.bind_addr)
    address = f"{name}:{port}" if host in WILDCARDS else cluster.bind_addr
    values = {"cluster.node_id": cluster.node_id or name, "cluster.advertise_addr": cluster.advertise_addr or address}
    return fill(config, values)


def _check_disks(config: Config, given: Mapping[str, Given]) -> None:
    storage, source = config.storage, source_of(given, DISKS)
    if storage.backend != "erasure" and not (config.is_cluster and storage.backend == "tiered"):
        cause = source_of(given, "cluster.peers") if config.is_cluster else source
        raise ConfigError(f"{cause}: needs storage.backend: erasure, but the backend is {storage.backend}")
    disks = storage.erasure.disks
    if len(disks) < (1 if config.is_cluster else 2):
        raise ConfigError(f"{source}: the erasure backend needs at least two directories, each on its own disk")
    if 0 < storage.erasure.heal_bytes_per_s < HEAL_MIN_BYTES_PER_S:
        raise ConfigError(
            f"{source_of(given, 'storage.erasure.heal_bytes_per_s')}: expected at least "
            f"{HEAL_MIN_BYTES_PER_S >> 10}KiB, or 0 for no limit"
        )
    real = [os.path.realpath(disk) for disk in disks]
    for index, path in enumerate(real):
        for other in range(index):
            if os.path.commonpath((path, real[other])) in (path, real[other]):
                relation = "are the same directory" if path == real[other] else "are inside one another"
                raise ConfigError(f"{source}: {disks[other]} and {disks[index]} {relation}")
    if config.manages_rqlite and not config.is_cluster and len(disks) < VOTERS:
        raise ConfigError(
            f"{source}: keeping the metadata redundant takes at least {VOTERS} disks. Add a disk, or set "
            "metadata.engine to sqlite or to a database server"
        )


def _check_node(config: Config, given: Mapping[str, Given]) -> None:
    cluster, engine = config.cluster, config.metadata.engine
    if engine in METADATA_PATHS or engine == "memory":
        raise ConfigError(
            f"{source_of(given, 'metadata.engine')}: the nodes of a cluster cannot share the {engine} engine. Leave "
            "the setting out, or choose postgres. To convert an existing store, run `bleepstore cluster init`"
        )
    if len(cluster.secret) < SECRET_CHARS_MIN:
        raise ConfigError(
            f"{source_of(given, 'cluster.secret') if cluster.secret else 'cluster.secret_file'}: the nodes of a "
            f"cluster need the same secret, of at least {SECRET_CHARS_MIN} characters. "
            "Create one with `openssl rand -hex 32`"
        )
    for path, addresses in (("cluster.advertise_addr", [cluster.advertise_addr]), ("cluster.peers", cluster.peers)):
        for address in addresses:
            if host_and_port(address)[0] in WILDCARDS:
                raise ConfigError(f"{source_of(given, path)}: {address} is not an address that other nodes can reach")
    for path, address in (("cluster.bind_addr", cluster.bind_addr), ("cluster.advertise_addr", cluster.advertise_addr)):
        if host_and_port(address)[1] + 2 > PORT_MAX:
            raise ConfigError(f"{source_of(given, path)}: rqlite takes the next two ports, so choose a lower one")
