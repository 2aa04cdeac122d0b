"""`bleepstore restore`, from a backup or a safety copy."""

from __future__ import annotations

import logging
import sys
from argparse import Namespace

from bleepstore.backup import restore_steps
from bleepstore.backup.output import described
from bleepstore.backup.repository import BackupError
from bleepstore.bootstrap.command_store import exclusive_use
from bleepstore.bootstrap.destination import NewStore, advice
from bleepstore.bootstrap.failures import print_error
from bleepstore.bootstrap.origin_guard import origin_around, require_outside
from bleepstore.bootstrap.restore_copy import restore_copy, verify_copy
from bleepstore.cli import confirm_restore
from bleepstore.cli.backup import add_repository_options, endpoint_url
from bleepstore.cli.invocation import OK, PROBLEMS, Commands, Invocation
from bleepstore.cli.progress import Display
from bleepstore.cli.reporting import line_printer
from bleepstore.cli.safety_copies import database_of
from bleepstore.cli.spellings import add_confirm
from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.domain.errors import S3Error
from bleepstore.runtime.data_lock import DataLocked
from bleepstore.server.recovery import run_recovery
from bleepstore.util.safety_copies import is_copy


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("restore", run, text, "PLACE")
    add_repository_options(parser)
    parser.add_argument("--snapshot", metavar="ID", help="snapshot to restore; default: the newest")
    parser.add_argument("--verify", action="store_true", help="check that the backup is complete, without restoring it")
    parser.add_argument(
        "--skip-damaged",
        action="store_true",
        dest="skips_damaged",
        help="restore the undamaged objects of a damaged backup",
    )
    parser.add_argument(
        "--without-identity-key",
        action="store_true",
        help="restore even if the configuration lacks the secret that encrypted the users' keys",
    )
    add_confirm(parser)


def run(invocation: Invocation) -> int:
    """Return 0 if the restored store is complete, otherwise 1. With --verify, return 0 if the backup is complete."""
    options, config = invocation.options, invocation.config
    work = _from_copy if is_copy(options.repository) else _verify if options.verify else _restore
    try:
        return work(options, config)
    except (BackupError, DataLocked, OSError, S3Error) as error:
        return print_error(error)


def _verify(options: Namespace, config: Config) -> int:
    with Display() as display:
        manifest = restore_steps.verify(config, _order(options, config), display, line_printer(display, sys.stderr))
    verdict = "incomplete" if manifest.damaged else "intact, but needs its origins" if manifest.uncopied else "whole"
    print(f"restore: this backup is {verdict}: {described(manifest)}")
    if needs := advice(config, manifest.metadata_bytes):
        print(f"restore: {needs}")
    return PROBLEMS if manifest.damaged else OK


def _restore(options: Namespace, config: Config) -> int:
    logging.getLogger("bleepstore").addHandler(logging.NullHandler())  # commands print their own messages
    destination, order = NewStore(config, run_recovery), _order(options, config)
    with Display() as display:
        restored = restore_steps.restore(destination, order, display, line_printer(display, sys.stderr))
    print(f"restore: {described(restored.manifest)} is {restored.place}")
    if not options.confirms:
        confirm_restore.announce("restore", options)
    for warning in restored.warnings:
        print(f"restore: warning: {warning}", file=sys.stderr)
    return OK if restored.is_complete else PROBLEMS


def _order(options: Namespace, config: Config) -> restore_steps.Order:
    """Raises: ConfigError if the scratch directory is inside an origin."""
    if options.scratch:
        require_outside(config, None, options.scratch)
    url = endpoint_url(options, config)
    return restore_steps.Order(
        repository=options.repository,
        endpoint_url=url,
        snapshot=options.snapshot,
        scratch=options.scratch,
        locks=not origin_around(config, None, options.repository, url),
        metadata_only=options.metadata_only,
        skips_damaged=options.skips_damaged,
        without_identity_key=options.without_identity_key,
        confirms=options.confirms,
    )


def _from_copy(options: Namespace, config: Config) -> int:
    """Restore or verify the copy that `options.repository` names."""
    copy = options.repository
    if options.snapshot or not (options.verify or options.metadata_only):
        raise ConfigError(f"{copy} is one safety copy, without blobs; restore it with --metadata-only alone")
    if options.verify:
        verify_copy(copy, options.scratch)
        print(f"restore: this safety copy is whole: {copy}")
        return OK
    database = database_of(config)
    with exclusive_use(config):
        is_held = restore_copy(copy, database, confirms=options.confirms)
    print(
        f"restore: {copy} is now {database}. The blobs of newer objects are kept, and the server's log says how to "
        "recover them. `bleepstore fsck --quick` names the objects whose blobs were deleted after the copy was made."
    )
    if is_held:
        confirm_restore.announce("restore", options)
    return OK
