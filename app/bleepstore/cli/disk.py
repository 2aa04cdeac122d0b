"""The commands `bleepstore disk status`, `add`, `replace` and `remove`, for the `erasure` backend."""

from __future__ import annotations

import json
import os
import sys
from argparse import Namespace
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from typing import Any

from bleepstore.bootstrap.command_store import opened
from bleepstore.bootstrap.failures import reason_of
from bleepstore.bootstrap.origin_guard import require_outside
from bleepstore.cli import tables
from bleepstore.cli.invocation import OK, PROBLEMS, Commands, Invocation
from bleepstore.cluster.status.report import ClusterStatus, cluster_status
from bleepstore.config import Config, ConfigError
from bleepstore.config.checks.cluster import VOTERS
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.healing import disk_changes
from bleepstore.healing.lost import LOST_MAX
from bleepstore.healing.status import DiskStatus, awaited_advice, located
from bleepstore.storage.erasure.layout import SETS, Member
from bleepstore.storage.erasure.pool import Pool

LOST_SHOWN_MAX = 10
FOLLOW = "A running server does this in the background, and so does `bleepstore scrub`. See `bleepstore disk status`."


def add_command(commands: Commands, text: str) -> None:
    group = commands.group("disk", text)
    parser = group.add(
        "status", status, "Show each disk, and how many more can be lost. The exit code is 0 if all is well."
    )
    parser.add_argument("--json", action="store_true", help="print the status as JSON")
    parser = group.add("add", partial(_change, _add), "Add a disk, and move a share of the data to it.", "PATH")
    parser.add_argument("path", metavar="PATH", help="an empty directory on the new disk")
    parser = group.add("replace", partial(_change, _replace), "Rebuild a missing disk's data on a new disk.", "PATH")
    parser.add_argument("path", metavar="PATH", help="an empty directory on the new disk")
    parser = group.add(
        "remove", partial(_change, _remove), "Move a disk's data to the other disks, and then remove it.", "PATH"
    )
    parser.add_argument("path", metavar="PATH", help="the disk's directory, or its id")
    parser.add_argument(
        "--force", action="store_true", help="abandon a missing disk that is being removed, and any data that needs it"
    )


def status(invocation: Invocation) -> int:
    """Return 0 if the pool is healthy, otherwise 1."""
    config = invocation.config
    with opened_pool(config) as pool:
        try:
            with opened(config, Effect.NONE) as store:
                found = cluster_status(config, pool, store.metadata)
        except (ConfigError, S3Error) as error:
            print(f"bleepstore: only the disks can be shown: {reason_of(error)}", file=sys.stderr)
            found = cluster_status(config, pool, None)
        _print_warnings(pool)
    print(json.dumps(found.storage_json(), indent=2) if invocation.options.json else rendered(found))
    if config.manages_rqlite and not config.is_cluster and not invocation.options.json:
        print(f"The metadata is on {VOTERS} of the disks, and survives the loss of only one of them at a time.")
    return OK if found.is_healthy else PROBLEMS


def _add(config: Config, options: Namespace, store: Store, pool: Pool) -> str:
    require_outside(config, store, options.path)
    new = disk_changes.add(store.metadata, pool, options.path)
    _warn_about(config, pool, new)
    return f"Added {new.path}. A share of the fragments will be moved to it.\n{FOLLOW}"


def _replace(config: Config, options: Namespace, store: Store, pool: Pool) -> str:
    require_outside(config, store, options.path)
    old, new = disk_changes.replace(store.metadata, pool, options.path)
    _warn_about(config, pool, new)
    return f"{new.path} replaces the missing disk {old.id[:8]}. Its fragments will be rebuilt.\n{FOLLOW}"


def _remove(config: Config, options: Namespace, store: Store, pool: Pool) -> str:
    if options.force:
        gone = disk_changes.abandon(store.metadata, pool, options.path)
        return f"The disk {gone.id[:8]} has left the pool. Run `bleepstore scrub` to learn whether blobs are lost."
    voters = VOTERS if config.manages_rqlite and not config.is_cluster else 0
    member = disk_changes.remove(store.metadata, pool, options.path, voters=voters)
    path = located(pool, member).path
    return f"{path} will be drained. Keep it mounted until it is gone from the list of disks.\n{FOLLOW}"


