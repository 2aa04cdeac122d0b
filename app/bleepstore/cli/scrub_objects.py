"""The part of `bleepstore scrub` that every backend has: inline data, and the blobs of backends on one disk."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import asdict
from typing import Any, Final

from bleepstore.cli.progress import Display
from bleepstore.core.integrity.damage import Finding
from bleepstore.core.maintenance.scrub import Scrub, ScrubReport
from bleepstore.core.maintenance.uncopied import Uncopied
from bleepstore.core.store import Store
from bleepstore.util.sizes import decimal_size

JSON_FINDINGS_MAX: Final = 100_000


class ObjectScrub:
    """Runs the scrub at full speed. Unless `is_json` is set, it prints each finding immediately."""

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
            if not storage.needs_scrub and storage.name != "erasure":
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
            print(f"damaged: {name if name.isprintable() else ascii(name)} ({where}): {finding.reason}")
        elif len(self._findings) < JSON_FINDINGS_MAX:
            self._findings.append(finding)
