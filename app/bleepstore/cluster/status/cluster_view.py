"""The state of a cluster's nodes and of their Raft cluster, as seen from this machine. It needs no quorum.

A single machine with voters on its disks has no nodes. Its quorum is calculated in the same way.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, partial
from typing import Any, Final

from bleepstore import managed_rqlite, runtime
from bleepstore.cluster.greetings import hello
from bleepstore.cluster.greetings.hello import Hello
from bleepstore.cluster.node.state import raft_id
from bleepstore.cluster.voters import build
from bleepstore.config import Config
from bleepstore.domain.errors import S3Error
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.metadata.rqlite.admin import STATUS_MAX_S, RaftStats, RqliteAdmin
from bleepstore.runtime.may_hang import in_parallel
from bleepstore.storage.erasure.layout import Layout, Node
from bleepstore.storage.peers.errors import RemoteError

DOWN: Final = "down"
ANSWER_MAX_S: Final = hello.HELLO_MAX_S + STATUS_MAX_S
LAG_MAX_ENTRIES: Final = 1_000  # the nodes are not asked at the same instant, so a busy follower seems a little behind


@dataclass(frozen=True, slots=True)
class NodeReport:
    """What a member of the layout said about itself."""

    node: Node
    state: str = DOWN  # otherwise a value of `Hello.status`
    reason: str = ""  # why the node is not serving
    greeting: Hello | None = None  # None if no node with this id answered
    clock_offset_ms: int | None = None  # the node's clock minus this machine's
    raft: RaftStats | None = None

    @property
    def has_data(self) -> bool:
        """Whether the node is running with the data directory that the layout lists, and is allowed to use it."""
        is_same = self.greeting is not None and self.greeting.incarnation == self.node.incarnation
        return is_same and self.state != hello.REFUSED


@dataclass(frozen=True)
class Nodes:
    """The reports of all members. `has_raft` is false if the nodes do not keep the metadata themselves."""

    reports: tuple[NodeReport, ...]
    has_raft: bool
    local_views: tuple[RaftStats, ...] = ()  # on a single machine: the Raft state of each voter that answers
    faults: tuple[str, ...] = ()  # a sentence for each broken link, and for each voter that is full or damaged

    @cached_property
    def views(self) -> tuple[RaftStats, ...]:
        return (*self.local_views, *(each.raft for each in self.reports if each.raft))

    @cached_property
    def leading(self) -> RaftStats | None:
        """The Raft state of the leader of the newest term, or None if that term has no leader."""
        term = max((view.term for view in self.views), default=0)
        return next((view for view in self.views if (view.role, view.term) == ("leader", term)), None)

    @cached_property
    def leader(self) -> NodeReport | None:
        return next((each for each in self.reports if each.raft and each.raft is self.leading), None)

    @cached_property
    def voters(self) -> tuple[str, ...]:
        """The Raft ids of the voters, according to the leader or else to the node with the longest log."""
        view = self.leading or max(self.views, key=lambda view: view.last_log_index, default=None)
        return view.voters if view else ()

    @cached_property
    def following(self) -> tuple[str, ...]:
        """The Raft ids of the voters that are the leader or are in contact with it."""
        leader = self.leading and self.leading.id
        return tuple(view.id for view in self.views if view.id in self.voters and view.leader == leader)

    @property
    def spare_voters(self) -> int:
        """How many more voters can fail without the loss of the quorum. It is negative if there is no quorum."""
        spare = len(self.following) - (len(self.voters) // 2 + 1)
        if spare <= 0 or self.leading is None or self.faults:
            return min(spare, 0)
        least = self.leading.commit_index - LAG_MAX_ENTRIES
        return max(spare - sum(view.id in self.following and view.applied_index < least for view in self.views), 0)

    @property
    def has_quorum(self) -> bool:
        return not self.has_raft or self.spare_voters >= 0

    @property
    def rezoned(self) -> list[str]:
        """The ids of the nodes whose `cluster.zone` differs from the layout."""
        return [each.node.id for each in self.reports if each.greeting and each.greeting.zone != each.node.zone]

    @property
    def unpatched(self) -> list[str]:
        """The ids of the nodes, or of a single machine's voters, that are running a stock rqlited."""
        views = {each.id: each for each in self.local_views} | {each.node.id: each.raft for each in self.reports}
        return [name for name, view in views.items() if view and not build.is_patched(view.version)]

    @property
    def cold_tier_errors(self) -> dict[str, str]:
        """Why each serving node that cannot read from the cold tier fails, by node id."""
        serving = [each.greeting for each in self.reports if each.greeting and each.state == hello.SERVING]
        return {each.node: each.cold_tier_error for each in serving if each.cold_tier_error}

    @property
    def outsiders(self) -> list[str]:
        """The addresses of the nodes that some member's URLs name, but that are not members."""
        named = {address for each in self.reports if each.greeting for address in each.greeting.outsiders.split()}
        return sorted(named - {each.node.address for each in self.reports})

    def lag(self, report: NodeReport) -> int | None:
        """Return how many committed entries of the Raft log a node has yet to apply, or None if that is unknown."""
        if self.leader is None or self.leader.raft is None or report.raft is None:
            return None
        return max(0, self.leader.raft.commit_index - report.raft.applied_index)

    def to_json(self) -> list[dict[str, Any]]:
        return [
            {
                "id": each.node.id,
                "address": each.node.address,
                "zone": each.node.zone or None,
                "configured_zone": (each.greeting and each.greeting.zone) or None,
                "state": each.state,
                "reason": each.reason or None,
                "release": each.greeting and each.greeting.release,
                "uptime_s": each.greeting and each.greeting.uptime_s,
                "raft_role": each.raft and each.raft.role,
                "is_voter": raft_id(each.node) in self.voters,
                "lag_entries": self.lag(each),
                "clock_offset_ms": each.clock_offset_ms,
            }
            for each in self.reports
        ]


