"""The `bleepstore scrub` command."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict
from functools import partial
from typing import Any, Final

from bleepstore.bootstrap.command_store import opened
from bleepstore.bootstrap.failures import print_error
from bleepstore.cli.disk import opened_pool, summary
from bleepstore.cli.invocation import OK, PROBLEMS, Commands, Invocation
from bleepstore.cli.progress import Display
from bleepstore.cluster.status.report import cluster_status
from bleepstore.config import ConfigError
from bleepstore.core.integrity.damage import Finding
from bleepstore.core.maintenance.scrub import Scrub, ScrubReport
from bleepstore.core.maintenance.uncopied import Uncopied
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.healing.full_scrub import FullScrub
from bleepstore.healing.repairs import HealReport
from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.observe.terminal import printable
from bleepstore.util.sizes import decimal_size

DATA_LOST: Final = 3
JSON_FINDINGS_MAX: Final = 100_000


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("scrub", run, text)
    parser.add_argument("--json", action="store_true", help="print the result as JSON")


def run(invocation: Invocation) -> int:
    """Return 0 if all data is intact and fully redundant, DATA_LOST if some cannot be repaired, and otherwise 1."""
    try:
        return _scrub(invocation) if invocation.config.storage.uses_pool else _scrub_without_pool(invocation)
    except ConfigError as error:
        if not isinstance(error.__cause__, MetadataUnavailable):
            raise
        return print_error(error, "scrub")  # the configuration may be right, and a later run may succeed


def _scrub_without_pool(invocation: Invocation) -> int:
    with opened(invocation.config, Effect.NONE) as store, Display() as display:
        objects = _ObjectScrub(store, display, is_json=invocation.options.json)
        try:
            objects.run()
        except S3Error as error:
            display.end()
            return print_error(error, "scrub")
    print(json.dumps(objects.to_json(), indent=2) if invocation.options.json else objects.summary())
    return DATA_LOST if objects.damaged else PROBLEMS if objects.metadata_problems else OK


def _scrub(invocation: Invocation) -> int:
    with opened_pool(invocation.config) as pool, opened(invocation.config, Effect.NONE) as store, Display() as display:
        work = FullScrub(store, pool, partial(_show, display))
        objects = _ObjectScrub(store, display, is_json=invocation.options.json)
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


class _ObjectScrub:
    """Scrubs inline data and the blobs of backends on one disk. Unless `is_json`, it prints each finding at once."""

    def __init__(self, store: Store, display: Display, *, is_json: bool) -> None:
        self.damaged = self.damaged_blobs = 0
        self.metadata_problems: Sequence[str] = ()
        self._store, self._display, self._is_json = store, display, is_json
        self._report, self._uncopied = ScrubReport(), Uncopied()
        self._findings: list[Finding] = []
        self._last: tuple[str, str, str | None] | None = None

    def run(self) -> None:
        """Raises: S3Error."""
        self._store.metadata.suspect_damage()  # the scrub reads one copy of the metadata; this checks the others
        total = max(self._store.metadata.usage(0).versions, 1)
        scrub = Scrub(self._store, self._report, self._found)
        for _ in scrub.steps():
            self._uncopied = scrub.uncopied
            share = min((self._report.versions_verified + self._uncopied.objects) / total, 1.0)
            self._display.show("objects", share, lambda _: self._counts())
        if self._store.metadata.name == "sqlite":  # a damaged page may also hide objects whose own bytes are intact
            self.metadata_problems = self._store.metadata.verify()

    def to_json(self) -> dict[str, Any]:
        findings = [each.to_json() for each in self._findings]
        found = {"versions_damaged": self.damaged, "findings": findings, "metadata_problems": self.metadata_problems}
        if self._uncopied.objects:
            found |= {"uncopied": self._uncopied.objects, "uncopied_bytes": self._uncopied.size_bytes}
        return {"objects": asdict(self._report) | found}

    def summary(self) -> str:
        lines = [f"scrub: {self._counts()}", *self.metadata_problems]
        if self._uncopied.objects:
            lines.append(f"scrub: skipped {self._uncopied}")
        for name, storage in self._store.storage.members().items():
            if not (storage.needs_scrub or storage.heals):
                lines.append(f"The blobs of the backend {name} were not read. `bleepstore fsck` verifies them.")
        return "\n".join(lines)

    def _counts(self) -> str:
        report = self._report
        repaired = f", blobs repaired {report.blobs_repaired}" if report.blobs_repaired else ""
        read = f"versions {report.versions_verified}, verified {decimal_size(report.bytes_verified)}"
        return f"{read}, damaged versions {self.damaged}{repaired}"

    def _found(self, finding: Finding) -> None:
        self.damaged += (finding.bucket, finding.key, finding.version_id) != self._last
        self.damaged_blobs += finding.blob is not None
        self._last = finding.bucket, finding.key, finding.version_id
        if not self._is_json:
            name = f"{finding.bucket}/{finding.key}"
            where = f"version {finding.version_id}" if finding.version_id else "unfinished upload"
            where += f", blob {finding.blob}" if finding.blob else ", in the metadata"
            self._display.end()
            print(f"damaged: {printable(name)} ({where}): {finding.reason}")
        elif len(self._findings) < JSON_FINDINGS_MAX:
            self._findings.append(finding)
