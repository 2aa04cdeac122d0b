"""The steps of `bleepstore tier flush`, which works with or without a server."""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import partial
from typing import Final

from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.tiering.audit import audit_blobs, complete_hot_tier
from bleepstore.tiering.cold import reason_of
from bleepstore.tiering.compactor import Compactor
from bleepstore.tiering.history import Gap, route
from bleepstore.tiering.ownership import Overtaken
from bleepstore.tiering.shipper import Shipper
from bleepstore.tiering.tier import Tier

POLL_S: Final = 0.05
CLAIMS_MAX: Final = 3  # by other nodes during one `flush`


def flush(tier: Tier, timeout_s: float, report: Callable[[str], object], *, forces_checkpoint: bool) -> int:
    """Wait until the cold tier has every commit so far, and return its position. Raises: S3Error."""
    if reason := tier.why_held():
        raise ServiceUnavailable(reason)
    require_in_use(tier)
    for claims in range(CLAIMS_MAX + 1):
        try:
            hwm = _ship_and_audit(tier, timeout_s, report, forces_checkpoint=forces_checkpoint)
            break
        except Overtaken:
            if claims == CLAIMS_MAX or not tier.log.is_shared:
                raise
    if lost := tier.log.count_lost():
        raise ServiceUnavailable(
            f"The log is shipped, but {lost} blobs are lost. `bleepstore fsck` names their objects."
        )
    try:
        if missing := complete_hot_tier(tier):
            raise ServiceUnavailable(f"{missing} cold copies are damaged. `bleepstore fsck` names their objects.")
    except S3Error as error:
        raise ServiceUnavailable(f"The log is shipped, but the hot tier lacks blobs: {reason_of(error)}") from error
    return hwm


def require_in_use(tier: Tier) -> None:
    if reason := tier.log.why_unused():
        raise ServiceUnavailable(reason)


def _ship_and_audit(tier: Tier, timeout_s: float, report: Callable[[str], object], *, forces_checkpoint: bool) -> int:
    await_shipped = partial(_await_shipped, tier, Shipper(tier), timeout_s, report)
    await_shipped(tier.log.state().lwm)
    if forces_checkpoint or not _can_be_rebuilt(tier, report):
        Compactor(tier, await_shipped).step(forces_checkpoint=True)
    else:
        with tier.hot.lock("compactor", waits=True):
            audit_blobs(tier, tier.log.state())
    await_shipped(tier.log.state().lwm)
    state = tier.log.state()
    tier.ownership.require(state.timeline)
    return state.hwm


def _can_be_rebuilt(tier: Tier, report: Callable[[str], object]) -> bool:
    state = tier.log.state()
    try:
        route(tier.cold.files(), state.timeline, state.hwm)
    except Gap as gap:
        report(f"{gap} Taking a checkpoint.")
        return False
    return True


def _await_shipped(
    tier: Tier, shipper: Shipper, timeout_s: float, report: Callable[[str], object], position: int
) -> None:
    """Wait for the server's shipper, or do its work if a single machine has none."""
    until_s = time.monotonic() + timeout_s
    reported = ""
    while True:
        with tier.hot.lock("shipper") as is_alone:
            if is_alone and not tier.log.is_shared:
                shipper.step()
                tier.log.update(shipping_error="")
        state = tier.log.state()
        if state.fence:
            raise ServiceUnavailable(state.fence)
        if state.hwm >= position and not state.next_timeline:
            return
        if state.shipping_error not in ("", reported):
            reported = state.shipping_error
            report(f"waiting, because shipping fails: {reported}")
        if time.monotonic() > until_s:
            reason = state.shipping_error or "The shipper is still working."
            raise ServiceUnavailable(f"After {timeout_s:g} s, {position - state.hwm} commits are not shipped. {reason}")
        time.sleep(POLL_S)
