"""`bleepstore tier status`, `flush` and `detach`."""

from __future__ import annotations

import json
import logging
import time
from functools import partial
from typing import Final

from bleepstore.backup.repository import BackupError
from bleepstore.cli import tier_rebuild
from bleepstore.cli.exclusive import exclusive_use
from bleepstore.cli.failures import print_error
from bleepstore.cli.invocation import OK, PROBLEMS, Invocation
from bleepstore.cli.store import opened
from bleepstore.config.kinds import ConfigError
from bleepstore.core.ownership.monitor import OwnershipMonitor
from bleepstore.domain.dates import exact_time
from bleepstore.domain.errors import InternalError, S3Error, ServiceUnavailable
from bleepstore.metadata.sqlite import commit_log
from bleepstore.metadata.sqlite.migrate import migrate
from bleepstore.server.locks import DataLocked
from bleepstore.storage.base import MAIN
from bleepstore.tiering.audit import audit_blobs
from bleepstore.tiering.cold import reason_of
from bleepstore.tiering.compactor import Compactor
from bleepstore.tiering.history import Gap, route
from bleepstore.tiering.log import Blob
from bleepstore.tiering.ownership import Overtaken
from bleepstore.tiering.shipper import Shipper
from bleepstore.tiering.status import read_status
from bleepstore.tiering.tier import Tier
from bleepstore.tiering.two_tiers import TwoTiers
from bleepstore.util.sizes import binary_size

POLL_S: Final = 0.05
TAKEOVERS_MAX: Final = 3  # by other nodes during one `flush`


def run(invocation: Invocation) -> int:
    backend = invocation.config.storage.backend
    if backend != "tiered":
        raise ConfigError(
            f"storage.backend is {backend}, but this command needs the tiered backend. Give it the server's settings, "
            "for example with --config"
        )
    logging.getLogger("bleepstore").addHandler(logging.NullHandler())  # commands print their own messages
    commands = {"status": _status, "flush": _flush, "rebuild": tier_rebuild.run, "detach": _detach}
    try:
        return commands[invocation.options.action](invocation)
    except S3Error as error:
        return print_error(ServiceUnavailable(reason_of(error)))
    except (BackupError, DataLocked, OSError) as error:
        return print_error(error)


def _status(invocation: Invocation) -> int:
    with opened(invocation.config) as store:
        tier = Tier.of(store)
        status = read_status(tier)
        if not (health := store.storage.members()[MAIN].check()).ok:
            status.problems["hot tier fails"] = health.detail
    if invocation.options.json:
        print(json.dumps(status._asdict(), indent=2))
    else:
        print(f"hot tier     {_used(status.hot_bytes, status.hot_max_bytes)} in {tier.hot.address}")
        print(f"cold tier    {tier.cold.address}")
        print(f"committed    position {status.lwm} (LWM)")
        print(f"shipped      position {status.hwm} (HWM){f', by {status.shipper}' if status.shipper else ''}")
        print(f"lag          {_used(status.lag_bytes, status.lag_max_bytes)}, {status.lag_seconds:.0f} s")
        print(f"checkpoint   {'none yet' if status.checkpoint_ms is None else exact_time(status.checkpoint_ms)}")
        for kind, text in status.problems.items():
            print(f"{kind}: {text}")
    return PROBLEMS if status.problems else OK


def _flush(invocation: Invocation) -> int:
    with opened(invocation.config) as store:
        tier = Tier.of(store)
        if tier.is_read_only or store.why_root_only():
            raise ServiceUnavailable(store.why_read_only())
        _require_in_use(tier)
        for takeovers in range(TAKEOVERS_MAX + 1):
            try:
                hwm = _ship_and_audit(tier, invocation.options.timeout, forces_checkpoint=invocation.options.checkpoint)
                break
            except Overtaken:
                if takeovers == TAKEOVERS_MAX or not tier.log.is_shared:
                    raise
        lost = tier.log.count_lost()
    if lost:
        raise ServiceUnavailable(
            f"The log is shipped, but {lost} blobs are lost. `bleepstore fsck` names their objects."
        )
    print(f"tier flush: {tier.cold.address} has everything up to position {hwm}")
    return OK


