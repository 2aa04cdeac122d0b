"""Commands that open the store directly, whether or not a server is running: fsck, sweep, move-bucket and mv."""

from __future__ import annotations

import logging
import os
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import asdict
from typing import TYPE_CHECKING, NamedTuple, TypeAlias

from bleepstore.bootstrap.lost_database import require_database
from bleepstore.bootstrap.store_factory import build_store, check_tiered, key_ring, root
from bleepstore.cli.exclusive import require_servers_settings
from bleepstore.cli.failures import print_error, reason_in
from bleepstore.cli.invocation import Invocation
from bleepstore.cli.suspend import deferring_suspend
from bleepstore.cli.terminal import print_json
from bleepstore.config.kinds import ConfigError
from bleepstore.config.paths.relative import METADATA_PATHS
from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.ownership.monitor import OwnershipMonitor
from bleepstore.domain.errors import NoSuchBucket, S3Error
from bleepstore.metadata import properties
from bleepstore.observe.metrics.store_collector import databases_of
from bleepstore.storage.base import MAIN
from bleepstore.util.sqlite_files import unmark_damaged

if TYPE_CHECKING:
    from bleepstore.config import Config
    from bleepstore.core.gc.sweep_report import SweepReport
    from bleepstore.core.maintenance.fsck import Finding, FsckReport
    from bleepstore.core.maintenance.lost_and_found import AdoptionReport
    from bleepstore.core.maintenance.move_bucket import MoveReport
    from bleepstore.core.objects.rename_prefix import RenameReport
    from bleepstore.core.store import Store

    Report: TypeAlias = FsckReport | SweepReport | MoveReport | AdoptionReport | RenameReport

PROGRESS_EVERY_S = 1.0


class Progress:
    """Prints the counts so far on standard error, at most once a second."""

    def __init__(self) -> None:
        self._shown_s = time.monotonic()

    def __call__(self, report: Report) -> None:
        now_s = time.monotonic()
        if now_s - self._shown_s >= PROGRESS_EVERY_S:
            self._shown_s = now_s
            print(f"… {_counts(report)}", file=sys.stderr, flush=True)


class _Adoption(NamedTuple):
    report: AdoptionReport
    missing_disks: list[str]  # they may have further orphans, so deletes stay suspended


def fsck(invocation: Invocation) -> int:
    """Check the store for inconsistencies. Return 0 if there are no problems, otherwise 1.

    Two optional steps run before the check:

     * With --renew-checksums, the database's page checksums are rewritten. This is needed after another program
       has written to the database.
     * With --adopt, orphans (blobs that have no metadata) are recovered as objects in the lost-and-found bucket.
    """
    from bleepstore.core.maintenance.fsck import fsck as run

    config, options = invocation.config, invocation.options
    if options.renew_checksums and not _renew_checksums(config):
        return 1
    with opened(config) as store:
        try:
            store.require_rebuilt()
            adoption = _adopt(config, store) if options.adopt else None
            if adoption and not options.json:
                _print_adoption(adoption)
            report = run(store, Progress(), verify_bytes=not options.quick)
            if not report.errors:
                _warn_of_missing_keys(config, store)
        except S3Error as error:
            return print_error(error)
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
    from bleepstore.core.encryption.key_checks import count_missing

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
    print(f"fsck: {_counts(report)}")


def _fsck_json(report: FsckReport, adoption: _Adoption | None) -> dict[str, object]:
    """Return the document that docs/reference/commands.md describes."""
    return {
        **_numbers(report),
        "uncopied": report.uncopied.objects,
        "uncopied_bytes": report.uncopied.size_bytes,
        "counts": report.counts,
        "findings": [asdict(each) | {"severity": each.severity.name.lower()} for each in report.findings],
        "adopted": adoption and asdict(adoption.report) | {"missing_disks": adoption.missing_disks},
    }