def ask_nodes(config: Config, layout: Layout) -> Nodes:
    """Ask all members at once. This blocks for some seconds if one hangs, so never call it in the hub's thread."""
    if config.manages_rqlite and not config.is_cluster:
        settings = managed_rqlite.connected(config).metadata.raft
        views = in_parallel(lambda url: _view(RqliteAdmin(settings, url)), settings.urls, timeout_s=ANSWER_MAX_S)
        return Nodes((), True, tuple(filter(None, views.values())))
    answers = in_parallel(partial(_ask, config), layout.nodes, timeout_s=ANSWER_MAX_S)
    silent = f"It did not answer within {ANSWER_MAX_S:g} seconds."
    reports = tuple(answers.get(node) or NodeReport(node, reason=silent) for node in layout.nodes)
    return Nodes(reports, config.manages_rqlite)


def rqlite_of(config: Config, node: Node) -> RqliteAdmin:
    settings = managed_rqlite.raft_settings(config, [node.address])
    return RqliteAdmin(settings, settings.urls[0])


def _ask(config: Config, node: Node) -> NodeReport:
    try:
        greeting, offset_ms = _greet_and_compare_clocks(config, node)
    except (S3Error, RemoteError, ValueError) as error:
        reason = error.message if isinstance(error, S3Error) else str(error)
        if node.id == config.cluster.node_id and node.address != (new := config.cluster.advertise_addr):
            with suppress(S3Error, RemoteError, ValueError):
                own = hello.greet(config, new)
                reason += f" At its new address {new}, it is {own.status}: {own.reason}"
        return NodeReport(node, reason=reason)
    if greeting.node != node.id:
        return NodeReport(node, reason=f"The node at {node.address} has the id {greeting.node}.")
    state, reason, raft = greeting.status, greeting.reason, None
    if greeting.incarnation != node.incarnation:
        if state not in (hello.WAITING, hello.REFUSED):
            state, reason = DOWN, f"The node at {node.address} has another data directory than this machine expects."
    elif config.manages_rqlite:
        raft = _view(rqlite_of(config, node))
    return NodeReport(node=node, state=state, reason=reason, greeting=greeting, clock_offset_ms=offset_ms, raft=raft)


def _view(rqlite: RqliteAdmin) -> RaftStats | None:
    with suppress(MetadataUnavailable):
        return rqlite.stats()
    return None


def _greet_and_compare_clocks(config: Config, node: Node) -> tuple[Hello, int]:
    """Greet a node. Also return its clock's offset in milliseconds, allowing for the duration of the call."""
    before_ms = runtime.now_ms()
    greeting = hello.greet(config, node.address)
    return greeting, greeting.clock_ms - min(max(greeting.clock_ms, before_ms), runtime.now_ms())
