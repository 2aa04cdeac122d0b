"""The `bleepstore cluster` commands."""

from __future__ import annotations

import json
import logging
import os
import sys
import time
from argparse import ArgumentParser, Namespace
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from functools import partial
from typing import Any, Final

from bleepstore import managed_rqlite, registry
from bleepstore.bootstrap.command_store import opened
from bleepstore.bootstrap.failures import print_error, reason_in
from bleepstore.bootstrap.store_factory import build_store
from bleepstore.cli import tables
from bleepstore.cli.disk import FOLLOW as FOLLOW_DISKS, opened_pool, summary
from bleepstore.cli.invocation import OK, PROBLEMS, Commands, Invocation
from bleepstore.cli.progress import LINE_EVERY_S
from bleepstore.cli.spellings import add_dry_run, whole_seconds
from bleepstore.cluster.machine.disk_voters import Machine
from bleepstore.cluster.membership import rebalance, zones
from bleepstore.cluster.membership.arrival import patiently, wait_until_serving
from bleepstore.cluster.membership.changes import Membership
from bleepstore.cluster.membership.conversion import Conversion, embedded_config
from bleepstore.cluster.membership.moving import move_cluster
from bleepstore.cluster.node.state import Refusal
from bleepstore.cluster.recovery import lost_writes
from bleepstore.cluster.recovery.lost_quorum import make_only_voter
from bleepstore.cluster.status.report import ClusterStatus, cluster_status, take_snapshots
from bleepstore.config import Config
from bleepstore.config.checks.cluster import UNUSED
from bleepstore.config.kinds import ConfigError
from bleepstore.config.values.addresses import bind
from bleepstore.core.mode import Effect
from bleepstore.domain.errors import S3Error
from bleepstore.healing.layout_changes import synchronise
from bleepstore.metadata.base import MetadataStore, MetadataUnavailable
from bleepstore.runtime.data_lock import DataLock, DataLocked
from bleepstore.server.recovery import run_recovery
from bleepstore.server.supervised import LOCK_NAME as SUPERVISOR_LOCK
from bleepstore.storage.base import MAIN
from bleepstore.storage.erasure.pool import Pool
from bleepstore.storage.peers.errors import RemoteError
from bleepstore.util.sizes import binary_size

POLL_S: Final = 1.0
FOLLOW: Final = "Its blobs are copied in the background. `bleepstore cluster status` shows the progress."
CHECK_COLD_TIER: Final = (
    "   Then run `bleepstore tier status`. If it says that the cluster is fenced, the cold tier has later writes. To "
    "keep them, stop here, and run `bleepstore tier rebuild` on a new cluster. Adopting the tier drops them."
)
CHECK_RECOVERY: Final = (
    "Run `bleepstore fsck`, which names the objects that have lost their blobs, and the blobs that have lost their "
    "objects. No blob is deleted until you have run `bleepstore fsck --adopt`, which turns such blobs into objects. "
    "Run it when all surviving disks are back, even if nothing was lost."
)

Action = Callable[[Config, Namespace], int]


