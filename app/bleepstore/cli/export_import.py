"""`bleepstore export` and `bleepstore import`: move metadata between engines as a JSON Lines file."""

from __future__ import annotations

import os
import sys
import tempfile
from argparse import Namespace
from collections.abc import Callable
from contextlib import ExitStack, closing

from bleepstore import registry
from bleepstore.backup.export.exporter import Exporter
from bleepstore.backup.export.file_reader import ImportRefused, open_checked
from bleepstore.backup.export.import_checks import blobs_in
from bleepstore.backup.export.importer import Importer, Report, abandon, bucket_being_filled
from bleepstore.backup.workers import BackupReport
from bleepstore.cli import confirm_restore, export_target
from bleepstore.cli.exclusive import exclusive_use
from bleepstore.cli.export_blobs import BlobFinder, report_missing
from bleepstore.cli.failures import print_error
from bleepstore.cli.invocation import PROBLEMS, Invocation
from bleepstore.cli.origin_guard import require_outside
from bleepstore.cli.progress import Display
from bleepstore.cli.store import opened
from bleepstore.config.kinds import ConfigError
from bleepstore.core import restore_hold
from bleepstore.core.feed import status
from bleepstore.core.import_state import require_finished
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.events.queue import dead_letters
from bleepstore.metadata import properties
from bleepstore.metadata.base import MetadataStore
from bleepstore.server.locks import DataLocked

ABANDONED = (
    "import: given up. The blobs of objects that were not imported are now orphans. If this store has already used "
    "their storage, its sweep will delete them. To keep them, run `bleepstore fsck --adopt`."
)

_UNACCEPTED = (
    "this store's salvage is not accepted, and the file does not record that. A store that imports it serves everyone "
    "at once, although it may lack policies and delete markers."
)


def export(invocation: Invocation) -> int:
    options, config = invocation.options, invocation.config
    is_stream = export_target.is_stream(options.file)
    path = os.path.realpath(options.file)  # keep a symbolic link, such as /dev/stdout, and replace its target
    directory = (config.data_dir or ".") if is_stream else os.path.dirname(path)
    with ExitStack() as stack:
        store = stack.enter_context(opened(config))
        try:
            require_outside(config, store, os.path.realpath("/dev/stdout") if options.file == "-" else path)
            require_outside(config, store, directory)
            export_target.require_replaceable(config, options.file)
            require_finished(store.metadata)  # a partly imported store must not yield an export that looks complete
            store.require_rebuilt()
            scratch = stack.enter_context(tempfile.TemporaryDirectory(prefix=".export-", dir=directory))
            display = stack.enter_context(Display())
            exporter = Exporter(
                store.metadata,
                scratch,
                [user.id for user in config.auth.users],
                has_secrets=options.has_secrets,
                verifies=store.verified.is_enabled,
                tell=_progress_callback(display, "reading the metadata"),
            )
            if is_stream:
                export_target.write_stream(exporter.lines(), options.file)
            else:
                export_target.write_file(exporter.lines(), scratch, path)
            omitted, is_salvage = _undelivered(store), store.why_root_only()
            has_targets = properties.TARGETS.text(store.metadata)
        except (OSError, S3Error) as error:
            return print_error(error)
        display.end()
    print(f"export: {exporter.versions} versions are in {options.file}", file=sys.stderr)
    if is_salvage:
        print(f"export: warning: {_UNACCEPTED}", file=sys.stderr)
    if exporter.uncopied.objects:
        print(f"export: the file refers to {exporter.uncopied}", file=sys.stderr)
    for name in exporter.late_forks:
        print(f"export: warning: the file omits the fork {name}, which finished during the export.", file=sys.stderr)
    if has_targets and not options.has_secrets:
        print(
            "export: warning: the file omits the stored notification targets. To keep them, use --with-secrets.",
            file=sys.stderr,
        )
    if omitted:
        print(
            f"export: warning: the file omits {' and '.join(omitted)}. To keep them, run the server until "
            "`bleepstore admin feed status` shows none, resending any dead letters, and export again.",
            file=sys.stderr,
        )
    return 0


def _undelivered(store: Store) -> list[str]:
    """Describe the events that have not reached their targets."""
    metadata, found = store.metadata, []
    consumers = status.consumers(store)
    if names := [each.name for each in consumers if each.backlog]:
        found.append(f"the events that wait for {', '.join(names)}")
    if dead_letters.counts(metadata):
        found.append("the dead letters")
    return found


def import_(invocation: Invocation) -> int:
    """Return 1 if the import has failed, has skipped a bucket or the users, or refers to blobs that are gone."""
    options, config = invocation.options, invocation.config
    if config.metadata.engine == "memory":
        raise ConfigError("metadata.engine: memory keeps no data after the command, so nothing can be imported into it")
    with ExitStack() as stack:
        try:
            scratch = config.data_dir if config.data_dir is not None and os.path.isdir(config.data_dir) else None
            file = None if options.abandon else stack.enter_context(open_checked(options.file, scratch))
            exclusive = stack.enter_context(ExitStack())
            exclusive.enter_context(exclusive_use(config))
            metadata = registry.metadata_store(config.metadata.engine, config)
            metadata.migrate()
            metadata.open()
            exclusive.callback(metadata.close)
            if file is None:
                bucket = bucket_being_filled(metadata)
                print(ABANDONED if abandon(metadata) else "import: there is no unfinished import")
                if bucket:
                    print(f"The bucket {bucket} may be incomplete. A later import fills it only with --replace.")
                _confirm_or_announce(metadata, options)
                return 0
            display = stack.enter_context(Display())
            show = _progress_callback(display, "writing the metadata")
            blobs = stack.enter_context(closing(BlobFinder(config)))
            report = Importer(metadata, file, replaces=options.replace, has_blob=blobs.has, tell=show).run()
            display.end()
            _print(report)
            _confirm_or_announce(metadata, options)
            exclusive.close()  # servers can start while the blobs are checked
        except (DataLocked, ImportRefused, OSError, S3Error) as error:
            return print_error(error)
        status = report_missing(blobs, blobs_in(file, file.buckets.keys() - report.kept))
        return PROBLEMS if report.kept or report.identities_skipped else status


def _confirm_or_announce(metadata: MetadataStore, options: Namespace) -> None:
    if options.confirms:
        if restore_hold.confirm(metadata):
            print("import: replication, events and scheduled backups are released")
    elif restore_hold.is_on(metadata):
        confirm_restore.announce("import", options)


def _print(report: Report) -> None:
    for name in report.kept:
        print(
            f"the bucket {name} was there already, and was left as it is. Use --replace to replace it", file=sys.stderr
        )
    if report.identities_skipped:
        print(
            f"{report.identities_skipped} users, keys, policies or targets of the file were left out, because this store has "
            "its own. Use --replace to replace them",
            file=sys.stderr,
        )
    if report.left_out:
        print(
            f"{report.left_out} access keys were left out, because the file has no secrets: create new ones, or export "
            "them with --with-secrets",
            file=sys.stderr,
        )
    if report.uncopied.objects:
        print(f"import: the file refers to {report.uncopied}; their bytes were not checked", file=sys.stderr)
    if report.aborted:
        print(
            f"{report.aborted} unfinished uploads cannot be resumed: their clients must start them again",
            file=sys.stderr,
        )
    print(
        f"import: {report.buckets} buckets, {report.versions} versions, {report.uploads} uploads, "
        f"{report.identities} users and policies"
    )


def _progress_callback(display: Display, step: str) -> Callable[[float], object]:
    return lambda share: display(BackupReport(step, share))
