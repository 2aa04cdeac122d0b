"""Prints the results of `bleepstore backup`, as text or as the JSON that docs/reference/commands.md describes."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from bleepstore.cli.terminal import print_json
from bleepstore.core.maintenance.uncopied import Uncopied
from bleepstore.util.sizes import decimal_size

if TYPE_CHECKING:
    from bleepstore.backup.format import Manifest
    from bleepstore.backup.prune import Pruned
    from bleepstore.backup.repository import BackupError
    from bleepstore.backup.workers import BackupReport

_SNAPSHOT_FIELDS: Final = (
    *("id", "version", "engine", "has_objects", "blobs", "blobs_bytes", "metadata_bytes"),
    *("damaged", "uncopied", "uncopied_bytes", "is_scheduled"),
)
_SUSPENDED: Final = (
    "no old snapshot was removed, because deletes are suspended until `bleepstore fsck --adopt`. The old snapshots may "
    "have what the store has lost"
)
_IN_USE: Final = "old snapshots were not removed, because another command is using this repository"


class BackupOutput:
    """Prints each result of a backup as text at once, or collects them all for one JSON document at the `end`."""

    def __init__(self, *, is_json: bool) -> None:
        self._is_json = is_json
        self._document: dict[str, object] = {}

    def made(self, manifest: Manifest, report: BackupReport, location: str) -> None:
        copied_bytes = report.copied_bytes + report.metadata_bytes
        self._add(
            f"{described(manifest)}; {report.copied} blobs and {decimal_size(copied_bytes)} were new to {location}",
            repository=location,
            snapshot=_snapshot_json(manifest),
            copied=report.copied,
            copied_bytes=copied_bytes,
            pruned=None,
            why_not_pruned=None,
        )

    def deletes_suspended(self) -> None:
        self._add(_SUSPENDED, why_not_pruned=_SUSPENDED)

    def pruned(self, pruned: Pruned) -> None:
        if pruned.must_wait:
            self._add(_IN_USE, why_not_pruned=_IN_USE)
            return
        self._add(
            f"removed {pruned.snapshots} old snapshots and {decimal_size(pruned.size_bytes)} that no other snapshot needs",
            pruned={"snapshots": pruned.snapshots, "size_bytes": pruned.size_bytes},
        )

    def end(self, problems: list[str]) -> None:
        """Print the JSON document if a snapshot was made, even if a later step has failed."""
        if self._is_json and self._document:
            print_json(self._document | {"problems": problems})

    def _add(self, text: str, **fields: object) -> None:
        self._document |= fields
        if not self._is_json:
            print(f"backup: {text}")


class ListOutput:
    """The same for the snapshots of `backup --list`."""

    def __init__(self, *, is_json: bool) -> None:
        self._is_json = is_json
        self._snapshots: list[dict[str, object]] = []
        self._unreadable: list[dict[str, str]] = []

    def snapshot(self, manifest: Manifest) -> None:
        self._snapshots.append(_snapshot_json(manifest))
        if not self._is_json:
            print(described(manifest))

    def unreadable(self, snapshot_id: str, error: BackupError) -> None:
        self._unreadable.append({"id": snapshot_id, "error": str(error)})
        if not self._is_json:
            print(f"{snapshot_id}: {error}")

    def end(self) -> None:
        if self._is_json:
            print_json({"snapshots": self._snapshots, "unreadable": self._unreadable})


def described(manifest: Manifest) -> str:
    if manifest.has_objects:
        text = f"{manifest.blobs} blobs with {decimal_size(manifest.blobs_bytes)}"
        text += f", metadata {decimal_size(manifest.metadata_bytes)}"
    else:
        text = f"metadata alone, {decimal_size(manifest.metadata_bytes)}"
    damaged = f", without {manifest.damaged} damaged objects" if manifest.damaged else ""
    uncopied = f", without {Uncopied(manifest.uncopied, manifest.uncopied_bytes)}" if manifest.uncopied else ""
    scheduled = ", scheduled" if manifest.is_scheduled else ""
    return f"{manifest.id}: {text}{damaged}{uncopied}{scheduled}, version {manifest.version}"


def _snapshot_json(manifest: Manifest) -> dict[str, object]:
    return {name: getattr(manifest, name) for name in _SNAPSHOT_FIELDS}