def add_command(commands: Commands, text: str) -> None:
    group = commands.group("cluster", text)

    def add(name: str, command: Action, text: str, arguments: str = "") -> ArgumentParser:
        return group.add(name, partial(_run, command), text, arguments)

    parser = add(
        "status",
        _status,
        "Show the nodes and the progress of healing. The exit code is 0 if any one node can be stopped now.",
    )
    parser.add_argument("--json", action="store_true", help="print the status as JSON")
    parser.add_argument(
        "--wait",
        type=whole_seconds,
        default=0,
        metavar="DURATION",
        help="first wait until a node can be stopped, for up to this long, in seconds or as in 30m",
    )
    parser = add(
        "init", _init, "Turn a stopped store with SQLite and the local backend into the first node of a cluster."
    )
    parser.add_argument(
        "--if-needed",
        action="store_true",
        help="for every start of every node: do nothing on a member, or on an empty node that has other peers",
    )
    parser = add("join", _join, "Add a new node, which must be running with an empty data directory.", "HOST:PORT")
    parser.add_argument("node_address", metavar="HOST:PORT", help="the new node's cluster.advertise_addr")
    parser = add("leave", _leave, "Move a node's blobs to the other nodes, and then remove it.", "NODE")
    parser.add_argument("node", metavar="NODE", help="the node's id")
    parser.add_argument(
        "--reduce-redundancy",
        action="store_true",
        dest="reduces_redundancy",
        help="accept that the remaining nodes survive fewer failures",
    )
    parser = add("replace", _replace, "Rebuild a node that has lost its data, or was restored from a snapshot.", "NODE")
    parser.add_argument("node", metavar="NODE", help="the id of the node, which must be running again under this id")
    parser.add_argument(
        "--address", default="", dest="node_address", metavar="HOST:PORT", help="the node's address, if it has changed"
    )
    parser = add(
        "rebalance", _rebalance, "Spread the blobs and voters again, after zones or sizes of disks have changed."
    )
    add_dry_run(parser, "only show what would change, and how much would move")
    add("move", _move, "Resume a cluster after half of its nodes or more have restarted with new addresses.")
    parser = add("snapshot", _snapshot, "Make every node compact its Raft log. This is not a backup.")
    parser.add_argument("--json", action="store_true", help="print the result as JSON")
    parser = add("recover", _recover, "Make the surviving node or disk the only voter, after most voters are lost.")
    parser.add_argument(
        "--accept-data-loss",
        action="store_true",
        dest="accepts_loss",
        help="confirm that the other voters are lost for good, and with them the writes that only they had",
    )


def _run(command: Action, invocation: Invocation) -> int:
    config, action = invocation.config, invocation.options.action
    if config.has_unused_cluster:
        raise ConfigError(f"cluster: {UNUSED}")
    suits_one_machine = action == "rebalance" or (action == "recover" and config.manages_rqlite)
    if not config.is_cluster and not suits_one_machine:
        disks = ", or name a single machine's disks in BLEEPSTORE_STORAGE_ERASURE_DISKS" if action == "recover" else ""
        raise ConfigError(
            f"cluster.peers: is not set. Run this command with the configuration of a cluster's node{disks}"
        )
    logging.getLogger("bleepstore").addHandler(logging.NullHandler())  # commands print their own messages
    try:
        return command(config, invocation.options)
    except MetadataUnavailable as error:
        return print_error(Refusal(reason_in(config, error)))
    except (Refusal, RemoteError, S3Error, DataLocked, OSError) as error:
        return print_error(error)


def _status(config: Config, options: Namespace) -> int:
    until_s, report = time.monotonic() + options.wait, _Reporter()
    while True:
        is_last = time.monotonic() >= until_s
        try:
            with _metadata(config) as metadata, closing(Pool.from_config(config)) as pool:
                status = cluster_status(config, pool, metadata)
        except Refusal as refusal:  # the cluster may still be forming
            if is_last:
                raise
            report(f"waiting: {refusal}")
        else:
            if is_last or not status.obstacles:
                print(json.dumps(status.to_json(), indent=2) if options.json else rendered(status))
                return PROBLEMS if status.obstacles else OK
            report(f"waiting: {status.obstacles[0]}")
        time.sleep(POLL_S)


def _init(config: Config, options: Namespace) -> int:
    conversion, embedded = Conversion(config, _Reporter(every_s=0)), embedded_config(config)
    if options.if_needed and conversion.can_be_skipped():
        print("There is nothing to convert.")
        return OK
    if conversion.is_needed():
        with DataLock(embedded.data_dir or ".").exclusive(wait_ms=0), _stopped_node(config):
            conversion.run(partial(_recover_embedded, embedded))
    print(
        f"The store is the node {config.cluster.node_id} of a cluster. Start it with `bleepstore serve`. Then start each "
        "other node, and add it with `bleepstore cluster join ADDRESS`."
    )
    return OK


def _recover_embedded(config: Config) -> None:
    """Run the start-up recovery. Unlike a server, a conversion cannot wait for missing blobs. Raises: S3Error."""
    run_recovery(config)
    store = build_store(config)
    with closing(store.metadata) as metadata:
        metadata.open()
        store.ownership.recognise(MAIN)


def _join(config: Config, options: Namespace) -> int:
    with _membership(config) as membership:
        node = membership.join(_address(options.node_address))
        zone = zones.describe(membership.known_layout, node.id)
    print(*filter(None, (f"{node.id} is a member of the cluster.", zone, FOLLOW)))
    return OK


