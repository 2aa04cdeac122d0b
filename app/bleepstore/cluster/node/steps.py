"""The steps by which a node forms or finds its cluster, is admitted, and follows the layout. See DESIGN.md."""

from __future__ import annotations

import os
import secrets
import threading
import time
from collections.abc import Sequence
from contextlib import nullcontext
from dataclasses import asdict, replace
from logging import getLogger
from typing import Any, Final

from bleepstore import managed_rqlite
from bleepstore.cluster.greetings import admission, derived_secret, hello, links, master_keys, neighbours
from bleepstore.cluster.greetings.hello import Hello
from bleepstore.cluster.greetings.neighbours import Answers, Neighbours, greetings
from bleepstore.cluster.membership import auto_join, founding
from bleepstore.cluster.node import state
from bleepstore.cluster.node.idle import GREET_EVERY_S, WRITE_EVERY_S, Activity, WritePace
from bleepstore.cluster.node.state import Refusal, StateFile, Waiting
from bleepstore.cluster.node.state_check import own_state
from bleepstore.cluster.node.url_checks import UrlNode, has_urls
from bleepstore.cluster.node.volumes import Volumes
from bleepstore.cluster.recovery import continuation
from bleepstore.cluster.voters import log_end, rqlited
from bleepstore.cluster.voters.gaps import Operation
from bleepstore.cluster.voters.voter import Voter, set_aside
from bleepstore.config import Config
from bleepstore.domain.errors import S3Error
from bleepstore.runtime.may_hang import Job
from bleepstore.storage.erasure.disk import PoolRefused
from bleepstore.storage.erasure.disks import routes
from bleepstore.storage.erasure.layout import Layout, Member, Node, UnreadableLayout
from bleepstore.storage.erasure.pool import Pool
from bleepstore.storage.local import files
from bleepstore.storage.peers import record_format
from bleepstore.storage.peers.errors import PeerUnavailable, RemoteError
from bleepstore.storage.peers.handshake import Identity
from bleepstore.storage.peers.server import PeerServer
from bleepstore.tiering.raft.read_check import last_error
from bleepstore.version import __version__

TICK_RETRY_S: Final = 60.0
ACCEPT_RESTORED: Final = "accept-restored"  # an operator creates this file after restoring *all* nodes

_log = getLogger("bleepstore.cluster")


