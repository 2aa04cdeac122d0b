"""A node's part in Raft: founding the cluster, joining it, moving to another address, and leaving.

The file `stamp` in the Raft directory ties that directory to node.json. It holds one line, `<Raft id> <counter>`, and
is written before node.json records the counter. A missing, foreign or older stamp therefore means that the directory
was lost, swapped or restored. Such a voter has forgotten votes and acknowledged entries, and must not take part again.
"""

from __future__ import annotations

import os
import secrets
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from logging import getLogger
from typing import Final

from bleepstore.cluster.greetings.hello import Hello
from bleepstore.cluster.membership.zones import voters_of
from bleepstore.cluster.node import state
from bleepstore.cluster.node.idle import StepSkipper
from bleepstore.cluster.node.state import NodeState, Refusal, StateFile, Waiting, raft_id
from bleepstore.cluster.voters import rqlite_files, rqlited, voter_reports, voter_space
from bleepstore.cluster.voters.gaps import Operation
from bleepstore.cluster.voters.joining import Joiner
from bleepstore.cluster.voters.repair import CheckedProcess
from bleepstore.cluster.voters.voter_reports import Report
from bleepstore.config import Config
from bleepstore.managed_rqlite import raft_address
from bleepstore.metadata.rqlite.connections import RaftMember
from bleepstore.runtime.back_off import every, retry
from bleepstore.storage.erasure.layout import Layout
from bleepstore.storage.local import files
from bleepstore.util import durable_files, file_modes

DISK_MAX_S: Final = 10.0
SINGLE_START_MAX_S: Final = 60.0
POLL_S: Final = 0.1

_NO_LEADER: Final = "waiting for rqlite to elect a leader, which takes a majority of the voters"

_log = getLogger("bleepstore.cluster")


