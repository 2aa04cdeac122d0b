"""The command lines of `bleepstore tier`. The commands are in tier.py."""

from __future__ import annotations

import argparse
from datetime import datetime

from bleepstore.cli.invocation import Command, Commands
from bleepstore.cli.spellings import add_confirm, seconds


def add_commands(group: Commands, run: Command) -> None:
    group.parser.set_defaults(is_anonymous=True)
    parser = group.add("status", run, "Show how far the cold tier is behind. The exit code is 0 if all is well.")
    parser.add_argument("--json", action="store_true", help="print the status as JSON")
    parser = group.add("flush", run, "Wait until the cold tier has every write so far. Works with or without a server.")
    parser.add_argument(
        "--timeout",
        type=seconds,
        default=600,
        metavar="DURATION",
        help="stop retrying after this long, in seconds or as in 2h; default: 10m",
    )
    parser.add_argument(
        "--checkpoint", action="store_true", help="then take a checkpoint, and do the cold tier's other maintenance"
    )
    parser = group.add("rebuild", run, "Recreate the store in an empty directory or cluster, from the cold tier alone.")
    parser.add_argument(
        "--time", type=_time_ms, metavar="TIME", help="rebuild an earlier state, such as 2026-03-01T14:30:00Z"
    )
    parser.add_argument(
        "--read-only", action="store_true", help="make a copy that leaves the cold tier to the server that uses it"
    )
    add_confirm(parser)
    parser = group.add("detach", run, "Copy all data to the hot tier, and stop using the cold one.")
    parser.add_argument("--skip-damaged", action="store_true", help="accept the loss of blobs that the cold tier lacks")


def _time_ms(text: str) -> int:
    try:
        moment = datetime.fromisoformat(text.strip())
        if moment.tzinfo is None:
            raise ValueError
    except ValueError:
        raise argparse.ArgumentTypeError(
            f"expected a time with its zone, such as 2026-03-01T14:30:00Z or 2026-03-01T15:30+01:00, not {text!r}"
        ) from None
    return round(moment.timestamp() * 1_000)
