"""Judges the server's health, so that the console's overview and `bleepstore admin status` give the same verdict."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from bleepstore.storage.local.files import default_reserve_bytes
from bleepstore.util.sqlite_files import DAMAGED

ROOM_MIN_SHARE: Final = 0.05  # of a disk, above the reserve at which uploads are rejected

Json = Mapping[str, Any]


def verdict(status: Json, cluster: Json | None, nearly_full: list[str], *, has_nodes: bool) -> dict[str, Any]:
    """Return the fields `health` and `problems`, given the other fields of the status and the state of a pool."""
    problems = dict(_of_store(status)) | dict(_of_copies(status))
    if cluster is not None:
        problems |= _of_cluster(cluster) if has_nodes else _of_pool(cluster["storage"])
    if nearly_full:
        problems["space"] = (
            f"Little or no disk space is left for {', '.join(nearly_full)}. A full disk rejects uploads."
        )
    is_failing = status["status"] != "ok" or (cluster is not None and cluster["health"] == "unavailable")
    return {"health": "failing" if is_failing else "degraded" if problems else "healthy", "problems": problems}


def is_nearly_full(disk: Json, reserve_bytes: int | None) -> bool:
    """`reserve_bytes` is None for the default. A disk whose size is unknown is not full."""
    if not disk["size_bytes"]:
        return False
    reserve_bytes = default_reserve_bytes(disk["size_bytes"]) if reserve_bytes is None else reserve_bytes
    return bool(disk["free_bytes"] - reserve_bytes < ROOM_MIN_SHARE * disk["size_bytes"])


def _of_store(status: Json) -> Iterator[tuple[str, str]]:
    if names := [name for name, part in status["parts"].items() if DAMAGED in (part.get("detail") or "")]:
        yield "database", f"A database is damaged ({', '.join(names)}). See docs/operate/integrity.md."
    if count := status["integrity"] and status["integrity"]["damaged"]:
        subject = "1 object is" if count == 1 else f"{count} objects are"
        yield "damaged", f"{subject} damaged. `bleepstore scrub` and the log event object.damaged have the names."
    if status["read_only"]:
        yield "read-only", status["read_only"]
    if status["deletes_suspended"]:
        yield "deletes", status["deletes_suspended"]
    if status["is_restore_unconfirmed"]:
        yield (
            "restore",
            "This store was restored or imported. Replication, events and scheduled backups wait until you run "
            "`bleepstore confirm-restore`. Do that only if it replaces the original.",
        )
    if count := status["failing_origins"]:
        yield "origins", f"{count} failing origin{'s' * (count > 1)}. `bleepstore admin origin list` has the names."
    if status.get("tables"):
        yield "tables", status["tables"]
    if status["tier_problems"]:
        yield "tier", f"Cold tier: {', '.join(status['tier_problems'])}. `bleepstore tier status` gives the cause."


def _of_copies(status: Json) -> Iterator[tuple[str, str]]:
    backup, copies = status["backup"], status["safety_copies"]
    if backup and backup["error"]:
        yield "backups", f"The last scheduled backup failed: {backup['error']}"
    elif backup and backup["is_overdue"]:
        yield "backups", "The scheduled backup is overdue."
    if copies and copies["error"]:
        yield "copies", f"The last safety copy was not made: {copies['error']}"


def _of_cluster(cluster: Json) -> dict[str, str]:
    if cluster["health"] == "healthy":
        return {}
    return {"cluster": f"The cluster is {cluster['health']}. `bleepstore cluster status` gives the cause."}


def _of_pool(pool: Json) -> dict[str, str]:
    if pool["healthy"]:
        return {}
    causes = "".join(f"{each['path']} is {each['state']}. " for each in pool["disks"] if each["state"] != "up")
    return {"disks": f"The disks lack their full redundancy. {causes}`bleepstore disk status` has the details."}