class Voter:
    """Keeps this node's rqlited running as a member of the cluster. `voters_of` decides whether it votes."""

    def __init__(self, config: Config, file: StateFile, monotonic: Callable[[], float] = time.monotonic) -> None:
        """Raises: Refusal if there is no usable rqlited."""
        cluster = config.cluster
        self.members: list[RaftMember] = []
        self._config = config
        self._file = file
        self._directory = os.path.join(cluster.data_dir, state.RAFT_DIRECTORY)
        self._address = cluster.advertise_addr
        program = rqlited.find_program(config)
        self._process = CheckedProcess(config, program, self._directory, cluster.bind_addr, self._address)
        self._joiner = Joiner(config, self._process)
        self._leader = ""
        self._skipper = StepSkipper(monotonic)
        self._file_versions: object = None
        self._log_version: object = None

    @property
    def has_leader(self) -> bool:
        return any(each.is_leader for each in self.members)

    @property
    def latest_operation(self) -> Operation:
        return self._process.latest_operation

    @property
    def report(self) -> Report:
        return self._process.report

    def is_skipping(self) -> bool:
        """Return whether the next step would be skipped, unless another node's state has changed."""
        return self._skipper.is_skipping and self._process.file_versions() == self._file_versions

    def has_written(self) -> bool:
        """Return whether the Raft log, which also holds the votes, has changed since the last call."""
        before, self._log_version = self._log_version, rqlite_files.versions(self._directory, rqlite_files.LOG)
        return before != self._log_version

    def step(self, layout: Layout, peers: Sequence[Hello], *, may_skip: bool) -> None:
        """Start rqlited if necessary. Raises: Waiting until it has joined and knows a leader; Refusal, OSError.

        `peers` are the other nodes of the layout that respond.
        """
        others = [Report.load(each.voter) for each in peers]
        operations = [Operation(each.operation, each.operation_number) for each in peers]
        self._file_versions = versions = self._process.file_versions() if may_skip else None
        heard = [each.run for each in peers], operations, [each._replace(free_bytes=0) for each in others]
        if self._skipper.skips(versions and (versions, layout.version, heard)):
            return
        self._tend(peers, others)
        voters = voters_of(layout.nodes)
        should_vote = any(each.id == self._file.state.node for each in voters)
        is_forming = layout.version == 1 and not (self._file.state.is_formed or any(each.is_formed for each in peers))
        if not self._process.is_running():
            self.members = []
            self.check_directory()
            flags = self._prepare_start(layout, peers, votes_at_once=should_vote and is_forming)
            self.stamp()
            self._process.start(raft_id(self._file.state), flags)
        self._process.guard(operations)
        own = self._observe()
        if own is not None and own.is_voter and not should_vote:
            working = {each.node for each in peers if each.has_leader and each.layout_version == layout.version}
            with suppress(Waiting):  # the node serves meanwhile, and the next step tries again
                ready = {raft_id(each) for each in layout.nodes if each.id in working}
                self._joiner.give_up_vote(own.id, list(map(raft_id, voters)), ready)
            return
        if own is not None and own.is_voter == should_vote:
            self._joiner.finish()
            is_settled = voter_reports.is_settled([self.report, *others]) and not any(each.problem for each in others)
            if self._process.is_idle and is_settled and {*operations} <= {self.latest_operation}:
                self._skipper.found_idle()
            return
        guide = self._address if own else next((each.address for each in peers if each.has_leader), "")
        if not guide or (is_forming and own is None):
            raise Waiting(_NO_LEADER)
        # Once `_observe` has recorded the membership, rqlited is restarted even without a leader, as a voter must be.
        raise Waiting(self._joiner.advance(raft_id(self._file.state), guide, may_vote=own is not None))

    def found_alone(self) -> None:
        """Start rqlited as the only member of a new cluster. Raises: Waiting until it is the leader; OSError."""
        if not self._process.is_running():
            self.stamp()
            self._process.start(raft_id(self._file.state))
        if self._observe() is None:
            raise Waiting(_NO_LEADER)

    def leave(self, peers: Sequence[Hello]) -> bool:
        """Leave Raft, and return whether that is done. Until then, keep voting: the others may need this vote."""
        is_member = self._file.state.raft_address == raft_address(self._address)
        guides = [*(each.address for each in peers if each.has_leader), self._address]
        if is_member and not any(map(self._remove_through, guides)):
            if not self._process.is_running():
                self.check_directory()
                with suppress(Waiting):
                    self._process.start(raft_id(self._file.state))
            return False
        self._file.update(raft_address="", voters=())
        self.stop()
        return True

    def stop(self) -> None:
        self.members = []
        self._process.stop()

    @contextmanager
    def watching_disk(self) -> Iterator[None]:
        """Kill rqlited if it is the leader, and the disk I/O in the `with` block takes more than DISK_MAX_S.

        A leader whose disk hangs keeps sending heartbeats, so it would stay the leader although it commits nothing.
        hung_disk.py reacts sooner, but only on a block device that completes no request at all.
        """
        timer = threading.Timer(DISK_MAX_S, self._process.kill, [f"the disk of {self._directory} does not respond"])
        timer.daemon = True
        if self._leader == raft_id(self._file.state):
            timer.start()
        try:
            yield
        finally:
            timer.cancel()

    def check_directory(self) -> None:
        """Raise Refusal unless the Raft directory is the one that this node last used."""
        voter_space.make_room(self._config)
        check_stamp(self._directory, self._file.state, self._process.refusal)

    def stamp(self, changed: NodeState | None = None) -> None:
        """Write the counter to `stamp`, and then to node.json. Call `check_directory` first. Raises: OSError."""
        own = changed or self._file.state
        counter = max(own.counter, 1)
        if counter != own.raft_counter:
            file_modes.make_directories(self._directory)
            state.write(os.path.join(self._directory, "stamp"), f"{raft_id(own)} {counter}\n".encode())
        self._file.store(replace(own, raft_counter=counter))

    def probe(self) -> None:
        """Write and sync a small file in the Raft directory, to detect a hung or failed disk. Raises: OSError."""
        rqlite_files.probe(self._directory)

    def _tend(self, peers: Sequence[Hello], others: Sequence[Report]) -> None:
        """Exchange reports with the other voters. If this one's files are unusable, make it join with new ones."""
        is_retired = self._process.tend(raft_id(self._file.state), others)
        voter_reports.announce(self._config.cluster.data_dir, [self.report, *others])
        # The voter forgets its votes only after the others have committed its removal (N1).
        if is_retired and any(self._remove_through(each.address) for each in peers if each.has_leader):
            self._file.update(raft_address="")
            rqlite_files.clear(self._directory)

    def _prepare_start(self, layout: Layout, peers: Sequence[Hello], *, votes_at_once: bool) -> list[str]:
        """Return the flags for rqlited. Raises: Waiting if it must not start yet."""
        own = self._file.state
        if own.is_founding or own.raft_address == raft_address(self._address):
            return []
        if own.raft_address and len(layout.nodes) == 1:
            rqlited.force_members(self._directory, {raft_id(own): self._address})
            return []
        if guides := [each.address for each in peers if each.has_leader]:
            self._remove_predecessors(guides[0])
            if not votes_at_once:
                self._joiner.check_start(guides[0])
            return rqlited.join_flags(guides, is_voter=votes_at_once)
        if own.raft_address:
            raise Waiting(f"this node's Raft address has changed from {own.raft_address}, which a leader must record")
        if peers and layout.version == 1 and not own.is_formed and rqlited.has_log(self._directory):
            # This founder may have got its vote just before a crash. The others then cannot elect a leader without it.
            return rqlited.join_flags([each.address for each in peers], is_voter=votes_at_once)
        is_unused = len(peers) == len(layout.nodes) - 1 and not any(each.has_raft for each in peers)
        if is_unused and not own.raft_counter and layout.nodes[0].id == own.node:
            self._file.update(is_founding=True)
            return []
        raise Waiting("waiting for a leader, through which this node joins Raft")

    def _remove_through(self, guide: str) -> bool:
        with suppress(OSError), closing(self._process.api_at(guide)) as api:
            api.remove(raft_id(self._file.state))
            return True
        return False

    def _remove_predecessors(self, guide: str) -> None:
        """Remove earlier incarnations of this node from Raft, and any other member that has its address.

        Raft identifies the receiver of a message only by its address, so this node would vote in such a member's name.
        """
        own = self._file.state
        try:
            with closing(self._process.api_at(guide)) as api:
                for each in api.members():
                    is_same = each.id.rpartition("-")[0] == own.node or each.address == raft_address(self._address)
                    if is_same and each.id != raft_id(own):
                        api.remove(each.id)
        except OSError as error:
            raise Waiting(f"waiting to join Raft through {guide}: {error}") from error

    def _observe(self) -> RaftMember | None:
        """Ask rqlited for the members. Return this node's entry, or None if it has none or there is no leader."""
        self.members = members = self._process.members()
        leader = next((each.id for each in members if each.is_leader), "")
        if leader and leader != self._leader:
            self._leader = leader
            _log.info("cluster.leader", extra={"raft_id": leader})
        identity = raft_id(self._file.state), raft_address(self._address)
        own = next((each for each in members if (each.id, each.address) == identity), None)
        if own is None or not leader:
            return None
        voters = tuple(each.id for each in members if each.is_voter)
        self._file.update(raft_address=own.address, voters=voters, is_founding=False)
        return own


