"""Calculates how many more zones, nodes or disks can be lost, for a cluster or for the disks of a single machine.

Commands, probes, metrics, the admin API and the console all get this from `cluster_status`.
"""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import closing, suppress
from dataclasses import asdict, dataclass, replace
from functools import lru_cache
from operator import attrgetter
from pathlib import Path
from shlex import quote
from typing import Any, Final

from bleepstore import runtime
from bleepstore.cluster.greetings import hello
from bleepstore.cluster.greetings.links import broken_links
from bleepstore.cluster.greetings.neighbours import differences
from bleepstore.cluster.membership import rebalance, zones
from bleepstore.cluster.node.state import Refusal, raft_id
from bleepstore.cluster.node.url_checks import join_advice
from bleepstore.cluster.status.cluster_view import DOWN, LAG_MAX_ENTRIES, Nodes, ask_nodes, rqlite_of
from bleepstore.cluster.voters import build, voter_reports
from bleepstore.config import Config
from bleepstore.config.checks.cluster import VOTERS
from bleepstore.config.paths.description import describe_locations
from bleepstore.config.paths.relative import METADATA_PATHS
from bleepstore.core.ownership.check import OwnershipCheck, StorageLocation, advice_for
from bleepstore.core.ownership.marker import OwnershipRecord
from bleepstore.core.ownership.marker_store import MarkerStore
from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.healing.status import PoolStatus, awaited_advice, pool_status
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore, MetadataUnavailable
from bleepstore.storage.base import MAIN, PlaceUnavailable
from bleepstore.storage.erasure.backend import ErasureStorage
from bleepstore.storage.erasure.disk import PoolRefused
from bleepstore.storage.erasure.layout import Layout
from bleepstore.storage.erasure.placement import zone_shortfall
from bleepstore.storage.erasure.pool import Pool
from bleepstore.storage.peers.handshake import WRONG_SECRET

CLOCK_OFFSET_MAX_MS: Final = 5_000

_NO_QUORUM: Final = "The metadata has no quorum, so requests fail."
_REJECTED: Final = "No node accepts this command's secret, so their state is unknown. Run it with a node's settings."
_RESTORING: Final = "A restore has not finished, so no requests are served. If it was interrupted, run it again."
_NOT_RECOGNISED: Final = "The disks do not match the metadata, so requests fail. The nodes' logs say what to do."
_NODE_DOWN: Final = "Its node is down."


