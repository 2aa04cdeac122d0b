"""`bleepstore tier status`, `flush`, `rebuild` and `detach`."""

from __future__ import annotations

import json
import logging
import os
import sys
import time
from contextlib import closing
from functools import partial
from typing import Final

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
from bleepstore.metadata.sqlite.store import SqliteStore
from bleepstore.server.locks import DataLocked
from bleepstore.storage.base import MAIN
from bleepstore.tiering import rebuild, startup
from bleepstore.tiering.audit import audit_blobs, count_missing
from bleepstore.tiering.backend import TieredStorage
from bleepstore.tiering.cold import reason_of
from bleepstore.tiering.compactor import Compactor
from bleepstore.tiering.history import Gap, route
from bleepstore.tiering.log import Blob, CommitLog
from bleepstore.tiering.shipper import Shipper
from bleepstore.tiering.status import read_status
from bleepstore.tiering.tier import Tier
from bleepstore.util.sizes import binary_size

POLL_S: Final = 0.05


def run(invocation: Invocation) -> int:
    backend = invocation.config.storage.backend
    if backend != "tiered":
        raise ConfigError(
            f"storage.backend is {backend}, but this command needs the tiered backend. Give it the server's settings, "
            "for example with --config"
        )
    logging.getLogger("bleepstore").addHandler(logging.NullHandler())  # commands print their own messages
    command = {"status": _status, "flush": _flush, "rebuild": _rebuild, "detach": _detach}[invocation.options.action]
    try:
        return command(invocation)
    except S3Error as error:
        return print_error(ServiceUnavailable(reason_of(error)))
    except (DataLocked, OSError) as error:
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
        print(f"hot tier     {_used(status.hot_bytes, status.hot_max_bytes)} in {tier.hot.root_dir}")
        print(f"cold tier    {tier.cold.address}")
        print(f"committed    position {status.lwm} (LWM)")
        print(f"shipped      position {status.hwm} (HWM)")
        print(f"lag          {_used(status.lag_bytes, status.lag_max_bytes)}, {status.lag_seconds:.0f} s")
        print(f"checkpoint   {'none yet' if status.checkpoint_ms is None else exact_time(status.checkpoint_ms)}")
        for kind, text in status.problems.items():
            print(f"{kind}: {text}")
    return PROBLEMS if status.problems else OK


def _flush(invocation: Invocation) -> int:
    with opened(invocation.config) as store:
        tier = Tier.of(store)
        if tier.is_read_only:
            raise ServiceUnavailable(store.why_read_only())
        await_shipped = partial(_await_shipped, tier, Shipper(tier), invocation.options.timeout)
        await_shipped(tier.log.state().lwm)
        if invocation.options.checkpoint or not _can_be_rebuilt(tier):
            Compactor(tier, await_shipped).step(forces_checkpoint=True)
        else:
            with tier.hot.lock("compactor", waits=True):
                audit_blobs(tier, tier.log.state())
        await_shipped(tier.log.state().lwm)
        state, lost = tier.log.state(), tier.log.count_lost()
        tier.ownership.require(state.timeline)
    if lost:
        raise ServiceUnavailable(
            f"The log is shipped, but {lost} blobs are lost. `bleepstore fsck` names their objects."
        )
    print(f"tier flush: {tier.cold.address} has everything up to position {state.hwm}")
    return OK


def _can_be_rebuilt(tier: Tier) -> bool:
    state = tier.log.state()
    try:
        route(tier.cold.files(), state.timeline, state.hwm)
    except Gap as gap:
        _report(f"{gap} Taking a checkpoint.")
        return False
    return True


def _await_shipped(tier: Tier, shipper: Shipper, timeout_s: float, position: int) -> None:
    """Wait for the server's shipper, or do its work if none runs."""
    until_s = time.monotonic() + timeout_s
    while True:
        with tier.hot.lock("shipper") as is_alone:
            if is_alone:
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


def _rebuild(invocation: Invocation) -> int:
    config, options = invocation.config, invocation.options
    backend = TieredStorage.from_config(config)
    path, cold = config.metadata.sqlite.path, backend.cold
    if os.path.lexists(path):
        raise ServiceUnavailable(
            f"{path} exists already. Rebuild into an empty directory, with --data-dir. "
            "Paths that the configuration names take precedence over --data-dir."
        )
    if options.read_only and backend.read_mark() is not None:
        raise ServiceUnavailable(f"{backend.hot.root_dir} is in use. Give the copy its own storage.local.root_dir.")
    with exclusive_use(config):
        point = rebuild.rebuild(cold, path, options.time, _report, is_read_only=options.read_only)
        migrate(path, prepare=partial(startup.prepare, config))
    print(
        f"tier rebuild: {config.data_dir} has the state of {exact_time(point.committed_ms)} (position {point.position})"
    )
    if not options.read_only:
        print(f"`serve` or `tier flush` on it takes over {cold.address}. Stop any other server that uses it first.")
    _report("checking that the cold tier has every blob; the server can start meanwhile")
    with closing(SqliteStore(path)) as metadata:
        metadata.open()
        if missing := count_missing(CommitLog(metadata), cold):
            raise ServiceUnavailable(
                f"The store is rebuilt, but {cold.address} lacks at least {missing} blobs. After the first start, "
                "`bleepstore fsck --quick` names their objects."
            )
    return OK


def _detach(invocation: Invocation) -> int:
    config = invocation.config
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
        migrate(config.metadata.sqlite.path, prepare=commit_log.drop)
    print(f"tier detach: {tier.hot.root_dir} has all data{f' except {missing} blobs' if missing else ''}")
    print("Set storage.backend to local. The cold tier is unchanged.")
    return PROBLEMS if missing else OK


def _fetch_all(tier: Tier) -> int:
    """Give the hot tier a verified copy of every blob, and return the number of those that neither tier can supply."""
    backend, monitor = tier.store.tiered, tier.store.delete_gate
    assert isinstance(backend, TieredStorage)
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


def _report(text: str) -> None:
    print(f"… {text}", file=sys.stderr, flush=True)


def _used(size_bytes: int, max_bytes: int) -> str:
    return f"{binary_size(size_bytes)} of {binary_size(max_bytes)}"
