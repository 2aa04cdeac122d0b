"""Looks for evidence of lost writes at the end of `cluster recover`, while the recovered voter is still stopped."""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from itertools import islice
from typing import Final, NamedTuple

from bleepstore.cluster.node.state import RAFT_DIRECTORY, Waiting
from bleepstore.cluster.voters import log_end, rqlite_files
from bleepstore.cluster.voters.rqlite_api import RqliteApi
from bleepstore.config import Config
from bleepstore.config.kinds import host_and_port, host_with_port
from bleepstore.domain.dates import exact_time
from bleepstore.domain.errors import S3Error
from bleepstore.metadata.base import GARBAGE_SLICE_MAX
from bleepstore.metadata.sql.garbage import UNREFERENCED
from bleepstore.storage.erasure.disk import DiskUnavailable, is_full
from bleepstore.storage.erasure.layout import SETS
from bleepstore.storage.erasure.pool import Pool

BLOBS_MAX: Final = 200_000  # the store is down during the comparison, so fsck checks any further blobs

_LAST_COMMIT: Final = "SELECT committed_ms FROM operations ORDER BY number DESC LIMIT 1"
_UNKNOWN: Final = f"SELECT count(*) FROM ({UNREFERENCED.replace(':blobs', '?')})"  # noqa: S608 - a constant


class Survivor(NamedTuple):
    """The surviving voter, which `cluster recover` makes the only one."""

    directory: str
    raft_id: str


def evidence(config: Config, survivor: Survivor) -> list[str]:
    """Return the findings as sentences for the operator.

    A check that fails becomes a sentence too, rather than an error, because the recovery itself has succeeded.
    """
    found: list[str] = []
    try:
        with closing(Pool.from_config(config, local_only=True)) as pool:
            found += _later_logs(pool, survivor)  # this comes first, because rqlited writes to the survivor's log
            with log_end.isolated(config, survivor.directory, survivor.raft_id, _own_address(config)) as api:
                last_ms = _number(api, _LAST_COMMIT)
                unless = ", unless the cold tier has them" if config.storage.backend == "tiered" else ""
                found.append(f"The surviving metadata ends at {exact_time(last_ms)}. Later writes are lost{unless}.")
                found.append(_unknown_blobs(api, pool))
    except (Waiting, S3Error, OSError) as error:
        found.append(f"The surviving metadata could not be compared with the disks: {str(error).rstrip('.')}.")
    if config.is_cluster:
        found.append("The other nodes' disks were not examined. They may have blobs that this node never received.")
    return [*found, "Small objects are stored in the metadata, so their loss leaves no evidence. Nor do lost deletes."]


def _later_logs(pool: Pool, survivor: Survivor) -> Iterator[str]:
    """Yield a sentence for each other Raft log on this machine's disks that was written after the survivor's."""
    own_s = os.path.getmtime(os.path.join(survivor.directory, rqlite_files.LOG))
    for disk in pool.local_disks():
        for path in rqlite_files.paths(disk.path, f"{RAFT_DIRECTORY}/*/{rqlite_files.LOG}"):
            if (written_s := os.path.getmtime(path)) > own_s:
                yield (
                    f"The log in {os.path.dirname(path)} was written until {exact_time(int(written_s * 1_000))}, "
                    "later than the surviving one. It is kept, but not used."
                )


def _unknown_blobs(api: RqliteApi, pool: Pool) -> str:
    blobs, compared, unknown = islice(_local_blobs(pool), BLOBS_MAX), 0, 0
    while batch := list(islice(blobs, GARBAGE_SLICE_MAX)):
        compared += len(batch)
        unknown += _number(api, _UNKNOWN, json.dumps(batch))
    which = "the first" if compared == BLOBS_MAX else "the"
    meaning = " They are probably the data of lost writes." if unknown else ""
    return f"The surviving metadata does not know {unknown} of {which} {compared} blobs on this machine.{meaning}"


def _local_blobs(pool: Pool) -> Iterator[str]:
    """Yield the references of the blobs that have a fragment on a working disk of this machine, each once."""
    for number in range(SETS):
        refs: set[str] = set()
        for disk in pool.local_disks():
            with suppress(DiskUnavailable):
                page = disk.fragments(number)
                refs.update(each.ref for each in page)
                while is_full(page) and len(refs) < BLOBS_MAX:
                    page = disk.fragments(number, page[-1].ref)
                    refs.update(each.ref for each in page)
        yield from refs


def _number(api: RqliteApi, *statement: str) -> int:
    """Return the only value of a query. Raises: OSError."""
    rows: Sequence[Sequence[int]] = api.query([statement])[0]
    if not rows:
        raise OSError(api.errors or "it has no commits")
    return rows[0][0]


def _own_address(config: Config) -> str:
    """Return an address that reaches this process. Where the command runs, `cluster.advertise_addr` may not."""
    host, port = host_and_port(config.cluster.bind_addr)
    is_any = not config.is_cluster or not host.strip("0.:")
    return host_with_port("127.0.0.1" if is_any else host, port)
