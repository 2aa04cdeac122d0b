"""The table of commands, and the parser that is built from it.

Each command has a module with its flags, whose `add_command` adds it to the parser. Only the module of the chosen
command is imported, so that `serve` does not load the code of the others.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from importlib import import_module
from typing import Final

from bleepstore.cli.invocation import Commands
from bleepstore.version import __version__

VERSION_LINE = f"bleepstore {__version__}"

SUMMARIES: Final = {
    "serve": "Run the server. This is the default if you give only options.",
    "server": "Run the server with MinIO's command line: `server DIR --address :9000`.",
    "fsck": "Check that every object's data is intact and that no data is orphaned. Read-only by default.",
    "salvage": "Copy the readable rows of a damaged SQLite database into a new one, and report what is lost.",
    "sweep": "Delete data that no object refers to. A running server does this automatically.",
    "scrub": "Verify the stored data, and repair it from other copies. Exits with 3 if data is lost.",
    "disk": "Inspect and change the disks of the erasure backend.",
    "tier": "Inspect, flush and rebuild the tiered backend.",
    "cluster": "Inspect and change a cluster. Run on a node.",
    "move-bucket": "Move a bucket's data to another backend while the bucket is in use.",
    "mv": "Rename all objects under a prefix while the bucket is in use. No data is copied.",
    "du": "Show the size of each folder, with old versions and unfinished uploads apart.",
    "query": "Run SQL on the keys, sizes, tags and metadata of objects.",
    "lifecycle": "Inspect lifecycle rules.",
    "table": "Bring back a dropped Iceberg table.",
    "clock": "Compare the store's date, which governs object locks and expiry, with the wall clocks.",
    "backup": "Back up all data to a directory or an S3 bucket while the server runs.",
    "restore": "Restore a backup or a safety copy into an empty data directory, database or cluster.",
    "confirm-restore": "Let a restored, imported or rebuilt store start replication, events and scheduled backups.",
    "safety-copies": "List and release the server's automatic copies of its SQLite metadata.",
    "export": "Write all metadata to a file that any metadata engine can load.",
    "import": "Load metadata from a file written by `bleepstore export`. Stop all servers first, unless they run rqlite.",
    "reset-identity-key": "Let the server start without the secret that encrypted the users' keys. Those keys stop working.",
    "migrate": "Copy MinIO, its drives or another S3 service into a running BleepStore.",
    "healthcheck": "Check whether the configured server is ready. The exit code is 0 if it is.",
    "presign": "Print a presigned URL, which lets anyone make the given request without credentials.",
    "config": "Inspect the configuration.",
    "admin": "Manage a running server's users, keys, buckets and more.",
    "completion": "Print a shell completion script.",
    "version": "Print the version.",
}
# The modules that are not named after their command.
MODULES: Final = {
    "admin": "admin.command",
    "du": "find.du",
    "import": "import_",
    "migrate": "migrate.command",
    "query": "find.query",
}


def parse(arguments: Sequence[str]) -> argparse.Namespace:
    """Return the options, or exit with a usage error. The parser is local, so that a server does not keep it."""
    parser = build_parser(arguments)
    options, unknown = parser.parse_known_args(arguments)
    chosen = vars(options).pop("parser")
    if unknown:
        from bleepstore.cli.help import unrecognized

        parser.error(unrecognized(unknown, chosen))
    return options


def build_parser(words: Sequence[str] | None = None) -> argparse.ArgumentParser:
    """Build as much of the parser as a command line with these `words` needs, or else all of it."""
    description = "An S3-compatible object store."
    parser = argparse.ArgumentParser("bleepstore", description=description, add_help=False, allow_abbrev=False)
    commands = Commands(parser, words=words)
    parser.add_argument("-h", "--help", action=_ListCommands, nargs=0, help="list the commands")
    parser.add_argument("--version", action="version", version=VERSION_LINE, help="print the version and exit")
    chosen = next((word for word in words or () if word in SUMMARIES), None)
    for name, text in SUMMARIES.items():
        if words is None or name == chosen:
            import_module(f"bleepstore.cli.{MODULES.get(name, name.replace('-', '_'))}").add_command(commands, text)
        elif not words or words[0] != chosen:  # an error message may list the commands
            commands.add_parser(name, text)
    return parser


class _ListCommands(argparse.Action):
    """The argparse action for `bleepstore --help`."""

    def __call__(self, parser: argparse.ArgumentParser, *_: object) -> None:
        from bleepstore.cli.help import overview

        print(overview(parser, SUMMARIES))
        parser.exit()