@dataclass(frozen=True, slots=True)
class ClusterStatus:
    """The state of the nodes and the disks at one moment, and the failures that they can still survive."""

    nodes: Nodes
    pool: PoolStatus
    metadata_disk: str = ""  # the disk of the pool that holds the only copy of the metadata, if one does
    recorded_warnings: tuple[str, ...] = ()  # what the metadata says about the cold tier and about deletes
    rqlited: str = ""  # the path of this machine's rqlited, if it lacks our patches

    @property
    def spare(self) -> int | None:
        """How many more nodes, or disks of a single machine, can be lost while every object stays readable."""
        return self._limited(self.pool.tolerated)

    @property
    def spare_disks(self) -> int | None:
        return self._limited(self.pool.tolerated_disks)

    @property
    def problems(self) -> list[str]:
        """What is wrong with the voters and with the links between the nodes."""
        nodes = self.nodes
        members = [each.node for each in nodes.reports]
        wanted = max(len(nodes.voters), len(zones.voters_of(members))) if nodes.reports else VOTERS
        if not nodes.has_quorum:
            return [self._no_quorum, *nodes.faults]
        if nodes.has_raft and len(nodes.following) < wanted:
            return [f"Only {len(nodes.following)} of the metadata's {wanted} voters are in the quorum.", *nodes.faults]
        return list(nodes.faults)

    @property
    def is_healthy(self) -> bool:
        """Whether the blobs and the metadata have their full redundancy."""
        return self.pool.is_healthy and not self.problems

    @property
    def is_available(self) -> bool:
        """Whether the metadata and all blobs can be read."""
        return self.nodes.has_quorum and self.pool.survey is not None and not self.pool.has_unreadable

    @property
    def obstacles(self) -> list[str]:
        """The reasons why no node should be stopped now. If there are none, any one node can be stopped."""
        if not self.nodes.reports:
            return []  # the disks are in one machine, whose operator expects an outage
        return [*self._node_obstacles(), *self._pool_obstacles(), *self._survey_obstacles()]

    @property
    def zone_obstacles(self) -> list[str]:
        """The reasons why losing a zone would interrupt service now. If there are none, any one zone can be lost."""
        reasons = self._zone_reasons() if self.pool.layout.has_zones else ["the layout has no zones"]
        return [f"{each[0].upper()}{each[1:]}." for each in reasons if each]

    @property
    def rebalance_advice(self) -> list[str]:
        """A sentence if a rebalance is due, or if new zones cannot take effect yet."""
        if reason := rebalance.reason_for(self.nodes, self.pool):
            return [
                f"A rebalance is due, because {reason}. Run `bleepstore cluster rebalance`, or try --dry-run first."
            ]
        if names := ", ".join(self.nodes.rezoned):
            try:
                rebalance.propose(self.nodes, self.pool)
            except (Refusal, PoolRefused) as refusal:
                return [f"The new cluster.zone of {names} cannot take effect yet: {refusal}."]
        return []

    @property
    def warnings(self) -> list[str]:
        """Problems that stopping a node would not make worse."""
        reports, found = self.nodes.reports, [*self._cold_tier_warnings(), *self.recorded_warnings]
        found += [
            f"The URLs name a node at {each}, which is not a member. {join_advice(each)}"
            for each in self.nodes.outsiders
        ]
        greetings = [each.greeting for each in reports if each.greeting]
        if len(releases := sorted({each.release for each in greetings})) > 1:
            found.append(f"The nodes run different releases: {', '.join(releases)}.")
        for name in sorted({name for each in greetings for name in differences(greetings[0], each)}):
            ids: dict[object, list[str]] = {}
            for each in greetings:
                ids.setdefault(each.settings.get(name), []).append(each.node)
            sides = " against ".join(map(", ".join, ids.values()))
            found.append(f"The nodes differ in {name}: {sides}. Give all nodes the same settings.")
        found += [
            f"The clock of {each.node.id} differs from this machine's by {abs(each.clock_offset_ms) // 1_000} seconds."
            for each in reports
            if each.clock_offset_ms is not None and abs(each.clock_offset_ms) > CLOCK_OFFSET_MAX_MS
        ]
        if names := ", ".join(self.nodes.unpatched):
            found.append(build.warning(f"The rqlited of {names}", self.rqlited))
        if self.pool.lost:
            found.append(f"Blobs that cannot be rebuilt: {len(self.pool.lost)}. `bleepstore fsck` names their objects.")
        return found + self.rebalance_advice

    def to_json(self) -> dict[str, Any]:
        nodes, obstacles, zone_obstacles = self.nodes, self.obstacles, self.zone_obstacles
        storage = self.storage_json()
        is_degraded = bool(obstacles or self.pool.lost or nodes.cold_tier_errors)
        return {
            "health": "unavailable" if not self.is_available else "degraded" if is_degraded else "healthy",
            "can_lose_node": not obstacles,
            "obstacles": obstacles,
            "can_lose_zone": not zone_obstacles,
            "zone_obstacles": zone_obstacles,
            "warnings": storage["warnings"],
            "leader": nodes.leader and nodes.leader.node.id,
            "spare_voters": nodes.spare_voters if nodes.has_raft else None,
            "nodes": nodes.to_json(),
            "storage": storage,
        }

    def storage_json(self) -> dict[str, Any]:
        return self.pool.to_json() | {
            "healthy": self.is_healthy,
            "spare_nodes": self.spare if self.pool.tolerated_unit == "node" else None,
            "spare_disks": self.spare_disks,
            "problems": self.problems,
            "warnings": self.warnings,
            "rebalance_due": bool(rebalance.reason_for(self.nodes, self.pool)),
        }

    @property
    def _no_quorum(self) -> str:
        reports = self.nodes.reports
        is_rejected = any(WRONG_SECRET in each.reason for each in reports)
        return _REJECTED if is_rejected and not any(each.greeting for each in reports) else _NO_QUORUM

    def _cold_tier_warnings(self) -> list[str]:
        ids: dict[str, list[str]] = {}
        for node, reason in self.nodes.cold_tier_errors.items():
            ids.setdefault(reason, []).append(node)
        return [
            f"{', '.join(names)} cannot read from the cold tier, so requests for evicted objects fail there: {reason}"
            for reason, names in ids.items()
        ]

    def _limited(self, tolerated: int | None) -> int | None:
        """Cap the failures that the blobs tolerate at those that the quorum does. Any node or disk may hold a voter."""
        nodes = self.nodes
        if nodes.faults or self.metadata_disk or not nodes.has_quorum:
            return 0
        return min(tolerated, nodes.spare_voters) if tolerated and nodes.has_raft else tolerated

    def _zone_reasons(self) -> Iterator[str | None]:
        nodes, layout = self.nodes, self.pool.layout
        if nodes.rezoned:
            yield f"the layout does not have the current cluster.zone of {', '.join(nodes.rezoned)}"
        yield (shortfall := zone_shortfall(layout))
        if nodes.has_raft:
            voters = zones.voters_of(layout.nodes)
            yield zones.quorum_shortfall(voters)
            if nodes.has_quorum and {*nodes.voters} != set(map(raft_id, voters)):
                yield "the voters are still changing"
        if not shortfall and not self.pool.tolerated_zones:
            yield "some blobs have yet to be moved or healed, or their disks are missing"
        if self.obstacles:
            yield "not even one node should be stopped now"

    def _node_obstacles(self) -> Iterator[str]:
        nodes = self.nodes
        if not nodes.has_quorum:
            yield self._no_quorum
        yield from nodes.faults
        if nodes.has_raft and not nodes.spare_voters and not nodes.faults:
            yield f"The quorum needs all of the running voters ({len(nodes.following)} of {len(nodes.voters)})."
        for each in nodes.reports:
            if each.state != hello.SERVING:
                yield f"{each.node.id} is {each.state}" + (f": {each.reason.rstrip('.')}." if each.reason else ".")
            elif nodes.has_raft and nodes.leader is not None:
                if each.raft is None or each.raft.leader != raft_id(nodes.leader.node):
                    yield f"The rqlite of {each.node.id} is not in contact with the leader."
                elif (nodes.lag(each) or 0) > LAG_MAX_ENTRIES:
                    yield f"The metadata of {each.node.id} is {nodes.lag(each)} entries behind."

    def _pool_obstacles(self) -> Iterator[str]:
        pool = self.pool
        running = {each.node.id for each in self.nodes.reports if each.has_data}
        for disk in pool.disks:
            if disk.condition in ("missing", "full") and disk.member.node in running:
                path = disk.member.path
                advice = f" Mount it. If it is new, run `bleepstore disk replace {quote(path)}` on that node."
                sentence = f"The disk {path} of {disk.member.node} is {disk.condition}."
                yield sentence + advice if disk.condition == "missing" else sentence
        if pool.has_unreadable:
            yield "So many disks are missing that some blobs cannot be read."
        if pool.waiting:
            yield f"Blobs that wait for healing: {pool.waiting}."

    def _survey_obstacles(self) -> Iterator[str]:
        pool = self.pool
        if pool.survey is None:
            if self.nodes.has_quorum:
                yield "The metadata does not answer."
        elif pool.survey_sets_left:
            yield f"The healer has yet to check {pool.survey_sets_left} of the {len(pool.layout.sets)} sets of blobs."
        elif pool.survey.is_from_older_release:
            yield "The healer has yet to check the fragments after the upgrade."
        elif pool.awaited:
            yield awaited_advice(pool.awaited)
        elif pool.tolerated_unit != "node" or not pool.tolerated:
            yield "Some blobs would not survive the loss of a node."
        elif any(each.is_draining_and_missing for each in pool.disks):
            # If a second disk were replaced before then, both would stay in the layout until the operator removed them.
            yield "The healer has yet to remove a replaced disk from the layout."
        elif any(each.condition == "rebuilding" for each in pool.disks):
            yield "The healer has yet to fill a disk that was away."


