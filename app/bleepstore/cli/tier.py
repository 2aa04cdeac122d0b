"""`bleepstore tier init`, `status`, `flush`, `rebuild` and `detach`."""

from __future__ import annotations

import argparse
import json
import logging
import sys
from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import Final

from bleepstore import runtime
from bleepstore.backup.repository import BackupError
from bleepstore.bootstrap.command_store import exclusive_use, opened
from bleepstore.bootstrap.destination import NewStore
from bleepstore.bootstrap.failures import print_error
from bleepstore.cli import confirm_restore
from bleepstore.cli.invocation import OK, PROBLEMS, Command, Commands, Invocation
from bleepstore.cli.spellings import add_confirm, seconds
from bleepstore.config.kinds import ConfigError
from bleepstore.core.mode import Effect
from bleepstore.domain import past_times
from bleepstore.domain.dates import exact_time
from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.runtime.data_lock import DataLocked
from bleepstore.server.recovery import run_recovery
from bleepstore.storage.base import MAIN
from bleepstore.tiering.backend import TieredStorage
from bleepstore.tiering.cold import ColdTier, reason_of
from bleepstore.tiering.detach import detach
from bleepstore.tiering.flush import flush, require_in_use
from bleepstore.tiering.rebuild import Point
from bleepstore.tiering.rebuild_steps import rebuild_into
from bleepstore.tiering.status import read_status
from bleepstore.tiering.tier import Tier
from bleepstore.util.sizes import binary_size

SKEW_MAX_MS: Final = 300_000  # the clock of the server that wrote the tier may have been ahead of this machine's


def add_command(commands: Commands, text: str) -> None:
    group = commands.group("tier", text)
    group.parser.set_defaults(is_anonymous=True)

    def add(name: str, command: Command, text: str) -> argparse.ArgumentParser:
        return group.add(name, partial(_run, command), text)

    add("init", _init, "Start a cold tier in storage.tiered.directory. Make sure first that its disk is mounted.")
    parser = add("status", _status, "Show how far the cold tier is behind. The exit code is 0 if all is well.")
    parser.add_argument("--json", action="store_true", help="print the status as JSON")
    parser = add("flush", _flush, "Wait until the cold tier has every write so far. Works with or without a server.")
    parser.add_argument(
        "--timeout",
        type=seconds,
        default=600,
        metavar="DURATION",
        help="stop retrying after this long, in seconds or as in 2h; default: 10m",
    )
    parser.add_argument(
        "--checkpoint", action="store_true", help="then take a checkpoint, and do the cold tier's other maintenance"
    )
    parser = add("rebuild", _rebuild, "Recreate the store in an empty directory or cluster, from the cold tier alone.")
    parser.add_argument(
        "--time", type=_time_ms, metavar="TIME", help=f"rebuild an earlier state: {past_times.EXPECTED}"
    )
    parser.add_argument(
        "--read-only", action="store_true", help="make a copy that leaves the cold tier to the server that uses it"
    )
    add_confirm(parser)
    parser = add("detach", _detach, "Copy all data to the hot tier, and stop using the cold one.")
    parser.add_argument("--skip-damaged", action="store_true", help="accept the loss of blobs that the cold tier lacks")


def _run(command: Command, invocation: Invocation) -> int:
    backend = invocation.config.storage.backend
    if backend != "tiered":
        raise ConfigError(
            f"storage.backend is {backend}, but this command needs the tiered backend. Give it the server's settings, "
            "for example with --config"
        )
    logging.getLogger("bleepstore").addHandler(logging.NullHandler())  # commands print their own messages
    try:
        return command(invocation)
    except S3Error as error:
        return print_error(ServiceUnavailable(reason_of(error)))
    except (BackupError, DataLocked, OSError) as error:
        return print_error(error)


