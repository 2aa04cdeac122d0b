"""Checks at a node's start that its data directory is its own."""

from __future__ import annotations

import os

from bleepstore import managed_rqlite
from bleepstore.cluster.node import state
from bleepstore.cluster.node.state import Refusal
from bleepstore.config import Config


def own_state(config: Config) -> state.NodeState:
    """Return the state in the data directory, or store a new one. Raises: Refusal, OSError."""
    directory, name = config.cluster.data_dir, config.cluster.node_id
    if os.path.exists(os.path.join(directory, state.CONVERTING)):
        raise Refusal("the conversion of this store to a cluster is unfinished. Run `bleepstore cluster init` again")
    found = state.load(directory)
    if found is not None and found.node != name and (found.pool or found.raft_counter):
        raise Refusal(
            f"{directory} belongs to node {found.node}, but cluster.node_id is {name}. If data directories were "
            f"swapped, swap them back. Otherwise set cluster.node_id to {found.node}, because a node cannot be renamed"
        )
    is_empty = found is None or not (found.pool or found.raft_counter or managed_rqlite.load_layout(directory))
    if is_empty and os.path.exists(path := config.metadata.sqlite.path):
        if os.path.exists(path + state.CONVERTED_SUFFIX):  # a refused start of the embedded store creates a database
            raise Refusal(
                f"{directory} is empty, although the store at {path} has been converted to a cluster. If the "
                f"directory is not mounted, mount it. If it is lost, move {path} away, and replace this node"
            )
        raise Refusal(
            f"{path} holds an embedded store, whose objects a new cluster would not have. To convert the store, run "
            "`bleepstore cluster init`. To start without it, move the file away"
        )
    if found is None or found.node != name:
        state.save(directory, found := state.new(name))
    return found
