"""Describes the buckets' usage for `mc stat`, and the disks for `mc admin info`. See specs/minio-admin.md."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, Self

from bleepstore import runtime
from bleepstore.admin.minio.call import Call, json_response
from bleepstore.config import Config
from bleepstore.core.buckets.usage import read_usage
from bleepstore.domain.dates import iso_date
from bleepstore.observe.metrics.store_collector import disks_of, read_disk
from bleepstore.s3.request import S3Response
from bleepstore.storage.erasure.code import Code

BUCKETS_MAX: Final = 100_000  # in one response, which has the largest ones


def usage(call: Call) -> S3Response:
    return runtime.offload_scan(_usage, call)


@dataclass(frozen=True, slots=True)
class OnlyDisk:
    """The directory of a main backend that lies on one local disk. `path` is empty for the other backends."""

    path: str

    @classmethod
    def from_config(cls, config: Config) -> Self:
        return cls(disks_of(config).get("storage", ""))

    def as_pool(self) -> list[dict[str, Any]]:
        """Return the disk as the status of a pool lists it, or nothing if it cannot be measured. This blocks."""
        try:
            disk = read_disk(self.path)
        except OSError:
            return []
        return [{"id": "", "node": "", "path": os.path.abspath(self.path), "state": "up", **disk._asdict()}]


def backend(disks: Sequence[Mapping[str, Any]], code: Code) -> dict[str, Any]:
    online = sum(disk["size_bytes"] is not None for disk in disks)
    return {
        "backendType": "Erasure",
        "onlineDisks": online,
        "offlineDisks": len(disks) - online,
        "standardSCParity": code.parity,
        "totalSets": [-(-len(disks) // code.width)],
        "totalDrivesPerSet": [code.width],
    }


def drives(disks: Sequence[Mapping[str, Any]], code: Code) -> list[dict[str, Any]]:
    """Return a drive for each disk, numbered so that `mc` computes the usable space.

    `mc` adds up the drives that have the first `code.data` indexes of a set. Our disks have no fixed indexes, so these
    go to as many online disks as the code leaves for data, the smallest first. If that is not a whole number, the last
    of them reports only the fraction that remains.
    """
    whole, remainder = divmod(len(disks) * code.data, code.width)
    counted = whole + bool(remainder)
    order = sorted(range(len(disks)), key=lambda number: disks[number]["size_bytes"] or float("inf"))
    found = {}
    for rank, number in enumerate(order):
        if rank < counted:
            set_index, index = divmod(rank, code.data)
        else:
            set_index, index = divmod(rank - counted, code.parity)
            index += code.data
        share = remainder / code.width if remainder and rank == whole else 1
        found[number] = _drive(disks[number], share) | {"pool_index": 0, "set_index": set_index, "disk_index": index}
    return [found[number] for number in range(len(disks))]


def _drive(disk: Mapping[str, Any], share: float) -> dict[str, Any]:
    size_bytes, free_bytes = (int((disk[name] or 0) * share) for name in ("size_bytes", "free_bytes"))
    return {
        "endpoint": f"{disk['node']}:{disk['path']}".removeprefix(":"),
        "path": disk["path"],
        "uuid": disk["id"],
        "state": "offline" if disk["size_bytes"] is None else "ok",
        "healing": disk["state"] == "rebuilding",
        "totalspace": size_bytes,
        "usedspace": size_bytes - free_bytes,
        "availspace": free_bytes,
    }


def _usage(call: Call) -> S3Response:
    found = read_usage(call.request.store.metadata, BUCKETS_MAX)
    return json_response(
        {
            "lastUpdate": iso_date(call.now_ms),
            "objectsCount": found.objects,
            "versionsCount": found.versions,
            "objectsTotalSize": found.size_bytes,
            "bucketsCount": found.buckets,
            "bucketsUsageInfo": {
                each.bucket: {"size": each.size_bytes, "objectsCount": each.objects, "versionsCount": each.versions}
                for each in found.largest
            },
            "bucketsSizes": {each.bucket: each.size_bytes for each in found.largest},
        }
    )
