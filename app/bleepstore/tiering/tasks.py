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
SEAL_AFTER_S: Final = 1.0  # commits are batched for this long, because services charge for each upload
DIRECTORY_SEAL_AFTER_S: Final = 0.25
CHECK_OWNER_EVERY_S: Final = 30.0
MAINTAIN_EVERY_S: Final = 600.0
RESCAN_AFTER_S: Final = 5.0
RETRY_MIN_S, RETRY_MAX_S = 0.1, 10.0
PASS_ON_AFTER: Final = 5  # give up the lease after this many failures in a row; another node may reach the service
CHECKPOINT_WAIT_MAX_S: Final = 3_600.0

_log = getLogger("bleepstore.tier")


class Lease:
    """The right to ship, evict and compact. A single machine always has it; raft/tasks.py has a cluster's lease."""

    def is_held(self) -> bool:
        return True

    def pass_on(self) -> None:
        """Release the lease, so that another node can take it."""


def run(tier: Tier, finishing: threading.Event, lease: Lease) -> None:
    """Run the three tasks until `finishing` is set. Then ship the remaining commits, unless an attempt fails."""
    if tier.why_held() or (not tier.log.is_shared and tier.log.state().fence == READ_ONLY):
        _read_once(tier, finishing)
        finishing.wait()
        return
    has_claimed = threading.Event()
    for task in (partial(_evict, tier, lease), partial(_compact, tier, lease, has_claimed)):
        threading.Thread(target=task, daemon=True).start()
    with tier.hot.lock("shipper", waits=True):
        while True:
            try:
                _ship(tier, lease, finishing, has_claimed)
            except S3Error as error:  # the metadata is not available
                log_failure("shipping", error)
                finishing.wait(SEAL_AFTER_S)
            has_claimed.clear()
            if finishing.wait(POLL_S):
                return


def _read_once(tier: Tier, finishing: threading.Event) -> None:
    """End a new store's wait for its cold tier. On a server that ships, the shipper's claim does that."""
    failures = 0
    while not finishing.is_set():
        try:
            if not tier.log.awaits_first_read():
                return
            if not tier.log.why_unused():
                tier.ownership.check()
        except S3Error as error:
            log_failure("shipping", error)
        failures += 1
        finishing.wait(pause_after(failures, RETRY_MIN_S, RETRY_MAX_S))


def _ship(tier: Tier, lease: Lease, finishing: threading.Event, has_claimed: threading.Event) -> None:
    """Ship in a new timeline for as long as this process holds the lease."""
    shipper = Shipper(tier)
    is_eager = tier.settings.ack == "cold"
    seal_after_s = DIRECTORY_SEAL_AFTER_S if tier.cold.directory else SEAL_AFTER_S
    began_s = 0.0
    failures = 0
    last = 0  # while finishing, the position up to which to ship
    while lease.is_held():
        is_finishing = finishing.is_set()
        if is_finishing:
            last = last or tier.log.state().lwm  # other nodes may go on writing
        state = tier.log.recent_state()
        idle_s = time.monotonic() - began_s
        waiting = state.lwm - state.hwm
        if is_finishing and state.hwm >= last:
            return
        is_full = waiting >= PAGE_ROWS or state.lag_bytes >= shipper.batch_bytes
        is_due = waiting and (is_eager or is_finishing or is_full or idle_s >= seal_after_s)
        must_check_owner = not shipper.is_owner or idle_s >= CHECK_OWNER_EVERY_S
        if not (is_due or failures or must_check_owner):
            finishing.wait(ACK_POLL_S if is_eager else POLL_S)
            continue
        began_s = time.monotonic()
        is_shipped = _attempt(tier, lease, "shipping", shipper.step)
        if shipper.is_owner:  # also after a failure, because the compactor may free the space that was lacking
            has_claimed.set()
        if is_shipped:
            failures = 0
        elif is_finishing:
            _log.warning("tier.not_flushed", extra={"commits": waiting, "lag_bytes": state.lag_bytes})
            return
        else:
            failures += 1
            if failures >= PASS_ON_AFTER and not state.fence:
                lease.pass_on()
            finishing.wait(pause_after(failures, RETRY_MIN_S, RETRY_MAX_S))


def _evict(tier: Tier, lease: Lease) -> None:
    evictor = Evictor(tier)
    scanned_s = -MAINTAIN_EVERY_S
    stuck_at = None
    failures = 0
    while True:
        time.sleep(POLL_S)
        if not lease.is_held():
            continue
        try:
            hwm = tier.log.recent_state().hwm
            idle_s = time.monotonic() - scanned_s
            # If the last scan found too little to evict, another is useless until more has been shipped.
            is_worth_scanning = hwm != stuck_at or idle_s >= RESCAN_AFTER_S
            if idle_s >= MAINTAIN_EVERY_S or (evictor.is_due() and is_worth_scanning):
                has_freed_enough = evictor.step()
                stuck_at = None if has_freed_enough else hwm
                scanned_s = time.monotonic()
                failures = 0
        except Exception as error:
            if not isinstance(error, Overtaken):  # normal while the shipper begins its timeline
                log_failure("eviction", error)
            failures += 1
            time.sleep(pause_after(failures, RETRY_MIN_S, RETRY_MAX_S))


def _compact(tier: Tier, lease: Lease, has_claimed: threading.Event) -> None:
    compactor = Compactor(tier, partial(await_cold, tier.log, CHECKPOINT_WAIT_MAX_S))
    while True:
        has_claimed.wait()
        is_done = _attempt(tier, lease, "compaction", compactor.step)
        time.sleep(MAINTAIN_EVERY_S if is_done else 6 * RETRY_MAX_S)


def _attempt(tier: Tier, lease: Lease, task: str, step: Callable[[], object]) -> bool:
    """Run a step, and return whether it succeeded. The reason for a failure is saved for `tier status`."""
    reason = ""
    try:
        step()
    except Exception as error:
        reason = reason_of(error)
        log_failure(task, error)
    with suppress(S3Error):
        if lease.is_held() and reason != getattr(tier.log.state(), f"{task}_error"):
            tier.log.update(**{f"{task}_error": reason})
    return not reason


def log_failure(task: str, error: Exception) -> None:
    is_expected = isinstance(error, S3Error | OSError | ConfigError)
    _log.error("tier.failed", extra={"task": task, "reason": reason_of(error)}, exc_info=None if is_expected else error)
