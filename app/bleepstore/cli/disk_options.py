"""The command lines of `bleepstore disk`. The commands are in disk.py."""

from __future__ import annotations

from bleepstore.cli.invocation import Command, Commands


def add_commands(group: Commands, run: Command) -> None:
    parser = group.add(
        "status", run, "Show each disk, and how many more can be lost. The exit code is 0 if all is well."
    )
    parser.add_argument("--json", action="store_true", help="print the status as JSON")
    parser = group.add("add", run, "Add a disk, and move a share of the data to it.", "PATH")
    parser.add_argument("path", metavar="PATH", help="an empty directory on the new disk")
    parser = group.add("replace", run, "Rebuild a missing disk's data on a new disk.", "PATH")
    parser.add_argument("path", metavar="PATH", help="an empty directory on the new disk")
    parser = group.add("remove", run, "Move a disk's data to the other disks, and then remove it.", "PATH")
    parser.add_argument("path", metavar="PATH", help="the disk's directory, or its id")
    parser.add_argument(
        "--force", action="store_true", help="abandon a missing disk that is being removed, and any data that needs it"
    )