def _replace(config: Config, options: Namespace) -> int:
    with _membership(config) as membership:
        node = membership.replace(options.node, options.node_address and _address(options.node_address))
        zone = membership.known_layout.zones.get(node.id)
    kept = f" It keeps the zone {zone}." if zone else ""
    print(f"{node.id} has been replaced, and is serving at {node.address}.{kept} {FOLLOW}")
    return OK


def _leave(config: Config, options: Namespace) -> int:
    with _membership(config) as membership:
        membership.leave(options.node, reduces_redundancy=options.reduces_redundancy)
    print(f"{options.node} has left the cluster. Stop it, and remove it from cluster.peers and the load balancer.")
    return OK


def _rebalance(config: Config, options: Namespace) -> int:
    with opened_pool(config) as pool, opened(config, Effect.NONE) as store:
        synchronise(store.metadata, pool)  # an interrupted command may have left its layout only in the metadata
        status = cluster_status(config, pool, store.metadata)
        plan = rebalance.propose(status.nodes, status.pool)
        if plan.after == plan.before:
            print("The layout matches the zones and the sizes of the disks. There is nothing to change.")
            return OK
        for sentence in plan.changes(has_raft=status.nodes.has_raft):
            print(sentence)
        size = binary_size(rebalance.estimate_bytes(plan, pool, status.pool))
        share = plan.moved / sum(map(len, plan.after.sets))
        print(f"To move: {share:.1%} of the fragments, about {size}." if share else "No data has to move.")
        if options.dry_run:
            print("This was a dry run. Nothing has been changed.")
        else:
            rebalance.carry_out(plan, pool, store.metadata)
            print(FOLLOW_DISKS if share else "The layout has been changed.")
    return OK


def _move(config: Config, _: Namespace) -> int:
    report = _Reporter()
    for node in patiently(partial(move_cluster, config, report), report):
        wait_until_serving(config, node, report)
        print(f"{node.id} is serving at {node.address}.")
    return OK


def _snapshot(config: Config, options: Namespace) -> int:
    _require_raft(config)
    outcomes = take_snapshots(config)
    if options.json:
        print(json.dumps({"nodes": outcomes}, indent=2))
    else:
        for each in outcomes:
            print(f"{each['node']}: {each['error'] or 'the snapshot covers the log up to entry ' + str(each['index'])}")
    return PROBLEMS if any(each["error"] for each in outcomes) else OK


def _recover(config: Config, options: Namespace) -> int:
    _require_raft(config)
    if not config.is_cluster:
        return _recover_machine(config, options)
    if not options.accepts_loss:
        raise ConfigError(
            "cluster recover discards the latest writes that this node did not receive. If half of the nodes or more "
            "are lost for good, run `bleepstore cluster recover --accept-data-loss`"
        )
    with _stopped_node(config):
        survivor, others = make_only_voter(config)
        _print_evidence(config, survivor)
    print(
        f"{config.cluster.node_id} will be the only voter. Delete nothing on any node.",
        f"1. Start this node. Then start the other survivors, with {config.cluster.advertise_addr} in their "
        "cluster.peers. They keep their blobs, and rejoin by themselves.",
        *([CHECK_COLD_TIER] if config.storage.backend == "tiered" else []),
        "2. For each node that is lost, start a new one with its id, and run its command here. If it has a new "
        "address, add --address HOST:PORT.",
        *(f"   If {each} is lost: `bleepstore cluster replace {each}`" for each in others),
        "3. Run `bleepstore cluster status`, and give up the lost disks if it asks you to.",
        f"4. {CHECK_RECOVERY}",
        sep="\n",
    )
    return OK


def _recover_machine(config: Config, options: Namespace) -> int:
    if not options.accepts_loss:
        raise ConfigError(
            "cluster recover discards the latest writes that the remaining voter did not receive. If the disks of the "
            "other two voters are lost for good, run `bleepstore cluster recover --accept-data-loss`"
        )
    with opened_pool(config), _stopped_node(config):  # without a pool, Machine would create one
        machine = Machine(config)
        try:
            machine.server.start()  # fails if a server with another data directory is running on these disks
            directory = machine.make_only_voter()
            survivor = lost_writes.Survivor(directory, os.path.basename(directory))
            _print_evidence(managed_rqlite.on_loopback(config), survivor)
        finally:
            machine.stop()
    print(
        f"{directory} will be the only voter. Start the server, and run `bleepstore disk replace PATH` for each lost "
        f"disk. Then run `bleepstore disk status`, and give up the lost disks if it asks you to. {CHECK_RECOVERY}"
    )
    return OK


