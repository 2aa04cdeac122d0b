"""Makes one surviving node the only voter, after a majority of the nodes has lost its data for good."""

from __future__ import annotations

import os

from bleepstore import managed_rqlite
from bleepstore.cluster.greetings.hello import REFUSED
from bleepstore.cluster.membership import moving
from bleepstore.cluster.node import state
from bleepstore.cluster.node.state import Refusal, StateFile, raft_id
from bleepstore.cluster.recovery import continuation, flag as recovery_flag
from bleepstore.cluster.recovery.lost_writes import Survivor
from bleepstore.cluster.voters import rqlited, voter_space
from bleepstore.cluster.voters.voter import check_stamp
from bleepstore.config import Config


def make_only_voter(config: Config) -> tuple[Survivor, list[str]]:
    """Make this stopped node the only voter from its next start. Return its voter, and the other members' ids.

    Changes that only the lost nodes had committed are gone. Raises: Refusal, before anything is changed; OSError.
    """
    directory = config.cluster.data_dir
    own, layout = state.load(directory), managed_rqlite.load_layout(directory)
    no_metadata = Refusal(f"{directory} holds no metadata of a cluster. Run this command on a node that has its data")
    if own is None or layout is None or all(each.id != own.node for each in layout.nodes):
        raise no_metadata
    found = moving.running_nodes(config, layout.pool, [each.address for each in layout.nodes])
    if running := [each.node for each in found if each.status != REFUSED or each.node == own.node]:
        raise Refusal(
            f"nodes that have their data are running: {', '.join(running)}. If the cluster has a quorum, start this "
            "node, which then says what it needs. Otherwise stop all nodes first"
        )
    file = StateFile(directory, own)
    own, raft = continuation.own_metadata(file)
    if not own.raft_address:
        raise no_metadata
    if own.is_outdated:
        raise Refusal(f"{directory} was restored from a snapshot. Run this command on a node that has its current data")
    rqlited.find_program(config)
    check_stamp(raft, own)
    rqlited.require_complete(raft)

    voter_space.make_room(config)
    continuation.restore_former(file)
    recovery_flag.put(raft := os.path.join(directory, state.RAFT_DIRECTORY))
    file.update(is_formed=True)  # the node serves without waiting for a second voter
    continuation.begin(file, moving.readdressed(layout, {own.node: config.cluster.advertise_addr}))
    continuation.complete(file)
    return Survivor(raft, raft_id(own)), [node.id for node in layout.nodes if node.id != own.node]
