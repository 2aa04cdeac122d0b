"""The `bleepstore scrub` command."""

from __future__ import annotations

import json
from dataclasses import asdict
from functools import partial

from bleepstore.cli.disk import opened_pool, summary
from bleepstore.cli.failures import print_error
from bleepstore.cli.invocation import OK, PROBLEMS, Invocation
from bleepstore.cli.progress import Display
from bleepstore.cli.scrub_objects import ObjectScrub
from bleepstore.cli.store import opened
from bleepstore.cluster.status.report import cluster_status
from bleepstore.config import ConfigError
from bleepstore.domain.errors import S3Error
from bleepstore.healing.full_scrub import FullScrub
from bleepstore.healing.repairs import HealReport
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.util.sizes import decimal_size

DATA_LOST = 3


def scrub(invocation: Invocation) -> int:
    """Return 0 if all data is intact and fully redundant, DATA_LOST if some cannot be repaired, and otherwise 1."""
    try:
        return _scrub(invocation) if invocation.config.storage.uses_pool else _scrub_without_pool(invocation)
    except ConfigError as error:
        if not isinstance(error.__cause__, MetadataUnavailable):
            raise
        return print_error(error, "scrub")  # the configuration may be right, and a later run may succeed


def _scrub_without_pool(invocation: Invocation) -> int:
    with opened(invocation.config) as store, Display() as display:
        objects = ObjectScrub(store, display, is_json=invocation.options.json)
        try:
            objects.run()
        except S3Error as error:
            display.end()
            return print_error(error, "scrub")
    print(json.dumps(objects.to_json(), indent=2) if invocation.options.json else objects.summary())
    return DATA_LOST if objects.damaged else PROBLEMS if objects.metadata_problems else OK


def _scrub(invocation: Invocation) -> int:
    with opened_pool(invocation.config) as pool, opened(invocation.config) as store, Display() as display:
        work = FullScrub(store, pool, partial(_show, display))
        objects = ObjectScrub(store, display, is_json=invocation.options.json)
        try:
            work.run()
            objects.run()
            status = cluster_status(invocation.config, pool, store.metadata)
        except S3Error as error:
            display.end()
            return print_error(error, "scrub")
    unverified = [each.path for each in work.unverified if each in status.pool.layout.disks]
    if invocation.options.json:
        print(
            json.dumps(
                asdict(work.report) | objects.to_json() | {"unverified_disks": unverified} | status.storage_json(),
                indent=2,
            )
        )
    else:
        print(f"scrub: {_counts(work.report)}")
        print(objects.summary())
        for path in unverified:
            print(f"{path} could not be verified. See `bleepstore disk status`.")
        print("\n".join([*status.problems, *summary(status)]))
    # Other voters may have intact copies of damaged inline data.
    if status.pool.lost or objects.damaged_blobs or (objects.damaged and not invocation.config.manages_rqlite):
        return DATA_LOST
    if objects.damaged or objects.metadata_problems:
        return PROBLEMS
    return OK if status.is_healthy and not unverified else PROBLEMS


def _show(display: Display, phase: str, share: float, report: HealReport) -> None:
    display.show(phase, share, lambda _: f"{phase}: {share:.0%}, {_counts(report)}")


def _counts(report: HealReport) -> str:
    return (
        f"verified {decimal_size(report.bytes_verified)}, damaged fragments {report.fragments_damaged}, "
        f"blobs healed {report.blobs_healed}, written {decimal_size(report.bytes_written)}"
    )