def _print_evidence(config: Config, survivor: lost_writes.Survivor) -> None:
    _Reporter()("looking for evidence of lost writes")
    print("What is known about lost writes:", *lost_writes.evidence(config, survivor), sep="\n  ")


def rendered(status: ClusterStatus) -> str:
    """Return the status for people: the verdict, the nodes, and the state of the metadata and the blobs."""
    document, nodes = status.to_json(), status.nodes
    verdict = "No node should be stopped now:" if status.obstacles else "Any one node can be stopped now."
    lines = [f"The cluster is {document['health']}. {verdict}", *(f"  {each}" for each in status.obstacles), ""]
    columns = ["node", "address", "state", "release", *(["raft", "lag"] if nodes.has_raft else []), "clock"]
    if status.pool.layout.has_zones or nodes.rezoned:
        columns.insert(1, "zone")
        reasons = document["zone_obstacles"]
        verdict = "The loss of a whole zone is not safe now:" if reasons else "Any one zone can be lost now."
        lines[-1:] = [verdict, *(f"  {each}" for each in reasons), ""]
    lines.append(tables.table((_row(each, status) for each in document["nodes"]), [*columns, "disks", "free_bytes"]))
    if nodes.has_raft and nodes.has_quorum:
        following, voters = len(nodes.following), len(nodes.voters)
        lines.append(f"{following} of {voters} voters are in the quorum, which needs {voters // 2 + 1}.")
    return "\n".join([*lines, *summary(status), *status.warnings])


def _row(node: dict[str, Any], status: ClusterStatus) -> dict[str, Any]:
    disks = [each for each in status.pool.disks if each.member.node == node["id"]]
    conditions = [each.condition for each in disks]
    free = [each.state.free_bytes for each in disks if each.state is not None]
    role, offset_ms = node["raft_role"], node["clock_offset_ms"]
    zones = [node["zone"], *([node["configured_zone"]] if node["id"] in status.nodes.rezoned else [])]
    return node | {
        "node": node["id"],
        "zone": " -> ".join(each or "(none)" for each in zones),
        "raft": role if node["is_voter"] or role is None else "non-voter",
        "lag": node["lag_entries"],
        "clock": None if offset_ms is None else f"{offset_ms / 1_000:+.1f} s",
        "disks": [f"{conditions.count(each)} {each}" for each in dict.fromkeys(conditions)],
        "free_bytes": sum(free) if free else None,
    }


@contextmanager
def _metadata(config: Config) -> Iterator[MetadataStore]:
    """Open the metadata engine without calling it, because it may have no quorum."""
    with closing(registry.metadata_store(config.metadata.engine, config)) as metadata:
        metadata.open()
        yield metadata


@contextmanager
def _membership(config: Config) -> Iterator[Membership]:
    with _metadata(config) as metadata, closing(Pool.from_config(config)) as pool:
        yield Membership(config, metadata, pool, _Reporter())


def _stopped_node(config: Config) -> AbstractContextManager[object]:
    """Keep the node from starting. Raises: DataLocked if it is running."""
    return DataLock(config.cluster.data_dir, name=SUPERVISOR_LOCK).exclusive(wait_ms=0)


def _address(text: str) -> str:
    if problem := bind(text) if text else "expected HOST:PORT":
        raise ConfigError(f"the node's address: {problem}")
    return text


def _require_raft(config: Config) -> None:
    if not config.manages_rqlite:
        raise ConfigError("metadata.engine: this command needs the rqlite that the nodes run themselves")


class _Reporter:
    """Prints what a command is waiting for on standard error, at most once in `every_s`."""

    def __init__(self, every_s: float = LINE_EVERY_S) -> None:
        self._every_s = every_s
        self._due_s = 0.0

    def __call__(self, text: str) -> None:
        if time.monotonic() >= self._due_s:
            self._due_s = time.monotonic() + self._every_s
            print(f"… {text}", file=sys.stderr, flush=True)
