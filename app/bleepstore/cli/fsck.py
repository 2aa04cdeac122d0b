"""`bleepstore fsck`."""

from __future__ import annotations

import os
import sys
from contextlib import closing
from dataclasses import asdict
from typing import NamedTuple

import apsw

from bleepstore.bootstrap.command_store import opened
from bleepstore.bootstrap.failures import print_error
from bleepstore.bootstrap.store_factory import key_ring, root
from bleepstore.cli.invocation import Commands, Invocation
from bleepstore.cli.reporting import Progress, counts, numbers
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.core.encryption.key_checks import count_missing
from bleepstore.core.maintenance.fsck import Finding, FsckReport, fsck
from bleepstore.core.maintenance.lost_and_found import AdoptionReport, adopt_orphans
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.metadata.sqlite.rewrite_checksums import renew_checksums_on_request
from bleepstore.observe.metrics.store_collector import databases_of
from bleepstore.observe.terminal import print_json, printable
from bleepstore.runtime.data_lock import DataLock, DataLocked
from bleepstore.storage.base import MAIN
from bleepstore.util.sqlite_files import unmark_damaged


class _Adoption(NamedTuple):
    report: AdoptionReport
    missing_disks: list[str]  # they may have further orphans, so deletes stay suspended


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("fsck", run, text)
    parser.add_argument("--quick", action="store_true", help="check only that each blob exists and has the right size")
    parser.add_argument(
        "--adopt",
        action="store_true",
        help="first recover orphaned blobs as objects in the bucket lost-and-found, which only root can use",
    )
    parser.add_argument(
        "--renew-checksums",
        action="store_true",
        help="first rewrite the checksums of a database that another program, such as sqlite3, has copied or "
        "modified; the server must be stopped",
    )
    parser.add_argument("--json", action="store_true", help="print the result as JSON")


def run(invocation: Invocation) -> int:
    """Check the store for inconsistencies. Return 0 if there are no problems, otherwise 1.

    Two optional steps run before the check:

     * With --renew-checksums, the database's page checksums are rewritten. This is needed after another program
       has written to the database.
     * With --adopt, orphans (blobs that have no metadata) are recovered as objects in the lost-and-found bucket.
    """
    config, options = invocation.config, invocation.options
    if options.renew_checksums and not _renew_checksums(config):
        return 1
    with opened(config, Effect.READ) as store:
        adoption = _adopt(config, store) if options.adopt else None
        if adoption and not options.json:
            _print_adoption(adoption)
        report = fsck(store, Progress(), verify_bytes=not options.quick)
        if not report.errors:
            _warn_of_missing_keys(config, store)
    if not (options.quick or report.errors):
        for name, path in databases_of(config).items():
            if name != "metadata":
                unmark_damaged(path)  # the `sqlite` backend has no check of its own, but all its blobs have been read
    if options.json:
        print_json(_fsck_json(report, adoption))
    else:
        _print_fsck(report)
    return 1 if report.exit_code or (adoption and adoption.missing_disks) else 0


def _warn_of_missing_keys(config: Config, store: Store) -> None:
    """The stored bytes of encrypted objects can be intact although the configuration lacks their master key."""
    for name, count in sorted(count_missing(store.metadata, key_ring(config.encryption)).items()):
        print(
            f"fsck: warning: the master key {name} is not in encryption.keys. Versions that need it: {count}",
            file=sys.stderr,
        )


def _print_fsck(report: FsckReport) -> None:
    for finding in report.findings:
        print(_format_finding(finding))
    hidden = sum(report.counts.values()) - len(report.findings)
    if hidden > 0:
        print(f"… and {hidden} more")
    if report.uncopied.objects:
        print(f"fsck: skipped {report.uncopied}")
    print(f"fsck: {counts(report)}")


def _fsck_json(report: FsckReport, adoption: _Adoption | None) -> dict[str, object]:
    """Return the document that docs/reference/commands.md describes."""
    return {
        **numbers(report),
        "uncopied": report.uncopied.objects,
        "uncopied_bytes": report.uncopied.size_bytes,
        "counts": report.counts,
        "findings": [asdict(each) | {"severity": each.severity.name.lower()} for each in report.findings],
        "adopted": adoption and asdict(adoption.report) | {"missing_disks": adoption.missing_disks},
    }


def _renew_checksums(config: Config) -> bool:
    """Rewrite the checksums of all database pages, and return whether that succeeded. Raises: ConfigError."""
    path = config.metadata.sqlite.path
    if config.metadata.engine != "sqlite" or config.data_dir is None or not os.path.exists(path):
        raise ConfigError(
            "--renew-checksums: there is no SQLite database here; specify the data directory with --data-dir"
        )
    try:
        with DataLock(config.data_dir).exclusive(wait_ms=0):
            renew_checksums_on_request(path, is_synced=config.metadata.sqlite.synchronous == "full")
    except (DataLocked, S3Error, apsw.Error) as error:
        print_error(error)
        return False
    return True


def _adopt(config: Config, store: Store) -> _Adoption:
    """Turn orphans (blobs that have no metadata) into objects. Raises: S3Error."""
    store.mode.admit(Effect.CHANGE)
    # Only the main backend can be a pool of disks.
    missing = _missing_disks(config, store) if config.storage.uses_pool and store.ownership.why_suspended(MAIN) else []
    return _Adoption(adopt_orphans(store, root(config).id, Progress(), resumes_deletes=not missing), missing)


def _print_adoption(adoption: _Adoption) -> None:
    report, missing = adoption
    where = f" in the bucket {report.bucket}" if report.bucket else ""
    print(f"fsck --adopt: {counts(report)}{where}")
    if missing:
        print(
            "fsck --adopt: deletes stay suspended, because these disks are missing and may have further blobs: "
            f"{', '.join(missing)}. Bring them back, or replace them and follow `bleepstore disk status`. "
            "Then run this command again"
        )


def _missing_disks(config: Config, store: Store) -> list[str]:
    """Return the disks that are missing, except the replaced ones for which the healer does not wait."""
    from bleepstore.healing.status import pool_status
    from bleepstore.storage.erasure.pool import Pool

    with closing(Pool.from_config(config)) as pool:
        found = pool_status(pool, store.metadata)
    return [each.member.name for each in found.disks if each.condition == "missing" or each.member in found.awaited]


def _format_finding(finding: Finding) -> str:
    """Format an fsck finding as one line, escaping any unprintable characters in the object key."""
    where = printable(finding.where)
    return " ".join(part for part in (finding.severity.name.lower(), finding.kind, where, finding.detail) if part)