class ClusterNode:
    """The supervisor's work on a node of a cluster. One thread calls `step` and `stop`; others serve the routes."""

    def __init__(self, config: Config, activity: Activity | None = None) -> None:
        """Check the data directory and open the disks. Raises: Refusal, PoolRefused, OSError."""
        self.status, self.reason = hello.WAITING, ""  # the supervisor sets these
        self._config = config
        self._directory = config.cluster.data_dir
        self._file = StateFile(self._directory, own_state(config))
        self._urls = UrlNode(config, self._file.state.pool) if has_urls(config) else None
        self._volumes = Volumes(config)
        self._activity = activity = activity or Activity()
        self._voter = Voter(config, self._file, activity.monotonic) if config.manages_rqlite else None
        self._pool = Pool.from_config(config, local_only=True)
        self._pool.open()
        self._layout = managed_rqlite.load_layout(self._directory)
        self._found: Layout | None = None  # the layout of a cluster that does not list this node
        self._formats = [record_format.RecordFormat(self._directory, number) for number in record_format.NEW]
        self._keys = master_keys.KeyAnnouncement(config)
        self._run = secrets.token_hex(8)
        self._started_s = time.monotonic()
        self._settings = hello.shared_settings(config)
        self._code_objection = "" if self._file.state.pool else founding.objection(config)
        self._neighbours = Neighbours(config, self._identity, self._hello)
        self._applicant = auto_join.Applicant(config)
        self._answers: Answers = {}
        self._seeds: list[str] = []
        self._founders: tuple[str, ...] = ()
        self._seen = dict(self._file.state.seen)
        self._is_admitted = self._is_replaceable = False
        self._is_checked = False  # whether this data directory has passed the checks against the other nodes
        self._secret_version = 0  # the layout version for which the secret was last saved on the drives
        self._ticks = WritePace(activity.monotonic)  # schedules `_tick`
        self._seen_due_s = self._alert_until_s = self._greet_due_s = 0.0
        self._cold_tier_error = ""
        self._cold_tier_job = Job(self._read_cold_tier_error)  # a hung disk must delay neither a step nor a greeting
        self._lock = threading.Lock()  # held by `step`, and to change the node's incarnation
        self.server = PeerServer(config, self._identity)
        self.server.route("node.hello", lambda _: self._hello().to_json())
        self.server.route("node.layout", self._layout_route, (Refusal,))
        self.server.route("node.prepare", self._prepare_route, (Refusal,))
        self.server.route("node.log_end", self._log_end_route, (Refusal,))
        self.server.route("node.take_over", self._continuation_route, (Refusal,))
        self.server.route(auto_join.ROUTE, auto_join.Sponsor(config))
        self.server.route(links.ROUTE, links.LinkTests(config, lambda: self._layout))
        routes.add_routes(self.server, self._pool)

    @property
    def is_forming(self) -> bool:
        layout = self._layout or self._found
        return not self._file.state.is_formed and (layout is None or layout.version == 1)

    def step(self) -> None:
        """Greet the other nodes and act on their answers. A normal return means that the S3 server may start.

        Raises: Waiting if that server must not start but may keep running; Refusal if it must stop; OSError.
        """
        if self._config.storage.backend == "tiered":
            self._cold_tier_job.request()
        if self._skips_step():
            return None
        self._greet_due_s = 0.0
        addresses, failures = self._addresses()
        answers = {**self._neighbours.greet(addresses), **{each: each for each in failures}}
        with self._lock:
            self._answers = answers
            self._consider(continuation.complete(self._file))
            self._follow_layout(answers)
            if not self._file.state.pool:
                self._form(answers)
            layout = self._layout
            if layout is None:
                raise Waiting(f"waiting for another node to supply the layout. {admission.silences(answers)}")
            self._volumes.follow(layout.pool)
            if self._urls is not None:
                self._urls.follow(layout)
            if any(each.address not in answers for each in layout.nodes) and not self._is_admitted:
                raise Waiting("waiting for the other nodes to answer")
            peers = admission.members(self._hello(), layout, answers)
            try:
                # An old node does not check, so this one gives way even if it ran first.
                admission.check_releases(peers)
                self._admit(layout, peers, answers)
                if self._is_listed(layout):
                    return self._take_part(layout, peers)
                self._is_replaceable = self._voter is None or self._voter.leave(peers)
            except Refusal:
                self._withdraw()
                raise
            raise Refusal(admission.former_member_advice(self._hello(), layout))

    def stop(self) -> None:
        if self._voter is not None:
            self._voter.stop()
        self._neighbours.greet(())  # closes the connections
        self.server.stop()

    def _skips_step(self) -> bool:
        """Return whether this step can be skipped.

        After a request, vote or commit, steps keep running long enough to record the other nodes' new counters.
        """
        now_s, voter = self._activity.monotonic(), self._voter
        # Without a voter, nothing shows whether the node has stored anything since the last tick.
        has_news = voter is None or voter.has_written() or self._has_clients(greetings(self._answers))
        if has_news:
            self._alert_until_s = now_s + WRITE_EVERY_S + GREET_EVERY_S
        may_skip = not self._ticks.is_due(has_news=has_news) and self._alert_until_s <= now_s < self._greet_due_s
        return may_skip and voter is not None and voter.is_skipping()

    def _read_cold_tier_error(self) -> None:
        self._cold_tier_error = last_error(self._directory)

    def _withdraw(self) -> None:
        """Stop voting until the node has been admitted again."""
        if self._voter is not None:
            self._voter.stop()
        self._is_admitted = self._is_checked = False

    def _addresses(self) -> tuple[list[str], list[str]]:
        """Return the addresses to greet, and a sentence for each name that cannot be resolved."""
        layout = self._layout if self._file.state.pool else self._found
        addresses = [each.address for each in layout.nodes] if layout else []
        is_working = self._is_admitted and (self._voter is None or self._voter.has_leader)
        if is_working and any(each.run != self._run for each in greetings(self._answers)):
            return addresses, []
        self._seeds, failures = neighbours.seeds(self._config)
        return list(dict.fromkeys([*addresses, *self._seeds, self._config.cluster.advertise_addr])), failures

    def _follow_layout(self, answers: Answers) -> None:
        """Take the newest layout from the local disks or another node, and become a member if it lists this node."""
        own = self._file.state
        for layout in (self._layout, self._pool.known_layout()):
            self._consider(layout)
        for address, each in answers.items():
            known = self._layout if self._file.state.pool else self._found
            if not isinstance(each, Hello) or not each.pool or own.pool not in ("", each.pool):
                continue
            if known is None or known.pool != each.pool or known.version < each.layout_version:
                try:
                    fetched = hello.fetch_layout(self._config, address)
                except (S3Error, RemoteError, Refusal, UnreadableLayout) as error:
                    _log.debug("cluster.layout_not_fetched", extra={"address": address, "reason": str(error)})
                else:
                    self._consider(fetched)

    def _consider(self, layout: Layout | None) -> None:
        """Adopt a layout if it is newer than the node's own. An empty node only remembers one that does not list it."""
        own = self._file.state
        if layout is None:
            return
        if not own.pool and not self._is_listed(layout):
            if self._found is None or self._found.pool != layout.pool or self._found.version < layout.version:
                self._found = layout
            return
        if own.pool not in ("", layout.pool):
            raise Refusal(
                f"the data directory belongs to the cluster {own.pool}, but the disks belong to {layout.pool}. Check "
                "cluster.data_dir and storage.erasure.disks"
            )
        if own.pool and self._layout is not None and layout.version <= self._layout.version:
            self._follow_continuation(self._layout)  # the node may have crashed after it had stored the layout
            return
        state.save_layout(self._directory, layout)
        self._follow_continuation(layout)
        self._layout = layout
        self._pool.publish(layout)
        if not own.pool:
            self._file.update(pool=layout.pool)
        nodes = ",".join(each.id for each in layout.nodes)
        fields = {"cluster": layout.pool, "version": layout.version, "code": str(layout.code), "nodes": nodes}
        _log.info("cluster.layout", extra=fields)

    def _follow_continuation(self, layout: Layout) -> None:
        if incarnation := continuation.successor(self._file.state, layout):
            self._withdraw()
            continuation.follow(self._file, incarnation)
            self._found = layout

    def _form(self, answers: Answers) -> None:
        """Form a new cluster if all nodes are empty and this one has the lowest id. Raises: Waiting, Refusal."""
        own, cluster = self._hello(), self._config.cluster
        nodes: list[Hello] = []
        try:
            admission.check_address(own, answers)
            admission.check_releases(greetings(answers))
            if (found := self._found) is not None:
                if cluster.auto_join and all(each.id != own.node for each in found.nodes):
                    self._volumes.check_mounted()
                    raise Waiting(self._applicant.ask(own, found, answers))
                raise Waiting(admission.outsider_advice(own, found, answers))
            if rqlited.has_log(os.path.join(self._directory, state.RAFT_DIRECTORY)):
                raise Waiting(
                    f"{self._directory} holds metadata of a cluster. Start that cluster's other nodes, and list them "
                    "in cluster.peers. This node then says how to rejoin"
                )
            if self._urls is not None:
                self._urls.check_new()
            self._volumes.check_new()
            nodes = admission.founders(own, answers, cluster.expected_nodes if cluster.discovery == "dns" else 1)
        finally:
            self._founders = tuple(each.incarnation for each in nodes)
        if nodes[0].run != own.run:
            raise Waiting(f"waiting for node {nodes[0].node} to form the cluster")
        admission.check_agreement(nodes)
        try:
            prepared = [self._prepared(), *(hello.prepare(self._config, each.address) for each in nodes[1:])]
        except (S3Error, RemoteError) as error:
            raise Waiting(f"cannot prepare the disks: {error}") from error
        if tuple(node.incarnation for node, _ in prepared) != self._founders:
            raise Waiting("another node answers at a node's cluster.advertise_addr. Check that setting on all nodes")
        disks = [disk for _, own_disks in prepared for disk in own_disks]
        members = [replace(node, zone=each.zone) for (node, _), each in zip(prepared, nodes, strict=True)]
        # Storing this layout is the step that creates the cluster. The other nodes fetch it when they next greet.
        self._consider(founding.first_layout(self._config, nodes, members, disks))

    def _admit(self, layout: Layout, peers: Sequence[Hello], answers: Answers) -> None:
        """Check that this node is the one that the cluster knows, and advance its counter. Raises: Waiting, Refusal."""
        self._is_replaceable = False
        if not self._is_admitted:
            admission.check_address(self._hello(), answers)
            admission.check_copies(self._hello(), layout, answers)
        self._is_replaceable = True
        self._check_counter(layout, admission.highest_seen(self._file.state, answers))
        is_due = self._ticks.is_due(has_news=self._has_clients(peers)) or not self._is_admitted
        if self._voter is not None and is_due:
            with self._voter.watching_disk():
                self._voter.check_directory()
        self._is_replaceable = False
        self._remember(layout, peers)
        if not self._is_admitted:
            self._check_others(layout, peers, answers)
            self._tick()
            files.unlink(os.path.join(self._directory, ACCEPT_RESTORED))
            self._is_admitted = True
        elif is_due or (self._seen != self._file.state.seen and self._activity.monotonic() >= self._seen_due_s):
            try:
                self._tick(is_due=is_due)
            except OSError as error:  # a node with a full disk can still serve from the other nodes
                _log.warning("cluster.state_not_saved", extra={"reason": str(error)})
                self._ticks.retry_after(TICK_RETRY_S)
                self._seen_due_s = self._activity.monotonic() + TICK_RETRY_S

    def _has_clients(self, peers: Sequence[Hello]) -> bool:
        """Return whether any node has recent requests. If this node's disk hangs, they may be waiting for it."""
        return self._activity.is_recent or any(each.has_clients for each in peers)

    def _check_others(self, layout: Layout, peers: Sequence[Hello], answers: Answers) -> None:
        """Check that this node may begin to work with the nodes that answer. Raises: Waiting, Refusal."""
        own, greeting = self._file.state, self._hello()
        admission.check_answers(peers, answers)
        try:
            admission.check_continuation(greeting, layout, answers)
        except Refusal:
            self._is_replaceable = True
            raise
        self._is_checked = True
        if own.raft_address != managed_rqlite.raft_address(greeting.address):
            admission.check_move(greeting, layout, answers, self._seeds, needs_leader=self._voter is not None)
        if self._voter is not None:
            admission.check_witnesses(own, peers, answers)

    def _check_counter(self, layout: Layout, highest: int) -> None:
        own = self._file.state
        if highest <= own.counter and not own.is_outdated:
            return
        if os.path.exists(os.path.join(self._directory, ACCEPT_RESTORED)):
            _log.warning("cluster.restore_accepted", extra={"counter": own.counter, "seen": highest})
            self._file.update(counter=max(highest, own.counter), is_outdated=False)
            return
        self._file.update(is_outdated=True)  # the node that saw the higher counter may be down next time
        raise Refusal(
            f"{self._directory} is older than what the other nodes have seen of it, so it was restored from a snapshot "
            f"or copied. Put the current directory back, or {admission.replacement(self._hello(), layout)}"
        )

    def _remember(self, layout: Layout, peers: Sequence[Hello]) -> None:
        """Update the highest known counter of each other node. For a node that is down, the peers report it."""
        seen = dict(self._seen)
        for node in layout.nodes:
            heard = (each.counter if each.node == node.id else each.seen.get(node.incarnation, 0) for each in peers)
            if node.incarnation != self._file.state.incarnation:
                seen[node.incarnation] = max([seen.get(node.incarnation, 0), *heard])
        self._seen = seen

    def _tick(self, *, is_due: bool = True) -> None:
        """Store the other nodes' counters.

        If `is_due`, also advance this node's counter if there has been activity, and check that the disk still syncs.
        """
        advances = is_due and (self._ticks.is_owed or not self._is_admitted)
        self._seen_due_s = self._activity.monotonic() + WRITE_EVERY_S
        if is_due:
            self._ticks.begin()
        with nullcontext() if self._voter is None else self._voter.watching_disk():
            changed = replace(self._file.state, counter=self._file.state.counter + advances, seen=self._seen)
            if not is_due or self._voter is None or not changed.raft_counter:
                self._file.store(changed)
                return
            self._voter.stamp(changed)
            if not advances:
                self._voter.probe()

    def _take_part(self, layout: Layout, peers: Sequence[Hello]) -> None:
        """Do the work of an admitted member. Raises: Waiting until the cluster has formed and rqlite has a leader."""
        if peers and self._secret_version != layout.version:  # another member has accepted the secret
            self._secret_version = layout.version
            derived_secret.store(self._config)
        if self._voter is not None:
            self._voter.step(layout, peers, may_skip=not self._has_clients(peers))
        for known in self._formats:
            upgraded = {each.node for each in peers if each.record_format >= known.number}
            if all(each.id in upgraded or each.id == self._file.state.node for each in layout.nodes):
                known.announce()
        answering = {self._file.state.node, *(each.node for each in peers)}
        self._keys.follow(peers, is_everybody=all(each.id in answering for each in layout.nodes))
        if self._file.state.is_formed:
            self._greet_due_s = self._activity.monotonic() + GREET_EVERY_S
            return
        # A write must not be acknowledged while the first voter is still alone.
        joined = len(peers) + 1 if self._voter is None else len(self._voter.members)
        if joined < len(layout.nodes) and layout.version == 1 and not any(each.is_formed for each in peers):
            raise Waiting(f"waiting for all nodes of the new cluster. {admission.silences(self._answers)}".strip())
        if self._voter is not None and len(self._file.state.voters) < min(len(layout.nodes), 2):
            raise Waiting("waiting for a second voter to receive the metadata")
        continuation.retire_former(self._file)
        self._file.update(is_formed=True)

    def _is_listed(self, layout: Layout) -> bool:
        return any(each.incarnation == self._file.state.incarnation for each in layout.nodes)

    def _identity(self) -> Identity:
        own = self._file.state
        return Identity(own.node, own.incarnation, own.pool)

    def _hello(self) -> Hello:
        own, layout = self._file.state, self._layout
        operation = Operation() if self._voter is None else self._voter.latest_operation
        return Hello(
            own.node,
            own.incarnation,
            self._config.cluster.advertise_addr,
            run=self._run,
            pool=own.pool,
            status=self.status,
            reason=self.reason,
            release=__version__,
            clock_ms=time.time_ns() // 1_000_000,
            uptime_s=int(time.monotonic() - self._started_s),
            layout_version=layout.version if layout and own.pool else 0,
            counter=own.counter if self._is_admitted else 0,
            seen=self._seen,
            settings=self._settings,
            founders=self._founders,
            is_formed=own.is_formed,
            has_raft=own.raft_counter > 0,
            has_leader=self._voter is not None and self._voter.has_leader,
            operation=operation.id,
            operation_number=operation.number,
            voter="" if self._voter is None else self._voter.report.dump(),
            record_format=record_format.NEWEST,
            zone=self._config.cluster.zone,
            cold_tier_error=self._cold_tier_error,
            outsiders=" ".join(self._urls.outsiders) if self._urls else "",
            code_objection=self._code_objection,
            has_clients=self._activity.is_recent,
            master_keys=self._keys.fingerprints,
            encrypts_by_default=self._keys.has_begun,
        )

    def _layout_route(self, _: dict[str, Any]) -> dict[str, Any]:
        if (layout := self._layout) is None:
            raise Refusal(f"node {self._file.state.node} has no layout")
        return {"layout": layout.dump().decode()}

    def _log_end_route(self, _: dict[str, Any]) -> dict[str, Any]:
        with self._lock:
            self._stop_for_move()
            own = self._file.state
            return (log_end.read(self._config, own) if own.raft_address else log_end.LogEnd(0, 0, {}))._asdict()

    def _continuation_route(self, fields: dict[str, Any]) -> dict[str, Any]:
        """Make this node the source of a continuation, for `cluster move`."""
        layout = Layout.load(fields["layout"].encode())
        with self._lock:
            if self._layout is None or self._layout.version > layout.version or not self._is_listed(layout):
                raise PeerUnavailable("Another command has just changed the members.")
            self._stop_for_move()
            self._withdraw()
            self._file.update(is_formed=bool(fields["is_alone"]))
            continuation.begin(self._file, layout)
            self._consider(continuation.complete(self._file))
        return {}

    def _stop_for_move(self) -> None:
        """Stop rqlited until the next step. Raises: PeerUnavailable if the node is unchecked or knows a leader."""
        own = self._hello()
        if not self._is_checked or own.has_leader:
            raise PeerUnavailable(f"Node {own.node} is not waiting to move ({own.reason or own.status}).")
        if self._voter is not None:
            self._voter.stop()

    def _prepare_route(self, _: dict[str, Any]) -> dict[str, Any]:
        with self._lock:
            own = self._hello()
            if not self._answers or None in self._answers.values():  # it cannot compare settings yet
                raise PeerUnavailable(f"Node {own.node} is still starting.")
            if own.pool and not self._is_replaceable:
                # A node that has only just been refused may become replaceable at its next step.
                error = PeerUnavailable if own.status == hello.REFUSED else Refusal
                raise error(f"node {own.node} belongs to a cluster already ({own.reason or own.status})")
            admission.check_releases(each for each in greetings(self._answers) if each.pool)
            for each in greetings(self._answers):
                if each.pool and (names := neighbours.differences(own, each)):
                    raise Refusal(
                        f"node {own.node} differs from node {each.node} in {', '.join(names)}. Give it the members' "
                        "settings, restart it, and run the command again"
                    )
                if each.pool and (on_disks := self._pool.known_layout()) and on_disks.pool != each.pool:
                    raise Refusal(f"the disks of node {own.node} belong to another cluster, {on_disks.pool}")
            known = self._layout if own.pool else self._found
            if known is not None and (reason := founding.missing_codec(known.code)):
                raise Refusal(f"node {own.node} cannot use the cluster's code. {reason}. Then restart that node")
            self._prepared()  # a refusal of the disks must come before the node gives up its metadata
            set_aside(self._directory)
            if own.pool:
                self._file.store(state.new(own.node))
                self._is_admitted = self._is_replaceable = self._is_checked = False
            node, disks = self._prepared()
        return {"node": node.to_json(), "disks": [asdict(each) for each in disks]}

    def _prepared(self) -> tuple[Node, list[Member]]:
        """Give each of this node's disks an id if it has none, and return the node's entries for a layout."""
        own = self._file.state
        try:
            disks = [self._pool.prepare(path) for path in self._config.storage.erasure.disks]
        except PoolRefused as error:
            raise Refusal(f"node {own.node} cannot use its disks: {error}") from error
        return Node(own.node, self._config.cluster.advertise_addr, own.incarnation), disks