def cluster_status(config: Config, pool: Pool, metadata: MetadataStore | None) -> ClusterStatus:
    """Ask all nodes and disks. This blocks, and changes nothing. Raises: Refusal, ServiceUnavailable.

    A caller that polls must reuse its `pool`. Each new Pool waits for a hung disk again, and leaves a thread blocked on
    it.
    """
    nodes = current_nodes(config, pool)
    faults = broken_links(config, [each.node for each in nodes.reports if each.has_data])
    faults += voter_reports.problems(config.cluster.data_dir) if nodes.has_raft else []
    try:
        blobs = pool_status(pool, metadata if nodes.has_quorum else None)
    except ServiceUnavailable, SlowDown:
        blobs = pool_status(pool, None)
    warnings: list[str] = []
    if metadata is not None and blobs.survey is not None:
        with suppress(ServiceUnavailable, SlowDown):
            faults += [_RESTORING] if properties.RESTORING.text(metadata) or properties.LOADING.text(metadata) else []
            is_complete = nodes.reports and all(each.state is not None for each in blobs.disks)
            markers = MarkerStore(metadata, str, "", runtime.now_ms)
            record = markers.record(MAIN)
            if is_complete and not _recognises(config, metadata, pool, markers, record):
                faults.append(_NOT_RECOGNISED)
            if config.storage.backend == "tiered":
                from bleepstore.cluster.status import cold_tier

                warnings += cold_tier.warnings(metadata)
            if record is not None and record.unsettled:
                warnings.append(f"No blobs are deleted, because {record.unsettled}. {advice_for(record)}.")
    nodes = replace(nodes, faults=tuple(faults))
    is_here = nodes.unpatched and (not config.is_cluster or config.cluster.node_id in nodes.unpatched)
    program = (shutil.which(config.cluster.rqlited) or "") if is_here else ""
    return ClusterStatus(
        nodes, without_down_nodes(blobs, nodes), _metadata_disk(config, blobs), tuple(warnings), program
    )