def _renew_checksums(config: Config) -> bool:
    """Rewrite the checksums of all database pages, and return whether that succeeded. Raises: ConfigError."""
    import apsw

    from bleepstore.metadata.sqlite.damaged_log import require_intact
    from bleepstore.metadata.sqlite.rewrite_checksums import renew_checksums_on_request
    from bleepstore.server.locks import DataLock, DataLocked

    path = config.metadata.sqlite.path
    if config.metadata.engine != "sqlite" or config.data_dir is None or not os.path.exists(path):
        raise ConfigError(
            "--renew-checksums: there is no SQLite database here; specify the data directory with --data-dir"
        )
    try:
        with DataLock(config.data_dir).exclusive(wait_ms=0):
            if config.metadata.sqlite.synchronous == "full":
                require_intact(path)
            renew_checksums_on_request(path)
    except (DataLocked, S3Error, apsw.Error) as error:
        print_error(error)
        return False
    return True


def _adopt(config: Config, store: Store) -> _Adoption:
    """Turn orphans (blobs that have no metadata) into objects. Raises: S3Error."""
    from bleepstore.core.maintenance.lost_and_found import adopt_orphans

    if store.why_root_only():
        store.require_writable()
    # Only the main backend can be a pool of disks.
    missing = (
        _missing_disks(config, store) if config.storage.uses_pool and store.delete_gate.why_suspended(MAIN) else []
    )
    return _Adoption(adopt_orphans(store, root(config).id, Progress(), resumes_deletes=not missing), missing)


def _print_adoption(adoption: _Adoption) -> None:
    report, missing = adoption
    where = f" in the bucket {report.bucket}" if report.bucket else ""
    print(f"fsck --adopt: {_counts(report)}{where}")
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


def sweep(invocation: Invocation) -> int:
    """Run the sweep (garbage collection) once. Return 0 if it completed, or 1 if an error prevented part of it.

    As a precaution, the deletion of orphans (blobs that have no metadata) is suspended when too many appear at once. If
    --confirm-orphans is given, the operator has confirmed that they may be deleted, so the suspension is lifted first.
    """
    from bleepstore.core.gc.quarantine import confirm
    from bleepstore.core.gc.sweep import Sweeper

    with opened(invocation.config) as store:
        sweeper = Sweeper(store, f"command-{os.getpid()}")
        try:
            if invocation.options.confirm_orphans:
                print(f"sweep --confirm-orphans: confirmed {confirm(store)}")
            sweeper.run_once(Progress())
        except S3Error as error:
            print_error(error)
            print(f"sweep: incomplete: {_counts(sweeper.report)}", file=sys.stderr)
            return 1
    print(f"sweep: {_counts(sweeper.report)}")
    return 0


def move_bucket(invocation: Invocation) -> int:
    """Move a bucket's blobs to another backend.

    Return 0 if all blobs were moved. Return 1 if any were left behind, because they are damaged or a backend is
    unavailable.
    """
    from bleepstore.core.maintenance.move_bucket import Mover

    bucket, backend, is_dry = invocation.options.bucket, invocation.options.backend, invocation.options.dry_run
    with opened(invocation.config) as store:
        _check_move(store, backend)
        mover = Mover(store, bucket, backend, is_dry=is_dry)
        try:
            mover.run(Progress())
        except S3Error as error:
            print_error(error, bucket)
            if not isinstance(error, NoSuchBucket):
                print(f"move-bucket: stopped: {_counts(mover.report)}; run it again to continue", file=sys.stderr)
            return 1
    for problem in mover.report.problems:
        print(problem if problem.isprintable() else ascii(problem))
    if mover.report.uncopied.objects:
        print(f"move-bucket: skipped {mover.report.uncopied}; their copies will go to the bucket's backend")
    would = "would have " if is_dry else ""
    print(f"move-bucket: {would}{_counts(mover.report)}")
    return 1 if mover.report.wrong else 0


def move_prefix(invocation: Invocation) -> int:
    """Rename all objects under a prefix. Raises: ConfigError.

    Return 0 on success, or 1 if an object kept its old key or an error stopped the command.
    """
    from bleepstore.core.objects.rename_prefix import PrefixRenamer

    config, source, target = invocation.config, invocation.options.source, invocation.options.destination
    (bucket, old), (other, new) = _location(source), _location(target)
    if bucket != other:
        raise ConfigError(f"{source} and {target} are in different buckets; mv renames objects within one")
    with opened(config) as store:
        renamer = None
        try:
            renamer = PrefixRenamer(store, bucket, old, new, root(config).id, overwrites=invocation.options.overwrite)
            renamer.run(Progress())
        except S3Error as error:
            print_error(error, bucket)
            if renamer is not None and renamer.report.renamed:
                print(f"mv: stopped: {_counts(renamer.report)}; run it again to continue", file=sys.stderr)
            return 1
    report = renamer.report
    for problem in report.problems:
        print(problem if problem.isprintable() else ascii(problem))
    if report.kept:
        print("use --overwrite to replace objects that exist already", file=sys.stderr)
    print(f"mv: {_counts(report)}")
    return 1 if report.kept else 0


