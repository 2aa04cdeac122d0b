"""The command lines of `bleepstore disk`. The commands are in disk.py."""

from __future__ import annotations

import argparse
from collections.abc import Callable


def add_commands(group: argparse.ArgumentParser, add: Callable[..., argparse.ArgumentParser]) -> None:
    """Add the subcommands to the parser `group`. The callback `add` creates the parser for one of them."""
    to = group.add_subparsers(metavar="COMMAND", required=True)

    def command(action: str, text: str, path_help: str = "") -> argparse.ArgumentParser:
        parser = add(action, text=text, to=to, prefix="disk ")
        parser.set_defaults(action=action)
        if path_help:
            parser.usage = f"bleepstore disk {action} [OPTION …] PATH"
            parser.add_argument("path", metavar="PATH", help=path_help)
        return parser

    parser = command("status", "Show each disk, and how many more can be lost. The exit code is 0 if all is well.")
    parser.add_argument("--json", action="store_true", help="print the status as JSON")
    command("add", "Add a disk, and move a share of the data to it.", "an empty directory on the new disk")
    command("replace", "Rebuild a missing disk's data on a new disk.", "an empty directory on the new disk")
    parser = command(
        "remove", "Move a disk's data to the other disks, and then remove it.", "the disk's directory, or its id"
    )
    parser.add_argument(
        "--force", action="store_true", help="give up a missing, draining disk, and with it any data that needs it"
    )
