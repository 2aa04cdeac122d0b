"""`bleepstore backup`."""

from __future__ import annotations

import sys
from argparse import ArgumentParser, ArgumentTypeError, Namespace
from contextlib import suppress

from bleepstore.backup import format as backup_format
from bleepstore.backup.output import BackupOutput, described, snapshot_json
from bleepstore.backup.repositories.opening import (
    open_repository,
)
from bleepstore.backup.repository import BackupError
from bleepstore.bootstrap.failures import print_error
from bleepstore.bootstrap.make_backup import Order, back_up, is_configured
from bleepstore.cli.invocation import OK, PROBLEMS, Commands, Invocation
from bleepstore.cli.progress import Display
from bleepstore.cli.reporting import line_printer
from bleepstore.cli.spellings import add_endpoint_url
from bleepstore.config import Config
from bleepstore.domain.errors import S3Error
from bleepstore.observe.terminal import print_json


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("backup", run, text, "PLACE")
    add_repository_options(parser)
    parser.add_argument(
        "--list", action="store_true", dest="lists", help="list the snapshots in PLACE instead of backing up"
    )
    parser.add_argument(
        "--keep", type=_snapshots_to_keep, metavar="N", help="after the backup, remove all but the newest N snapshots"
    )
    parser.add_argument(
        "--skip-damaged", action="store_true", dest="skips_damaged", help="skip objects that cannot be read"
    )
    parser.add_argument(
        "--supersede",
        action="store_true",
        dest="supersedes",
        help="back up even if this store is read-only, unconfirmed, or older than the newest snapshot in PLACE",
    )
    parser.add_argument("--json", action="store_true", help="print the result or the list as JSON")


def add_repository_options(parser: ArgumentParser) -> None:
    parser.add_argument("repository", metavar="PLACE", help="the backup repository: a directory, or s3://bucket/prefix")
    add_endpoint_url(
        parser, "URL of an S3-compatible service; default: backup.endpoint_url for backup.repository, else AWS"
    )
    parser.add_argument(
        "--metadata-only", action="store_true", help="skip object data, which must be protected by other means"
    )
    parser.add_argument("--scratch", metavar="DIR", help="directory for a temporary copy of the metadata")
    # Neither command checks signatures, and the machine that restores a backup may have no keys configured yet.
    parser.set_defaults(is_anonymous=True)


def run(invocation: Invocation) -> int:
    """Return 0 for a complete snapshot, or 1 if the backup failed or skipped damaged objects.

    With --list, return 0 if there are snapshots and 1 if there are none.
    """
    options, config = invocation.options, invocation.config
    try:
        return _list(options, config) if options.lists else _back_up(options, config)
    except (BackupError, OSError, S3Error) as error:
        return print_error(error)


def endpoint_url(options: Namespace, config: Config) -> str:
    """Return the repository's endpoint. For `backup.repository`, it defaults to `backup.endpoint_url`."""
    return options.endpoint_url or (config.backup.endpoint_url if is_configured(options.repository, config) else "")


def _back_up(options: Namespace, config: Config) -> int:
    order = Order(
        repository=options.repository,
        endpoint_url=endpoint_url(options, config),
        scratch=options.scratch,
        keep=options.keep,
        metadata_only=options.metadata_only,
        skips_damaged=options.skips_damaged,
        supersedes=options.supersedes,
    )
    with Display() as display:
        say = (lambda _: None) if options.json else line_printer(display, sys.stdout)
        output = BackupOutput(say, line_printer(display, sys.stderr))
        try:
            return PROBLEMS if back_up(config, order, display, output).damaged else OK
        finally:
            if options.json and output.document:  # a snapshot was made, even if a later step has failed
                display.end()
                print_json(output.document)


def _list(options: Namespace, config: Config) -> int:
    readable, unreadable = [], []
    with open_repository(options.repository, endpoint_url(options, config), config.client, makes=False) as target:
        snapshots = backup_format.complete(backup_format.snapshot_files(target))
        for snapshot in snapshots:
            try:
                manifest = backup_format.read_manifest(target, snapshot)
            except BackupError as error:
                unreadable.append({"id": snapshot, "error": str(error)})
                line = f"{snapshot}: {error}"
            else:
                readable.append(snapshot_json(manifest))
                line = described(manifest)
            if not options.json:
                print(line)
    if options.json:
        print_json({"snapshots": readable, "unreadable": unreadable})
    if not snapshots:
        print(f"there is no complete backup in {target.location}", file=sys.stderr)
    return OK if snapshots else PROBLEMS


def _snapshots_to_keep(text: str) -> int:
    with suppress(ValueError):
        if int(text) >= 1:
            return int(text)
    raise ArgumentTypeError(f"must be 1 or more, not {text!r}; without the flag, all snapshots are kept")