@contextmanager
def opened_pool(config: Config) -> Iterator[Pool]:
    """Find the disks of an existing pool. Raises: ConfigError."""
    if not config.storage.uses_pool:
        raise ConfigError(
            f"storage.backend is {config.storage.backend}, but this command needs the erasure backend. Give it the "
            "server's configuration, or the disks of `bleepstore server` in BLEEPSTORE_STORAGE_ERASURE_DISKS"
        )
    with closing(Pool.from_config(config)) as pool:
        try:
            pool.refresh()
        except S3Error as error:
            raise ConfigError(reason_of(error)) from error
        yield pool


def rendered(verdict: ClusterStatus) -> str:
    """Return a table of the disks, followed by what the operator needs to know about the blobs and the metadata."""
    found = verdict.pool
    columns = ["node", "disk", "id", "state", "size_bytes", "free_bytes", "last_scrub"][not found.layout.nodes :]
    problems = [f"{each.member.name} ({each.member.id[:8]}): {each.reason}" for each in found.disks if each.reason]
    table = tables.table(map(_row, found.disks), columns)
    return "\n".join([table, *problems, *verdict.problems, *summary(verdict), *verdict.warnings])


def summary(verdict: ClusterStatus) -> Iterator[str]:
    """Yield sentences about the failures that the store survives, and about the work that remains."""
    found = verdict.pool
    code = found.layout.target
    how = f"as {_count(code.width, 'copy', 'copies')}" if code.data == 1 else f"with the code {code}"
    if found.has_unreadable:
        yield f"Blobs are stored {how}. So many disks are missing that some blobs cannot be read."
    elif found.tolerated is None or found.tolerated_disks is None:
        yield f"Blobs are stored {how}. Without the metadata, it is unknown how many more failures they survive."
    else:
        disks = _count(verdict.spare_disks or 0, "more disk")
        nodes = f"{_count(verdict.spare or 0, 'more node')}, or " if found.tolerated_unit == "node" else ""
        yield f"Blobs are stored {how}. {nodes}{disks} can be lost now."
        if found.doubt:
            yield f"No redundancy is assumed, because {found.doubt}."
    if verdict.metadata_disk:
        yield f"{verdict.metadata_disk} holds the only copy of the metadata."
    if found.survey is not None and found.survey_sets_left:
        caveat = "" if found.survey.is_known else " Until it has finished, no redundancy is assumed."
        yield f"The survey has compared {SETS - found.survey_sets_left} of {SETS} sets.{caveat}"
    if found.awaited:
        yield awaited_advice(found.awaited)
    if found.waiting:
        yield f"Waiting for healing: {_count(found.waiting, 'blob')}."
    if found.lost:
        more = " or more" if len(found.lost) >= LOST_MAX else ""
        yield f"LOST: {_count(len(found.lost), 'blob')}{more} cannot be repaired. `bleepstore fsck` names the objects."
        yield from (f"  {ref}" for ref in found.lost[:LOST_SHOWN_MAX])
        yield "Once you have replaced or deleted those objects, their blobs stay listed until the sweep removes them."


def _change(change: Callable[[Config, Namespace, Store, Pool], str], invocation: Invocation) -> int:
    config = invocation.config
    with opened_pool(config) as pool, opened(config, Effect.NONE) as store:
        print(change(config, invocation.options, store, pool))
    return OK


def _warn_about(config: Config, pool: Pool, new: Member) -> None:
    if new.path not in map(os.path.abspath, config.storage.erasure.disks):
        print(f"bleepstore: also add {new.path} to storage.erasure.disks; no restart is needed", file=sys.stderr)
    _print_warnings(pool)


def _print_warnings(pool: Pool) -> None:
    for warning in pool.warnings():
        print(f"bleepstore: {warning}", file=sys.stderr)


def _row(disk: DiskStatus) -> dict[str, Any]:
    scrub, row = disk.scrub, disk.to_json()
    last = None if scrub is None or scrub.finished_ms is None else tables.short_date(scrub.finished_ms)
    return row | {
        "disk": disk.member.path,
        "id": disk.member.id[:8],
        "state": "draining, missing" if disk.is_draining_and_missing else disk.condition,
        "last_scrub": last if scrub is None or scrub.share is None else f"running, {scrub.share:.0%}",
    }


def _count(count: int, one: str, many: str = "") -> str:
    return f"{count} {one if count == 1 else many or one + 's'}"
