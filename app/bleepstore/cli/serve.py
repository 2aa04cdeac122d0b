"""`bleepstore serve`."""

from __future__ import annotations

from argparse import Namespace

from bleepstore.cli.commands import parse
from bleepstore.cli.invocation import Commands, run_server
from bleepstore.cli.settings import SHORT_FLAGS, overrides
from bleepstore.minio.launch import DevLaunch, ServeLaunch, bitnami_dir


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("serve", run_server, text, explained=SHORT_FLAGS)
    text = "for a first start: also serve the console and the administration API, and print how to log in"
    parser.add_argument("--dev", action="store_true", help=text)
    parser.set_defaults(launch=_launch)


def _launch(options: Namespace, arguments: list[str]) -> ServeLaunch:
    """In a container that was set up for Bitnami's image, `serve` means `server` on Bitnami's directory."""
    if theirs := bitnami_dir(overrides(options), options.config, warns=True):
        from bleepstore.cli import server

        arguments = ["server", theirs, *arguments[1:]]
        return server.launch(parse(arguments), arguments, is_for_bitnami=True)
    return (DevLaunch if options.dev else ServeLaunch)(arguments, overrides(options), options.config)
