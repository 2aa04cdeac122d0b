"""Waits for the healer to move all blobs off a leaving node, and advises the operator if it cannot."""

from __future__ import annotations

import shlex
import time
from collections.abc import Callable
from typing import Final

from bleepstore.cluster.node.state import Refusal, replace_advice
from bleepstore.healing import layout_changes
from bleepstore.healing.status import DiskStatus, PoolStatus, awaited_advice, pool_status
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.erasure import placement
from bleepstore.storage.erasure.disk import PoolRefused
from bleepstore.storage.erasure.layout import Layout
from bleepstore.storage.erasure.pool import Pool

POLL_S: Final = 0.5
HINDERED_MAX_S: Final = 30.0  # how long to wait at a known obstacle; long enough for another node to restart
STALLED_MAX_S: Final = 1_800.0  # how long to wait without any progress; a single blob may have 5 GiB


def draining(layout: Layout, node_id: str, *, reduces_redundancy: bool) -> Layout:
    """Return the layout with a node's disks draining: no set uses them any more. Raises: Refusal, PoolRefused."""
    leaving = [each for each in layout.disks if each.node == node_id and each not in layout.draining]
    if not leaving:
        return layout
    others = {each.node for each in layout.disks if each not in layout.draining} - {node_id}
    if not others:
        raise Refusal(f"{node_id} holds the last copy of every blob, because no other node stores any")
    result = placement.rebalanced(
        layout, layout.disks, layout.nodes, {each.id for each in (*layout.draining, *leaving)}
    )
    if (len(others) < 3 or result.target != layout.target) and not reduces_redundancy:
        raise Refusal(
            f"without {node_id}, the cluster would have {len(others)} nodes and store blobs as {result.target}, so it "
            "would survive fewer failures. Add a node first, replace this one, or accept that with "
            f"`bleepstore cluster leave {node_id} --reduce-redundancy`"
        )
    if (reason := placement.lost_zone_tolerance(layout, result)) and not reduces_redundancy:
        raise Refusal(
            f"without {node_id}, the cluster would no longer survive the loss of a zone: {reason}. Add a node to its "
            f"zone first, or accept that with `bleepstore cluster leave {node_id} --reduce-redundancy`"
        )
    return result


def wait_until_drained(metadata: MetadataStore, pool: Pool, node_id: str, report: Callable[[str], object]) -> None:
    """Wait until the healer has taken the node's disks out of the layout, which proves that no blob needs them.

    Raises: Refusal if it makes no progress.
    """
    before: PoolStatus | None = None
    advanced_s = unhindered_s = time.monotonic()
    while any(disk.node == node_id for disk in layout_changes.synchronise(metadata, pool).disks):
        status, now_s = pool_status(pool, metadata), time.monotonic()
        advice = hindrance(status, node_id)
        if before is None or _has_advanced(before, status, is_hindered=bool(advice)):
            advanced_s = unhindered_s = now_s
        elif not advice:
            unhindered_s = now_s
        if now_s - unhindered_s > HINDERED_MAX_S or now_s - advanced_s > STALLED_MAX_S:
            advice = advice or "The healer makes no progress. Run `bleepstore scrub`, which does its work."
            raise Refusal(
                f"{node_id} cannot leave yet, but its blobs keep moving where they can. {advice} Then run "
                f"`bleepstore cluster leave {node_id}` again"
            )
        report(f"moving blobs: {status.survey_sets_left} sets left, {status.waiting} blobs wait. {advice}".strip())
        before = status
        time.sleep(POLL_S)


def hindrance(status: PoolStatus, node_id: str) -> str:
    """Return why a node's disks cannot be drained and what to do about it, or "" if no obstacle is known."""
    own = [each for each in status.disks if each.member.node == node_id]
    if any(each.condition != "draining" for each in own):
        return f"Another command has given {node_id} a disk."
    if missing := [each for each in status.disks if each.condition == "missing"]:
        return _missing_advice(status, missing[0])
    full = [each.member for each in status.disks if each.condition == "full"]
    if full and (status.waiting or status.survey_sets_left):
        names = ", ".join(f"{each.path} of {each.node}" for each in full)
        return f"These disks are full or read-only: {names}. Free some space on them, or add a disk or a node."
    if status.survey is None or status.survey_sets_left:
        return ""
    silent = [each.member for each in status.disks if each.state is None]
    if silent and (any(each.node == node_id for each in status.awaited) or not status.survey.is_settled):
        return awaited_advice(silent)
    if status.lost and not status.waiting and any(each.state is not None for each in own):
        return (
            "Its disks may hold the remains of lost blobs. `bleepstore fsck` names their objects. Delete those or "
            "upload them again, and wait an hour for the sweep."
        )
    return ""


def _has_advanced(before: PoolStatus, after: PoolStatus, *, is_hindered: bool) -> bool:
    if (before.survey and before.survey.cursor) != (after.survey and after.survey.cursor):
        return True
    is_paced = (before.survey and before.survey.beats) != (after.survey and after.survey.beats)
    # While a disk is missing or full, clients' writes make `waiting` rise and fall, so a drop is not progress.
    return (after.waiting < before.waiting or is_paced) and not is_hindered


def _missing_advice(status: PoolStatus, disk: DiskStatus) -> str:
    node, path = disk.member.node, disk.member.path
    advice = (
        f"The disk {path} of {node} must receive blobs, but does not answer. Start {node}, or mount the disk. If only "
        f"the disk is lost, mount an empty one and run `bleepstore disk replace {shlex.quote(path)}` on {node}."
    )
    if any(each.member.node == node and each.state is not None for each in status.disks):
        return advice
    try:
        draining(status.layout, node, reduces_redundancy=False)
    except Refusal, PoolRefused:
        return f"{advice} If {node} is lost, start an empty node with its id, and {replace_advice(node)}."
    return f"{advice} If {node} is gone for good, run `bleepstore cluster leave {node}`."
