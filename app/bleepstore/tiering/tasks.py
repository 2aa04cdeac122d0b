"""Decides when the shipper, the evictor and the compactor work. Each has a thread, so none waits for another."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from logging import getLogger
from typing import Final

from bleepstore.config.kinds import ConfigError
from bleepstore.domain.errors import S3Error
from bleepstore.runtime.back_off import pause_after
from bleepstore.tiering.acknowledgement import await_cold
from bleepstore.tiering.cold import reason_of
from bleepstore.tiering.compactor import Compactor
from bleepstore.tiering.evictor import Evictor
from bleepstore.tiering.log import PAGE_ROWS
from bleepstore.tiering.ownership import READ_ONLY, Overtaken
from bleepstore.tiering.shipper import Shipper
from bleepstore.tiering.tier import Tier

POLL_S: Final = 0.05
ACK_POLL_S: Final = 0.005  # while clients wait for the shipper
SEAL_AFTER_S: Final = 1.0  # commits wait this long for others, because a service charges for each segment
CHECK_OWNER_EVERY_S: Final = 30.0
MAINTAIN_EVERY_S: Final = 600.0
RESCAN_AFTER_S: Final = 5.0
RETRY_MIN_S, RETRY_MAX_S = 0.1, 10.0
CHECKPOINT_WAIT_MAX_S: Final = 3_600.0

_log = getLogger("bleepstore.tier")


def run(tier: Tier, finishing: threading.Event, reserve_bytes: int | None) -> None:
    """Work until `finishing` is set, and then until everything is shipped or an attempt fails."""
    if tier.is_read_only or tier.log.state().fence == READ_ONLY:
        finishing.wait()
        return
    has_shipped = threading.Event()
    for task in (partial(_evict, tier, Evictor(tier, reserve_bytes)), partial(_compact, tier, has_shipped)):
        threading.Thread(target=task, daemon=True).start()
    with tier.hot.lock("shipper", waits=True):
        _ship(tier, finishing, has_shipped)


def _ship(tier: Tier, finishing: threading.Event, has_shipped: threading.Event) -> None:
    shipper, is_eager = Shipper(tier), tier.settings.ack == "cold"
    began_s, failures = 0.0, 0
    while True:
        is_finishing, state, idle_s = finishing.is_set(), tier.log.state(), time.monotonic() - began_s
        waiting = state.lwm - state.hwm
        if is_finishing and not waiting:
            return
        is_full = waiting >= PAGE_ROWS or state.lag_bytes >= shipper.batch_bytes
        is_due = waiting and (is_eager or is_finishing or is_full or idle_s >= SEAL_AFTER_S)
        if not (is_due or failures or not shipper.is_owner or idle_s >= CHECK_OWNER_EVERY_S):
            finishing.wait(ACK_POLL_S if is_eager else POLL_S)
            continue
        began_s = time.monotonic()
        if _attempt(tier, "shipping", shipper.step):
            failures = 0
            has_shipped.set()
        elif is_finishing:
            _log.warning("tier.not_flushed", extra={"commits": waiting, "lag_bytes": state.lag_bytes})
            return
        else:
            failures += 1
            finishing.wait(pause_after(failures, RETRY_MIN_S, RETRY_MAX_S))


def _evict(tier: Tier, evictor: Evictor) -> None:
    scanned_s, stuck_at, failures = -MAINTAIN_EVERY_S, None, 0
    while True:
        began_s = time.monotonic()
        try:
            hwm, idle_s = tier.log.state().hwm, began_s - scanned_s
            # If the last scan found too little to evict, another is useless until more has been shipped.
            if idle_s >= MAINTAIN_EVERY_S or (evictor.is_due() and (hwm != stuck_at or idle_s >= RESCAN_AFTER_S)):
                stuck_at = None if evictor.step() else hwm
                scanned_s, failures = time.monotonic(), 0
        except Exception as error:
            if not isinstance(error, Overtaken):  # normal while the shipper begins its timeline
                _log_failure("eviction", error)
            failures += 1
            time.sleep(pause_after(failures, RETRY_MIN_S, RETRY_MAX_S))
        time.sleep(POLL_S)


def _compact(tier: Tier, has_shipped: threading.Event) -> None:
    compactor = Compactor(tier, partial(await_cold, tier.log, CHECKPOINT_WAIT_MAX_S))
    has_shipped.wait()
    while True:
        is_done = _attempt(tier, "compaction", compactor.step)
        time.sleep(MAINTAIN_EVERY_S if is_done else 6 * RETRY_MAX_S)


def _attempt(tier: Tier, task: str, step: Callable[[], object]) -> bool:
    """Run a step, and return whether it succeeded. The reason for a failure is saved for `tier status`."""
    reason = ""
    try:
        step()
    except Exception as error:
        reason = reason_of(error)
        _log_failure(task, error)
    with suppress(S3Error):
        if reason != getattr(tier.log.state(), f"{task}_error"):
            tier.log.update(**{f"{task}_error": reason})
    return not reason


def _log_failure(task: str, error: Exception) -> None:
    is_expected = isinstance(error, S3Error | OSError | ConfigError)
    _log.error("tier.failed", extra={"task": task, "reason": reason_of(error)}, exc_info=None if is_expected else error)
