"""`bleepstore serve`."""

from __future__ import annotations

from argparse import Namespace

from bleepstore.cli.commands import parse
from bleepstore.cli.invocation import Commands, run_server
from bleepstore.cli.settings import SHORT_FLAGS, overrides
from bleepstore.minio.launch import ServeLaunch, bitnami_dir


def add_command(commands: Commands, text: str) -> None:
    commands.add("serve", run_server, text, explained=SHORT_FLAGS).set_defaults(launch=_launch)


def _launch(options: Namespace, arguments: list[str]) -> ServeLaunch:
    """In a container that was set up for Bitnami's image, `serve` means `server` on Bitnami's directory."""
    if theirs := bitnami_dir(overrides(options), options.config, warns=True):
        from bleepstore.cli import server

        arguments = ["server", theirs, *arguments[1:]]
        return server.launch(parse(arguments), arguments, is_for_bitnami=True)
    return ServeLaunch(arguments, overrides(options), options.config)