def _init(invocation: Invocation) -> int:
    directory = TieredStorage.from_config(invocation.config).cold.directory
    if directory is None:
        raise ConfigError("storage.tiered.cold is a storage service, and only a directory needs this command")
    try:
        is_new = directory.initialise()
    except S3Error as error:
        # A failure of the disk has a service's message, and the note "CODE: cause".
        causes = (note.partition(": ")[2] for note in getattr(error, "__notes__", ()))
        return print_error(ServiceUnavailable(next(causes, error.message)))
    if is_new:
        print(f"tier init: {directory.path} is ready")
    else:
        print(f"tier init: {directory.path} already holds a store's cold tier, so nothing was changed")
        print("If that is another store, choose another directory, or get that store with `bleepstore tier rebuild`.")
    if warning := directory.same_disk_warning():
        print(f"bleepstore: warning: {warning}", file=sys.stderr)
    return OK


def _status(invocation: Invocation) -> int:
    with opened(invocation.config, Effect.NONE) as store:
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
    with opened(invocation.config, Effect.NONE) as store:
        tier = Tier.of(store)
        hwm = flush(tier, invocation.options.timeout, _report, forces_checkpoint=invocation.options.checkpoint)
    print(f"tier flush: {tier.cold.address} has everything up to position {hwm}")
    return OK


def _rebuild(invocation: Invocation) -> int:
    config, options = invocation.config, invocation.options

    def announce(point: Point, cold: ColdTier) -> None:
        place = "the cluster" if config.is_cluster else config.data_dir
        print(f"tier rebuild: {place} has the state of {exact_time(point.committed_ms)} (position {point.position})")
        if options.read_only:  # a read-only copy takes nothing over, and never sends anything
            return
        if config.is_cluster:
            print(f"It now takes over {cold.address}. Any other server that uses it becomes read-only.")
        else:
            print(f"`serve` or `tier flush` on it takes over {cold.address}. Stop any other server that uses it first.")
        if not options.confirms:
            confirm_restore.announce("tier rebuild", options)

    new = NewStore(config, run_recovery)
    rebuild_into(new, options.time, _report, announce, is_read_only=options.read_only, is_held=not options.confirms)
    print("tier rebuild: the cold tier has every blob")
    return OK


def _detach(invocation: Invocation) -> int:
    config = invocation.config
    if config.is_cluster:
        with opened(config, Effect.NONE) as store:
            require_in_use(Tier.of(store))  # before the nodes are paused
    with exclusive_use(config):
        address, missing = detach(config, opened(config, Effect.NONE), skips_damaged=invocation.options.skip_damaged)
    print(f"tier detach: {address} has all data{f' except {missing} blobs' if missing else ''}")
    backend = "erasure, and restart one node at a time" if config.is_cluster else "local"
    print(f"Set storage.backend to {backend}. The cold tier is unchanged.")
    return PROBLEMS if missing else OK


def _report(text: str) -> None:
    print(f"… {text}", file=sys.stderr, flush=True)


def _used(size_bytes: int, max_bytes: int | None) -> str:
    return binary_size(size_bytes) + ("" if max_bytes is None else f" of {binary_size(max_bytes)}")


def _time_ms(text: str) -> int:
    now_ms = runtime.now_ms()
    try:
        time_ms = _moment_ms(text, now_ms)
    except ValueError:
        raise argparse.ArgumentTypeError(
            "expected a time with its zone, such as 2026-03-01T14:30:00Z or 2026-03-01T15:30+01:00, or an age such as "
            f"2h, not {text!r}"
        ) from None
    if time_ms > now_ms + SKEW_MAX_MS:
        raise argparse.ArgumentTypeError(
            f"{text.strip()} is in the future. This machine's time is {exact_time(now_ms)}. For the newest state, leave "
            "out --time"
        )
    return time_ms


def _moment_ms(text: str, now_ms: int) -> int:
    """Accept every ISO 8601 time with a zone, and the forms of `past_times`. Raises: ValueError."""
    with suppress(ValueError):
        if (moment := datetime.fromisoformat(text.strip())).tzinfo:
            return round(moment.timestamp() * 1_000)
    return past_times.moment_ms(text, now_ms)
