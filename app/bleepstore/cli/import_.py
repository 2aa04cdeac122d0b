"""`bleepstore import`: loads the metadata that `bleepstore export` has written."""

from __future__ import annotations

import os
import sys
from argparse import Namespace
from collections.abc import Iterable
from contextlib import ExitStack, closing

from bleepstore import registry
from bleepstore.backup.export.blob_finder import BlobFinder, find_missing
from bleepstore.backup.export.file_reader import ImportRefused, open_checked
from bleepstore.backup.export.import_checks import blobs_in
from bleepstore.backup.export.importer import Importer, Report, abandon
from bleepstore.backup.workers import BackupReport
from bleepstore.bootstrap.command_store import exclusive_use
from bleepstore.bootstrap.failures import print_error
from bleepstore.cli import confirm_restore
from bleepstore.cli.invocation import PROBLEMS, Commands, Invocation
from bleepstore.cli.progress import Display
from bleepstore.cli.spellings import add_confirm
from bleepstore.config.kinds import ConfigError
from bleepstore.core import restore_hold
from bleepstore.core.import_state import PROGRESS
from bleepstore.domain.errors import S3Error
from bleepstore.domain.types import BlobRef
from bleepstore.metadata.base import MetadataStore
from bleepstore.runtime.data_lock import DataLocked

ABANDONED = (
    "import: given up. The blobs of objects that were not imported are now orphans. If this store has already used "
    "their storage, its sweep will delete them. To keep them, run `bleepstore fsck --adopt`."
)


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("import", run, text, "FILE")
    source = parser.add_mutually_exclusive_group(required=True)
    source.add_argument(
        "file", metavar="FILE", nargs="?", help="file or pipe to read, optionally gzipped, or - for standard input"
    )
    source.add_argument(
        "--abandon", action="store_true", help="abandon an unfinished import, keeping the data already loaded"
    )
    parser.add_argument(
        "--replace",
        action="store_true",
        help="replace existing buckets and users with those in the file instead of skipping them",
    )
    add_confirm(parser)
    parser.set_defaults(is_anonymous=True)


def run(invocation: Invocation) -> int:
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
                bucket = PROGRESS.read(metadata).bucket  # the one that was being filled
                print(ABANDONED if abandon(metadata) else "import: there is no unfinished import")
                if bucket:
                    print(f"The bucket {bucket} may be incomplete. A later import fills it only with --replace.")
                _confirm_or_announce(metadata, options)
                return 0
            display = stack.enter_context(Display())
            blobs = stack.enter_context(closing(BlobFinder(config)))

            def show(share: float) -> None:
                display(BackupReport("writing the metadata", share))

            report = Importer(metadata, file, replaces=options.replace, has_blob=blobs.has, tell=show).run()
            display.end()
            _print(report)
            _confirm_or_announce(metadata, options)
            exclusive.close()  # servers can start while the blobs are checked
        except (DataLocked, ImportRefused, OSError, S3Error) as error:
            return print_error(error)
        status = _report_missing(blobs, blobs_in(file, file.buckets.keys() - report.kept))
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


def _report_missing(finder: BlobFinder, blobs: Iterable[tuple[BlobRef, str]]) -> int:
    """Print the objects whose blobs are missing, and return the exit code. Absent storage only causes a warning."""
    missing, error = find_missing(finder, blobs)
    if error:
        print(f"import: warning: the objects' data was not checked. {error}", file=sys.stderr)
    for name in missing:
        print(f"the storage does not have the bytes of {name!r}", file=sys.stderr)
    if missing:
        print("import: the metadata is loaded, but the file is outdated or belongs to other storage", file=sys.stderr)
    return 1 if missing else 0
