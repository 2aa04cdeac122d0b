"""Makes one surviving node the only voter, after a majority of the nodes has lost its data for good."""

from __future__ import annotations

from typing import TYPE_CHECKING

from bleepstore import managed_rqlite
from bleepstore.cluster import moving, state, takeover
from bleepstore.cluster.hello import REFUSED
from bleepstore.cluster.state import Refusal, StateFile
from bleepstore.cluster.voters.voter import Voter

if TYPE_CHECKING:
    from bleepstore.config import Config


def make_only_voter(config: Config) -> list[str]:
    """Prepare this stopped node to lead alone at its next start. Return the ids of the other members.

    Changes that only the lost nodes had committed are gone. Raises: Refusal, OSError.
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
    takeover.restore_former(file)
    if not file.state.raft_address:
        raise no_metadata
    if file.state.is_outdated:
        raise Refusal(f"{directory} was restored from a snapshot. Run this command on a node that has its current data")
    Voter(config, file).check_directory()
    file.update(is_formed=True)  # the node serves without waiting for a second voter
    takeover.begin(file, moving.readdressed(layout, {own.node: config.cluster.advertise_addr}))
    takeover.complete(file)
    return [node.id for node in layout.nodes if node.id != own.node]
