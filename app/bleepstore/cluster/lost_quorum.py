"""Makes one surviving node the only voter, after a majority of the nodes has lost its data for good."""

from __future__ import annotations

import os
from dataclasses import replace
from typing import TYPE_CHECKING

from bleepstore import managed_rqlite
from bleepstore.cluster import rqlited, state
from bleepstore.cluster.nodes import ask_nodes
from bleepstore.cluster.state import Refusal, StateFile, raft_id
from bleepstore.cluster.voter import Voter

if TYPE_CHECKING:
    from bleepstore.config import Config


def make_only_voter(config: Config) -> list[str]:
    """Prepare this stopped node to lead alone at its next start. Return the ids of the other members.

    Changes that only the lost nodes had committed are gone. Raises: Refusal, OSError.
    """
    directory = config.cluster.data_dir
    own, layout = state.load(directory), managed_rqlite.load_layout(directory)
    if own is None or layout is None or not own.raft_address:
        raise Refusal(f"{directory} holds no metadata of a cluster. Run this command on a node that has its data")
    if own.is_outdated:
        raise Refusal(f"{directory} was restored from a snapshot. Run this command on a node that has its current data")
    reports = ask_nodes(config, layout).reports
    if running := [each.node.id for each in reports if each.has_data or (each.greeting and each.node.id == own.node)]:
        raise Refusal(
            f"nodes that have their data are running: {', '.join(running)}. If the cluster has a quorum, use "
            "`bleepstore cluster replace`. Otherwise stop all nodes first"
        )
    Voter(config, StateFile(directory, own)).check_directory()
    rqlited.force_members(os.path.join(directory, state.RAFT_DIRECTORY), {raft_id(own): config.cluster.advertise_addr})
    state.save(directory, replace(own, voters=(raft_id(own),)))
    return [node.id for node in layout.nodes if node.id != own.node]
