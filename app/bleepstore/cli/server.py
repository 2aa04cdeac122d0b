"""`bleepstore server`, which is `serve` with MinIO's command line."""

from __future__ import annotations

from argparse import Namespace

from bleepstore.cli.invocation import Commands, run_server
from bleepstore.cli.settings import SHORT_FLAGS, overrides
from bleepstore.config.minio import options as minio
from bleepstore.minio.server_launch import ServerLaunch


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("server", run_server, text, explained=SHORT_FLAGS)
    parser.usage = "bleepstore server DIR [--address [HOST]:PORT] [OPTION …]"
    text = "data directory, drives, or a cluster's drives as http://node{1...4}/data{1...2}; default: MINIO_VOLUMES"
    parser.add_argument("directories", nargs="*", metavar="DIR", help=text)
    parser.add_argument("--address", metavar="[HOST]:PORT", help="address to listen on; default: :9000 (all addresses)")
    parser.add_argument(
        "--console-address",
        metavar="[HOST]:PORT",
        help="address of the web console; same as --server.console_bind",
    )
    text = "directory with public.crt and private.key for HTTPS, further pairs in subdirectories, and CAs/"
    parser.add_argument("--certs-dir", "-S", metavar="DIR", help=f"{text}; default: {minio.CERTS_DIR}")
    parser.add_argument("--config-dir", "-C", metavar="DIR", help="used as --certs-dir if that is not given")
    for flag in ("--quiet", "--anonymous", "--compat", "--no-compat"):
        parser.add_argument(flag, action="store_true", help="accepted for compatibility; has no effect")
    parser.add_argument("--json", dest="server.log_format", action="store_const", const="json", help="log as JSON")
    parser.set_defaults(launch=launch)


def launch(options: Namespace, arguments: list[str], *, is_for_bitnami: bool = False) -> ServerLaunch:
    given, certs_dir = overrides(options), options.certs_dir or options.config_dir
    theirs = minio.overrides(options.directories, options.address, options.console_address, certs_dir)
    given = theirs | ({"server.dual_stack": "false"} if "server.host" in given else {}) | given
    return ServerLaunch(arguments, given, options.config, options.directories, certs_dir, is_for_bitnami=is_for_bitnami)
