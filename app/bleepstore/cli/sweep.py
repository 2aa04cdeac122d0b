"""`bleepstore sweep`."""

from __future__ import annotations

import os
import sys

from bleepstore.bootstrap.command_store import opened
from bleepstore.bootstrap.failures import print_error
from bleepstore.cli.invocation import Commands, Invocation
from bleepstore.cli.reporting import Progress, counts
from bleepstore.core.gc.quarantine import confirm
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.core.mode import Effect
from bleepstore.domain.errors import S3Error


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("sweep", run, text)
    parser.add_argument(
        "--confirm-orphans",
        action="store_true",
        help="first resume deletes that were suspended because of too many orphans; those orphans are deleted "
        "when their quarantine ends",
    )


def run(invocation: Invocation) -> int:
    """Run the sweep (garbage collection) once. Return 0 if it completed, or 1 if an error prevented part of it.

    As a precaution, the deletion of orphans (blobs that have no metadata) is suspended when too many appear at once. If
    --confirm-orphans is given, the operator has confirmed that they may be deleted, so the suspension is lifted first.
    """
    with opened(invocation.config, Effect.NONE) as store:
        sweeper = Sweeper(store, f"command-{os.getpid()}")
        try:
            if invocation.options.confirm_orphans:
                print(f"sweep --confirm-orphans: confirmed {confirm(store)}")
            sweeper.run_once(Progress())
        except S3Error as error:
            print_error(error)
            print(f"sweep: incomplete: {counts(sweeper.report)}", file=sys.stderr)
            return 1
    print(f"sweep: {counts(sweeper.report)}")
    return 0