def _location(text: str) -> tuple[str, str]:
    """Split s3://BUCKET/PREFIX/ or BUCKET/PREFIX/ into the bucket and the prefix. Raises: ConfigError."""
    bucket, slash, prefix = text.removeprefix("s3://").partition("/")
    if not bucket or not slash or (prefix and not prefix.endswith("/")):
        raise ConfigError(f"{text} is not a prefix; write s3://BUCKET/PREFIX/, with a slash at the end")
    return bucket, prefix


def _check_move(store: Store, backend: str) -> None:
    """Check that the target backend exists. Raises: ConfigError."""
    if store.placement is None:
        raise ConfigError("storage.backends: there is no other backend to move a bucket to")
    backends = store.storage.members()
    if backend not in backends:
        raise ConfigError(f"there is no backend {backend}; the backends are {', '.join(backends)}")


@contextmanager
def opened(config: Config) -> Iterator[Store]:
    """Open an existing store. Never create one, because the path may be mistyped.

    Raises: ConfigError if there is no store or it cannot be opened.
    """
    if config.metadata.engine == "memory":
        raise ConfigError(
            "metadata.engine: memory keeps its data inside the server process, where no command can read it"
        )
    path = config.metadata.path
    require_servers_settings(config)
    require_database(config)
    if path and not os.path.exists(path):
        if any(os.path.isdir(os.path.join(disk, "raft")) for disk in config.storage.erasure.disks):
            raise ConfigError(f"metadata.engine: {path} does not exist, and the disks hold metadata; set it to raft")
        setting = METADATA_PATHS[config.metadata.engine]
        raise ConfigError(f"{setting}: {path} does not exist; specify the data directory with --data-dir")
    logging.getLogger("bleepstore").addHandler(logging.NullHandler())  # commands print their own messages
    store = build_store(config, is_command=True)
    if isinstance(store.delete_gate, OwnershipMonitor):
        store.delete_gate.forbid_takeover()
    in_memory = [name for name, backend in store.storage.members().items() if not backend.shared]
    if in_memory:
        # This process sees the objects' rows but not their bytes, so all objects would seem damaged.
        raise ConfigError(
            f"storage: the bytes of {', '.join(in_memory)} are in the memory of the server process, "
            "where no command can read them"
        )
    with ExitStack() as opened:
        try:
            for engine in (store.metadata, store.storage):
                engine.open()
                opened.callback(engine.close)
            properties.STORE_ID.text(store.metadata)  # fails here if the database server is unavailable
            check_tiered(config, store)
            if store.tiered is not None and not (config.is_cluster or store.metadata.is_tiered):
                raise ConfigError(
                    f"storage.backend: {path} is not tiered; start the server once with these settings or, "
                    "after `tier detach`, set storage.backend to local"
                )
            StoreClock(store).peek()
        except S3Error as error:
            raise ConfigError(reason_in(config, error)) from error
        opened.enter_context(deferring_suspend(store.metadata))
        yield store


def _format_finding(finding: Finding) -> str:
    """Format an fsck finding as one line, escaping any unprintable characters in the object key."""
    where = finding.where if finding.where.isprintable() else ascii(finding.where)
    return " ".join(part for part in (finding.severity.name.lower(), finding.kind, where, finding.detail) if part)


def _counts(report: Report) -> str:
    return ", ".join(f"{name.replace('_', ' ')} {number}" for name, number in _numbers(report).items())


def _numbers(report: Report) -> dict[str, int]:
    values = {name: getattr(report, name) for name in report.__slots__ if name != "sequence"}
    return {name: value for name, value in values.items() if isinstance(value, int)}