def _recognises(
    config: Config, metadata: MetadataStore, pool: Pool, markers: MarkerStore, record: OwnershipRecord | None
) -> bool:
    """Return whether the workers accept the disks as this metadata's storage."""
    if (store_id := properties.STORE_ID.text(metadata)) is None:
        return True  # no server has started yet
    check = OwnershipCheck(metadata, store_id, "", markers.known_as)
    try:
        check.decide(StorageLocation(MAIN, _storage_on(pool), describe_locations(config)["storage"]), record)
    except PlaceUnavailable:
        return False
    return True


@lru_cache(2)  # a worker has one pool for the API and one for metrics
def _storage_on(pool: Pool) -> ErasureStorage:
    """Reuse the backend, because each has its own threads."""
    return ErasureStorage(pool)


def _metadata_disk(config: Config, blobs: PoolStatus) -> str:
    if (setting := METADATA_PATHS.get(config.metadata.engine)) is None:
        return ""
    path = Path(attrgetter(setting)(config)).resolve()
    paths = [each.member.path for each in blobs.disks if each.state is not None]  # a hung disk would block `resolve`
    return next((each for each in paths if path.is_relative_to(Path(each).resolve())), "")


def without_down_nodes(status: PoolStatus, nodes: Nodes) -> PoolStatus:
    """Count the disks of the nodes that are down as missing.

    Such a disk can still answer, because a process reads the disks of its own machine without asking their node.
    """
    down = {each.node.id for each in nodes.reports if each.state == DOWN}
    gone = {
        each.member: replace(
            each, condition="draining" if each.condition == "draining" else "missing", reason=_NODE_DOWN, state=None
        )
        for each in status.disks
        if each.member.node in down and each.state is not None
    }
    return replace(
        status,
        disks=tuple(gone.get(each.member, each) for each in status.disks),
        tolerated=status.tolerated and max(status.tolerated - len({each.node for each in gone}), 0),
        tolerated_disks=status.tolerated_disks and max(status.tolerated_disks - len(gone), 0),
        tolerated_zones=0 if gone else status.tolerated_zones,
    )


def nodes_of(config: Config) -> Nodes:
    """Ask all nodes, but no disks. Raises: as `cluster_status`."""
    with closing(Pool.from_config(config)) as pool:
        return current_nodes(config, pool)


def current_nodes(config: Config, pool: Pool) -> Nodes:
    """Ask all members. If one has a newer layout than this machine, `pool` adopts it. Raises: Refusal."""
    layout = own_layout(config, pool)
    nodes = ask_nodes(config, layout)
    greetings = [each.greeting for each in nodes.reports if each.greeting and each.greeting.pool == layout.pool]
    newest = max(greetings, key=lambda greeting: greeting.layout_version, default=None)
    if newest is None or newest.layout_version <= layout.version:
        return nodes
    with suppress(ServiceUnavailable):  # the node has stopped meanwhile
        pool.adopt(hello.fetch_layout(config, newest.address))
    return ask_nodes(config, pool.layout)


def own_layout(config: Config, pool: Pool) -> Layout:
    """Return this machine's newest layout. Raises: Refusal, which says why the node has none."""
    if pool.known_layout() is not None or not config.is_cluster:
        return pool.refresh()
    try:
        own = hello.greet(config, config.cluster.advertise_addr)
    except ServiceUnavailable:
        raise Refusal(
            f"{config.cluster.data_dir} belongs to no cluster, and its node is not running. Run this command on a "
            "member, with that node's configuration"
        ) from None
    raise Refusal(f"this node is not a member of a cluster yet. It is {own.status}: {own.reason}")


def raft_stats(nodes: Nodes) -> list[dict[str, Any]]:
    """Return each node's view of the Raft cluster, as JSON."""
    return [{"node": each.node.id, "stats": each.raft and asdict(each.raft)} for each in nodes.reports]


def take_snapshots(config: Config) -> list[dict[str, Any]]:
    """Make each node in turn take a Raft snapshot. Return the outcomes as JSON. Raises: as `cluster_status`."""
    outcomes = []
    for each in nodes_of(config).reports:
        index, problem = None, each.reason or "Its rqlite is not running."
        if each.raft is not None:
            rqlite = rqlite_of(config, each.node)
            try:
                rqlite.snapshot()
                index = rqlite.stats().last_snapshot_index
            except MetadataUnavailable as error:
                problem = error.advice
        outcomes.append({"node": each.node.id, "index": index, "error": problem if index is None else None})
    return outcomes
