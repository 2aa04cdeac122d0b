"""A *continuation* restarts a cluster from the metadata of one node, the *source*: `cluster recover` and `cluster move`.

rqlite's recovery commits a node's whole log, including entries that no majority had. Nodes that each recovered their
own log could therefore disagree for ever, so only the source does. Its new layout gives every other member a *related*
incarnation, which ends like the old one. A node that finds such an entry sets its log aside and joins as a new voter.

DATA_DIR/takeover      on the source: the new layout, until the other files agree with it
DATA_DIR/raft.former/  on another node: its Raft directory and node.json from before, until it has joined
"""

from __future__ import annotations

import os
import secrets
from dataclasses import replace
from logging import getLogger
from typing import Final

from bleepstore.cluster.node import state
from bleepstore.cluster.node.state import NodeState, Refusal, StateFile, raft_id
from bleepstore.cluster.voters import rqlite_files, rqlited
from bleepstore.cluster.voters.voter import set_aside
from bleepstore.managed_rqlite import raft_address
from bleepstore.storage.erasure.layout import Layout, Node, UnreadableLayout
from bleepstore.storage.local import files
from bleepstore.util import durable_files

PLAN_FILE: Final = "takeover"
FORMER_DIRECTORY: Final = "raft.former"
VERSION_STEP: Final = 1_000_000  # the new layout needs a higher version than any that an absent node has
KEPT_DIGITS: Final = 16  # a continuation keeps an incarnation's last digits; the Raft id uses its first ones

_log = getLogger("bleepstore.cluster")


def are_related(one: str, other: str) -> bool:
    """Return whether two incarnations belong to one data directory, before and after a continuation."""
    return one != other and one[-KEPT_DIGITS:] == other[-KEPT_DIGITS:]


def begin(file: StateFile, layout: Layout) -> None:
    """Store the plan to continue from this node, with the nodes in `layout`. rqlited must be stopped.

    Raises: Refusal, OSError.
    """
    own = file.state
    if own.raft_address:
        rqlited.require_complete(_directories(file)[0])

    def renewed(node: Node) -> Node:
        related = secrets.token_hex(8) + node.incarnation[-KEPT_DIGITS:]
        return replace(node, incarnation=own.incarnation if node.id == own.node else related)

    version = (layout.version // VERSION_STEP + 1) * VERSION_STEP
    plan = replace(layout, version=version, nodes=tuple(map(renewed, layout.nodes)))
    state.write(os.path.join(file.directory, PLAN_FILE), plan.dump())


def complete(file: StateFile) -> Layout | None:
    """Carry out the continuation that `begin` has stored, if any, and return its layout. Raises: Refusal, OSError."""
    own, path = file.state, os.path.join(file.directory, PLAN_FILE)
    if (plan := state.read(path)) is None:
        return None
    if own.raft_address and (rqlite_files.is_incomplete(_directories(file)[0]) or not _has_metadata(file)):
        # Earlier releases left the plan behind when they refused a recovery. No other node has seen it.
        files.unlink(path)
        durable_files.sync_directory(file.directory)
        _log.warning("cluster.takeover_dropped", extra={"reason": "this node's metadata is damaged or missing"})
        return None
    try:
        layout = Layout.load(plan)
    except UnreadableLayout as error:
        raise Refusal(f"{path}: {error}. Repeat the command that recovered or moved the cluster") from error
    if own.raft_address:
        address = next(each.address for each in layout.nodes if each.id == own.node)
        rqlited.force_members(os.path.join(file.directory, state.RAFT_DIRECTORY), {raft_id(own): address})
        file.update(voters=(raft_id(own),), raft_address=raft_address(address))
    state.save_layout(file.directory, layout)
    files.unlink(path)
    durable_files.sync_directory(file.directory)
    return layout


def successor(own: NodeState, layout: Layout) -> str | None:
    """Return the new incarnation that a continuation has assigned to this node, or None if there is none to adopt."""
    return next((each.incarnation for each in layout.nodes if are_related(each.incarnation, own.incarnation)), None)


def follow(file: StateFile, incarnation: str) -> None:
    """Set the node's log aside, and adopt a new incarnation. Its rqlited must be stopped. Raises: OSError."""
    own, (raft, former) = file.state, _directories(file)
    if _has_metadata(file):
        retire_former(file)
        state.save(raft, own)
        _rename(raft, former)
    set_aside(file.directory)
    if own.is_outdated or (own.raft_address and not os.path.exists(former)):
        file.store(state.new(own.node))  # its disks may have been restored too, so it needs `cluster replace`
    else:
        file.store(NodeState(own.node, incarnation, own.pool, seen=own.seen))
    _log.warning("cluster.rejoining", extra={"reason": "the cluster was recovered or moved"})


def retire_former(file: StateFile) -> None:
    """Rename the former Raft directory, if any, so that it is kept but never used. Raises: OSError."""
    raft, former = _directories(file)
    if os.path.exists(former):
        _rename(former, kept := f"{raft}.old-{secrets.token_hex(4)}")
        _log.warning("cluster.raft_set_aside", extra={"directory": kept})


def own_metadata(file: StateFile) -> tuple[NodeState, str]:
    """Return the state and directory of this node's metadata: the former ones until it has rejoined after `follow`.

    Raises: Refusal, OSError.
    """
    raft, former = _directories(file)
    before = None if _has_metadata(file) else state.load(former)
    return (file.state, raft) if before is None else (before, former)


def restore_former(file: StateFile) -> None:
    """Undo `follow` if the source was lost before this node had received its metadata. Raises: Refusal, OSError."""
    (before, found), (raft, former) = own_metadata(file), _directories(file)
    if found == former:
        set_aside(file.directory)
        file.store(before)
        _rename(former, raft)


def _has_metadata(file: StateFile) -> bool:
    return bool(file.state.raft_address) and rqlited.has_log(_directories(file)[0])


def _directories(file: StateFile) -> tuple[str, str]:
    return os.path.join(file.directory, state.RAFT_DIRECTORY), os.path.join(file.directory, FORMER_DIRECTORY)


def _rename(source: str, target: str) -> None:
    os.rename(source, target)
    durable_files.sync_directory(os.path.dirname(target))