def _ship_and_audit(tier: Tier, timeout_s: float, *, forces_checkpoint: bool) -> int:
    await_shipped = partial(_await_shipped, tier, Shipper(tier), timeout_s)
    await_shipped(tier.log.state().lwm)
    if forces_checkpoint or not _can_be_rebuilt(tier):
        Compactor(tier, await_shipped).step(forces_checkpoint=True)
    else:
        with tier.hot.lock("compactor", waits=True):
            audit_blobs(tier, tier.log.state())
    await_shipped(tier.log.state().lwm)
    state = tier.log.state()
    tier.ownership.require(state.timeline)
    return state.hwm


def _can_be_rebuilt(tier: Tier) -> bool:
    state = tier.log.state()
    try:
        route(tier.cold.files(), state.timeline, state.hwm)
    except Gap as gap:
        tier_rebuild.report(f"{gap} Taking a checkpoint.")
        return False
    return True


def _await_shipped(tier: Tier, shipper: Shipper, timeout_s: float, position: int) -> None:
    """Wait for the server's shipper, or do its work if a single machine has none."""
    until_s = time.monotonic() + timeout_s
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
        if time.monotonic() > until_s:
            reason = state.shipping_error or "The shipper is still working."
            raise ServiceUnavailable(f"After {timeout_s:g} s, {position - state.hwm} commits are not shipped. {reason}")
        time.sleep(POLL_S)


def _detach(invocation: Invocation) -> int:
    config = invocation.config
    if config.is_cluster:
        with opened(config) as store:
            _require_in_use(Tier.of(store))  # before the nodes are paused
    with exclusive_use(config):
        with opened(config) as store:
            tier = Tier.of(store)
            if (missing := _fetch_all(tier)) and not invocation.options.skip_damaged:
                advice = (
                    tier.log.state().fence or "`bleepstore fsck` names their objects; --skip-damaged gives them up."
                )
                raise ServiceUnavailable(
                    f"{missing} blobs are missing or damaged, so the store is still tiered. {advice}"
                )
            if config.is_cluster:
                from bleepstore.tiering.raft.startup import detach

                detach(tier)
        if not config.is_cluster:
            migrate(config.metadata.sqlite.path, prepare=commit_log.drop)
    print(f"tier detach: {tier.hot.address} has all data{f' except {missing} blobs' if missing else ''}")
    backend = "erasure, and restart one node at a time" if config.is_cluster else "local"
    print(f"Set storage.backend to {backend}. The cold tier is unchanged.")
    return PROBLEMS if missing else OK


def _fetch_all(tier: Tier) -> int:
    """Give the hot tier a verified copy of every blob, and return the number of those that neither tier can supply."""
    backend, monitor = tier.store.tiered, tier.store.delete_gate
    assert isinstance(backend, TwoTiers)
    assert isinstance(monitor, OwnershipMonitor)
    monitor.recognise(MAIN)
    if not (health := tier.store.storage.members()[MAIN].check()).ok:
        raise ServiceUnavailable(health.detail)

    def is_missing(blob: Blob) -> bool:
        try:
            backend.fetch(blob, repairs=True)
        except InternalError:
            return True
        return False

    return sum(
        sum(tier.concurrently(is_missing, (blob for blob in page if not blob.is_dropped)))
        for page in tier.log.all_blobs()
    )


def _require_in_use(tier: Tier) -> None:
    if reason := tier.log.why_unused():
        raise ServiceUnavailable(reason)


def _used(size_bytes: int, max_bytes: int) -> str:
    return f"{binary_size(size_bytes)} of {binary_size(max_bytes)}"
