"""`bleepstore serve`."""

from __future__ import annotations

import os
from argparse import Namespace

from bleepstore.cli.commands import parse
from bleepstore.cli.invocation import Commands, run_server
from bleepstore.cli.settings import SHORT_FLAGS, overrides
from bleepstore.config.minio.taken_over import store_of
from bleepstore.minio.launch import DevLaunch, ServeLaunch, bitnami_dir

CHART_CLAIM_VARIABLE = "CHART_EXISTING_CLAIM_DIR"  # an older image ignores this name


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("serve", run_server, text, explained=SHORT_FLAGS)
    text = "for a first start: also serve the console and the administration API, and print how to log in"
    parser.add_argument("--dev", action="store_true", help=text)
    parser.set_defaults(launch=_launch)


def _launch(options: Namespace, arguments: list[str]) -> ServeLaunch:
    """`serve` means `server` in a container that was set up for Bitnami's image, and on a claim that was MinIO's."""
    bitnami = bitnami_dir(overrides(options), options.config, warns=True)
    if theirs := bitnami or _minio_claim():
        from bleepstore.cli import server

        arguments = ["server", theirs, *arguments[1:]]
        return server.launch(parse(arguments), arguments, is_for_bitnami=bool(bitnami))
    return (DevLaunch if options.dev else ServeLaunch)(arguments, overrides(options), options.config)


def _minio_claim() -> str:
    """Return where the chart has mounted an existing claim, if that is MinIO's drive. The chart cannot look into it."""
    directory = os.environ.get(CHART_CLAIM_VARIABLE, "")
    return directory if directory and store_of(directory, takes_over=True) != directory else ""
