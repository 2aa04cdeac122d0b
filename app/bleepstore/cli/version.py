"""`bleepstore version`."""

from __future__ import annotations

from bleepstore.cli.commands import VERSION_LINE
from bleepstore.cli.invocation import Commands


def add_command(commands: Commands, text: str) -> None:
    commands.add_parser("version", text).set_defaults(prints=lambda _: VERSION_LINE)
