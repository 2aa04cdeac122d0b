"""`bleepstore completion`."""

from __future__ import annotations

import shtab

from bleepstore.cli.commands import build_parser
from bleepstore.cli.invocation import Commands


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add_parser("completion", text)
    parser.add_argument("shell", choices=("bash", "zsh", "tcsh"), help="the shell to generate the script for")
    parser.set_defaults(prints=lambda options: shtab.complete(build_parser(), options.shell))
