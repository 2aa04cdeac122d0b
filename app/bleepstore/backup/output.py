"""Describes the results of a backup, as text and as the JSON that docs/reference/commands.md documents."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from bleepstore.backup.format import Manifest
from bleepstore.backup.prune import Pruned
from bleepstore.backup.workers import BackupReport
from bleepstore.core.maintenance.uncopied import Uncopied
from bleepstore.observe.terminal import printable
from bleepstore.util.sizes import decimal_size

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
    """Passes each result of a backup to `say` as a line, and collects them all in `document`. `warn` gets the rest."""

    def __init__(self, say: Callable[[str], object], warn: Callable[[str], object]) -> None:
        self._say, self.warn = say, warn
        self.document: dict[str, object] = {}  # empty unless a snapshot was made

    def made(self, manifest: Manifest, report: BackupReport, location: str) -> None:
        copied_bytes = report.copied_bytes + report.metadata_bytes
        self._add(
            f"{described(manifest)}; {report.copied} blobs and {decimal_size(copied_bytes)} were new to {location}",
            repository=location,
            snapshot=snapshot_json(manifest),
            copied=report.copied,
            copied_bytes=copied_bytes,
            pruned=None,
            why_not_pruned=None,
        )

    def deletes_suspended(self) -> None:
        self._add(_SUSPENDED, why_not_pruned=_SUSPENDED)

    def not_pruned(self, refusal: str) -> None:
        text = f"no old snapshot was removed. {refusal}"
        self._add(text, why_not_pruned=text)

    def pruned(self, pruned: Pruned) -> None:
        if pruned.must_wait:
            self._add(_IN_USE, why_not_pruned=_IN_USE)
            return
        self._add(
            f"removed {pruned.snapshots} old snapshots and {decimal_size(pruned.size_bytes)} that no other snapshot needs",
            pruned={"snapshots": pruned.snapshots, "size_bytes": pruned.size_bytes},
        )

    def end(self, problems: list[str]) -> None:
        for problem in problems:
            self.warn(printable(problem))
        if self.document:
            self.document["problems"] = problems

    def _add(self, text: str, **fields: object) -> None:
        self.document |= fields
        self._say(f"backup: {text}")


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


def snapshot_json(manifest: Manifest) -> dict[str, object]:
    return {name: getattr(manifest, name) for name in _SNAPSHOT_FIELDS}


def snapshot_warnings(manifest: Manifest, *, is_unaccepted_salvage: bool) -> Iterator[str]:
    if manifest.uncopied:
        yield (
            f"the backup lacks the bytes of {manifest.uncopied} objects. They can be read only "
            "while their origins keep them unchanged, and are named in storage.origins."
        )
    if is_unaccepted_salvage:
        yield (
            "the snapshot is of a salvage that is not accepted. A store that is restored from it "
            "is read-only and serves only root, until `bleepstore salvage --accept`."
        )