def check_stamp(directory: str, own: NodeState, failure: str = "") -> None:
    """Raise Refusal unless a Raft directory belongs to this state. Also raise if `failure` is set.

    `failure` is the reason why rqlited cannot use the directory, or "".
    """
    stamp = state.read(os.path.join(directory, "stamp")) or b""
    owner, _, counter = stamp.decode(errors="replace").strip().partition(" ")
    if not own.raft_counter:
        problem = "holds metadata that node.json does not know" if rqlited.has_log(directory) else ""
    elif not counter.isdecimal() or (own.raft_address and not rqlited.has_log(directory)):
        problem = "has been lost"
    elif failure:
        raise Refusal(f"{failure}. To rebuild its metadata, {state.replace_advice(own.node)}")
    elif owner != raft_id(own):
        problem = f"belongs to {owner}"
    else:
        problem = "is older than node.json" if int(counter) < own.raft_counter else ""
    if problem:
        raise Refusal(
            f"the Raft directory {directory} {problem}. Put the right one back, or {state.replace_advice(own.node)}"
        )


def set_aside(data_dir: str) -> None:
    """Rename a node's Raft directory, if it has one, so that the node can join with an empty one. Raises: OSError."""
    directory = os.path.join(data_dir, state.RAFT_DIRECTORY)
    if files.names(directory):
        files.unlink(os.path.join(directory, rqlite_files.BALLAST))
        os.rename(directory, kept := f"{directory}.old-{secrets.token_hex(4)}")
        durable_files.sync_directory(data_dir)
        _log.warning("cluster.raft_set_aside", extra={"directory": kept})


@contextmanager
def single_voter(config: Config) -> Iterator[None]:
    """Run this node's rqlited as the leader of a cluster of one. node.json must exist. Raises: Refusal, OSError."""
    own = state.load(config.cluster.data_dir)
    assert own is not None, "the caller creates the node's state"
    voter = Voter(config, StateFile(config.cluster.data_dir, own))
    voter.check_directory()
    try:
        try:
            retry(voter.found_alone, Waiting, every(POLL_S, for_s=SINGLE_START_MAX_S))
        except Waiting as waiting:
            raise Refusal(f"rqlited did not start within {SINGLE_START_MAX_S:g} s: {waiting}") from None
        yield
    finally:
        voter.stop()
