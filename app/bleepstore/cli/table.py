"""`bleepstore table …`: looks after Iceberg tables, through the administration API (docs/connect/iceberg.md)."""

from __future__ import annotations

import argparse
import csv
import sys
from contextlib import redirect_stdout

from bleepstore.cli.admin import history
from bleepstore.cli.admin.client import AdminClient, AdminError
from bleepstore.cli.admin.command import adding_to
from bleepstore.cli.admin.common import Options, named, prints_json
from bleepstore.cli.admin.waiting import Report
from bleepstore.cli.invocation import Commands
from bleepstore.observe.terminal import printable


def add_command(top: Commands, text: str) -> None:
    add = adding_to(top.group("table", text))
    text = "Bring back one dropped table, from its files, the trash or versions."
    parser = named(add("undrop", _undrop, text, "BUCKET TABLE"), "buckets", type=history.bucket_name)
    parser.add_argument(
        "table", metavar="TABLE", type=_levels, help='such as sales.orders; quote a part that has a dot: sales."v1.2"'
    )
    parser.add_argument(
        "--from", dest="chosen", metavar="URI", help="the table's location or metadata file; default: the last dropped"
    )
    history.add_flags(parser, {name: history.FLAGS[name] for name in ("dry_run", "accept_gaps")} | history.PUBLISH)


def _levels(text: str) -> list[str]:
    try:
        (levels,) = csv.reader([text], delimiter=".", strict=True)
    except csv.Error:
        levels = []
    if len(levels) < 2 or not all(levels):
        raise argparse.ArgumentTypeError(f"expected NAMESPACE.TABLE, not {text!r}")
    return levels


def _undrop(client: AdminClient, options: Options) -> None:
    *namespace, name = options.table
    body = {"namespace": namespace, "name": name, "from": options.chosen, "dry_run": options.dry_run}
    tried: list[Report] = []
    while (found := client.request("POST", "buckets", options.name, "tables", "undrop", body=body))["first"]:
        if found["first"] in tried:
            raise AdminError(f"the table stays dropped, because files in {found['location']} could not be restored")
        tried.append(found["first"])
        _restore_files(client, options, **found["first"])
        if options.dry_run:
            break
    if not prints_json(found, options):
        outcome = "is back" if found["undropped"] else "would come back"
        when = f", dropped at {found['dropped']}," if found["dropped"] else ""
        print(printable(f"The table {'.'.join(options.table)}{when} {outcome} with {found['metadata_location']}."))
    for warning in found["warnings"]:
        print(f"warning: {printable(warning)}", file=sys.stderr)


def _restore_files(client: AdminClient, options: Options, path: str, body: Report) -> None:
    flags = ["dry_run", "publish"] + ["accept_gaps"] * (path == "rewind")
    of_job = Options(**vars(options) | body | {"waits": True, "as_json": False})
    with redirect_stdout(sys.stderr if options.as_json else sys.stdout):
        history.run_job(client, of_job, path.split("/"), (*body, *flags))
