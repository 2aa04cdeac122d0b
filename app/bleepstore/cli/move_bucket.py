"""`bleepstore move-bucket`."""

from __future__ import annotations

import sys

from bleepstore.bootstrap.command_store import opened
from bleepstore.bootstrap.failures import print_error
from bleepstore.cli.invocation import Commands, Invocation
from bleepstore.cli.reporting import Progress, counts
from bleepstore.cli.spellings import add_dry_run
from bleepstore.config.kinds import ConfigError
from bleepstore.core.maintenance.move_bucket import Mover
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.errors import NoSuchBucket, S3Error
from bleepstore.observe.terminal import printable


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("move-bucket", run, text, "BUCKET BACKEND")
    parser.add_argument("bucket", metavar="BUCKET", help="the bucket's name")
    parser.add_argument("backend", metavar="BACKEND", help="a name from storage.backends, or main for storage.backend")
    add_dry_run(parser, "show what would be moved, without moving it")


def run(invocation: Invocation) -> int:
    """Move a bucket's blobs to another backend.

    Return 0 if all blobs were moved. Return 1 if any were left behind, because they are damaged or a backend is
    unavailable.
    """
    bucket, backend, is_dry = invocation.options.bucket, invocation.options.backend, invocation.options.dry_run
    with opened(invocation.config, Effect.READ if is_dry else Effect.WRITE) as store:
        _check_move(store, backend)
        mover = Mover(store, bucket, backend, is_dry=is_dry)
        try:
            mover.run(Progress())
        except S3Error as error:
            print_error(error, bucket)
            if not isinstance(error, NoSuchBucket):
                print(f"move-bucket: stopped: {counts(mover.report)}; run it again to continue", file=sys.stderr)
            return 1
    for problem in mover.report.problems:
        print(printable(problem))
    if mover.report.uncopied.objects:
        print(f"move-bucket: skipped {mover.report.uncopied}; their copies will go to the bucket's backend")
    would = "would have " if is_dry else ""
    print(f"move-bucket: {would}{counts(mover.report)}")
    return 1 if mover.report.wrong else 0


def _check_move(store: Store, backend: str) -> None:
    """Check that the target backend exists. Raises: ConfigError."""
    if store.placement is None:
        raise ConfigError("storage.backends: there is no other backend to move a bucket to")
    backends = store.storage.members()
    if backend not in backends:
        raise ConfigError(f"there is no backend {backend}; the backends are {', '.join(backends)}")
