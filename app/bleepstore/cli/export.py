"""`bleepstore export`: writes the metadata as a JSON Lines file, which any engine can import."""

from __future__ import annotations

import os
import sys
import tempfile
from contextlib import ExitStack

from bleepstore.backup.export import target as export_target
from bleepstore.backup.export.exporter import Exporter
from bleepstore.backup.workers import BackupReport
from bleepstore.bootstrap.command_store import opened
from bleepstore.bootstrap.failures import print_error
from bleepstore.bootstrap.origin_guard import require_outside
from bleepstore.cli.invocation import Commands, Invocation
from bleepstore.cli.progress import Display
from bleepstore.core.feed import status
from bleepstore.core.import_state import require_finished
from bleepstore.core.mode import SALVAGED, Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error
from bleepstore.events.queue import dead_letters
from bleepstore.metadata import properties

_UNACCEPTED = (
    "this store's salvage is not accepted, and the file does not record that. A store that imports it serves everyone "
    "at once, although it may lack policies and delete markers."
)


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("export", run, text, "FILE")
    parser.add_argument(
        "file", metavar="FILE", help="file or pipe to write to, or - for standard output; an existing file is replaced"
    )
    parser.add_argument(
        "--with-secrets",
        action="store_true",
        dest="has_secrets",
        help="include users' secret keys and stored targets, encrypted as they are in the store",
    )
    parser.set_defaults(is_anonymous=True)


def run(invocation: Invocation) -> int:
    options, config = invocation.options, invocation.config
    is_stream = export_target.is_stream(options.file)
    path = os.path.realpath(options.file)  # keep a symbolic link, such as /dev/stdout, and replace its target
    directory = (config.data_dir or ".") if is_stream else os.path.dirname(path)
    with ExitStack() as stack:
        store = stack.enter_context(opened(config, Effect.READ))
        try:
            require_outside(config, store, os.path.realpath("/dev/stdout") if options.file == "-" else path)
            require_outside(config, store, directory)
            export_target.require_replaceable(config, options.file)
            require_finished(store.metadata)  # a partly imported store must not yield an export that looks complete
            scratch = stack.enter_context(tempfile.TemporaryDirectory(prefix=".export-", dir=directory))
            display = stack.enter_context(Display())
            exporter = Exporter(
                store.metadata,
                scratch,
                [user.id for user in config.auth.users],
                has_secrets=options.has_secrets,
                verifies=store.verified.is_enabled,
                tell=lambda share: display(BackupReport("reading the metadata", share)),
            )
            if is_stream:
                export_target.write_stream(exporter.lines(), options.file)
            else:
                export_target.write_file(exporter.lines(), scratch, path)
            omitted, is_salvage = _undelivered(store), store.mode.why(SALVAGED)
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
