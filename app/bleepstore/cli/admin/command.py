"""`bleepstore admin …`: administers a running server through its administration API."""

from __future__ import annotations

import argparse
import atexit
import gc
import os
import sys
from contextlib import closing
from functools import partial
from typing import Final

from bleepstore.cli import tables
from bleepstore.cli.admin import history, identities, origins, reports, trash
from bleepstore.cli.admin.apply import add_apply
from bleepstore.cli.admin.client import ENDPOINT_VARIABLE, AdminClient, AdminError
from bleepstore.cli.admin.common import (
    Action,
    Add,
    Options,
    add_quota,
    named,
    print_rows,
    prints_json,
    show,
)
from bleepstore.cli.admin.events import add_events
from bleepstore.cli.admin.replication import add_replication
from bleepstore.cli.admin.watching import add_watching
from bleepstore.cli.config_show import as_yaml
from bleepstore.cli.invocation import OK, PROBLEMS, Commands, Invocation
from bleepstore.cli.spellings import add_endpoint_url
from bleepstore.config.display import Shown
from bleepstore.observe.terminal import print_json, printable, printable_lines

_BUCKET_COLUMNS: Final = (
    "name", "owner", "objects", "size_bytes", "max_bytes", "noncurrent_versions", "noncurrent_bytes", "uploads",
    "upload_bytes", "versioning", "created",
)  # fmt: skip
_RARE_COLUMNS: Final = ("trash_keep", "trash_bytes", "origin", "origin_state")  # shown if any bucket has them


def add_command(top: Commands, text: str) -> None:
    commands = top.group("admin", text)

    def group(name: str = "", text: str = "") -> Add:
        return adding_to(commands.group(name, text, description=text) if name else commands)

    _add_state(group())
    add_watching(group())
    add_apply(group())
    identities.add_users(group("users", "Manage users."))
    identities.add_keys(group("keys", "Manage access keys."))
    identities.add_groups(group("groups", "Manage groups. A group's policies apply to all of its members."))
    identities.add_roles(group("roles", "Inspect roles. Use IAM to manage them."))
    identities.add_policies(group("policies", "Manage policies, which define what users may do."))
    _add_buckets(group("buckets", "Inspect the buckets of all owners, set their quotas, and rewind or fork them."))
    trash.add_trash(group("trash", "Keep what is deleted or overwritten in a bucket, and bring it back."))
    origins.add_origins(
        group("origin", "Serve existing directories and buckets, watch a gateway, and take origins over.")
    )
    add_events(group)
    reports.add_reports(group("reports", "Inspect and run the inventories and analytics exports of buckets."))
    add_replication(group("replication", "Manage remote targets, and follow the replication of buckets."))


def adding_to(commands: Commands) -> Add:
    """Return the function that adds a command which talks to the administration API."""

    def add(name: str, action: Action, text: str, arguments: str = "") -> argparse.ArgumentParser:
        parser = commands.add(name, partial(_run, action), text, arguments)
        if commands.may_run(name):
            _add_options(parser)
        return parser

    return add


def _add_options(parser: argparse.ArgumentParser) -> None:
    add_endpoint_url(
        parser, f"address of the administration API; default: {ENDPOINT_VARIABLE}, otherwise server.admin_bind"
    )
    parser.add_argument(
        "--cert-file",
        default="",
        metavar="FILE",
        help="the certificate of the server or of its CA, if the system does not trust that CA; "
        "to present a certificate, use --client.cert_file and --client.key_file",
    )
    parser.add_argument(
        "--json", action="store_true", dest="as_json", help="print the server's response as JSON, for scripts"
    )
    parser.set_defaults(needs_no_data=True)


def _run(action: Action, invocation: Invocation) -> int:
    """Connect to the server and run `action`. Return 1 if the server rejects a request or does not respond."""
    atexit.register(gc.freeze)  # a final collection would only delay the exit
    options = invocation.options
    client = AdminClient(
        invocation.config, options.endpoint_url or os.environ.get(ENDPOINT_VARIABLE, ""), options.cert_file
    )
    try:
        with closing(client):
            action(client, options)
    except AdminError as error:
        print(f"bleepstore: {printable_lines(str(error))}", file=sys.stderr)
        return PROBLEMS
    return OK


# -- The server --------------------------------------------------------------------------------------------------


def _add_state(add: Add) -> None:
    add("status", _status, "Show the status of the server, its components and its background tasks.")
    add("storage", _storage, "Show disk space and storage usage.")
    add("config", _config, "Print the running server's settings and their sources, with secrets masked.")
    add("metrics", _metrics, "Print the metrics in Prometheus format.")


def _status(client: AdminClient, options: Options) -> None:
    found = client.request("GET", "status")
    if prints_json(found, options):
        return
    minutes = found["uptime_s"] // 60
    uptime = f"{minutes // 1440} d {minutes // 60 % 24} h {minutes % 60} min"
    general = {name: found[name] for name in ("status", "version", "region", "started")}
    general |= {"uptime": uptime, "workers": len(found["workers"])}
    if found.get("health", "healthy") != "healthy":  # a node that is not upgraded yet gives no verdict
        general["status"] = found["health"]
    if integrity := found["integrity"]:  # None while the metadata does not answer
        running = " (in progress now)" if integrity["is_scrubbing"] else ""
        general |= {"scrub": f"{integrity['last_scrub'] or 'never'}{running}", "damaged": integrity["damaged"]}
    if backup := found.get("backup"):
        general["backup"] = f"{backup['last_success'] or 'never'} (scheduled, to {backup['repository']})"
    if made := found.get("manual_backup"):
        content = "backup" if made["has_objects"] else "backup of the metadata alone"
        lacking = f", without {made['damaged']} damaged objects" if made["damaged"] else ""
        general["by hand"] = f"{made['finished']} ({content} to {made['repository']}{lacking})"
    general |= found.get("problems", {"problems": "this release lists them only in --json"})
    sys.stdout.write(tables.record(general) + "\n")
    parts = [{"part": name, **part} for name, part in found["parts"].items()]
    sys.stdout.write(tables.table(parts, ("part", "status", "engine", "place", "detail")))
    if found["background"]:
        tasks = [
            {"task": name, **task, "actions": [f"{count} {did}" for did, count in task["actions"].items()]}
            for name, task in found["background"].items()
        ]
        sys.stdout.write("\n" + tables.table(tasks, ("task", "last_run", "runs", "failed_runs", "actions")))


def _storage(client: AdminClient, options: Options) -> None:
    found = {"status": client.request("GET", "storage", "status"), "stats": client.request("GET", "storage", "stats")}
    if prints_json(found, options):
        return
    parts = [
        {"part": name, **part, **(part["disk"] or {"size_bytes": None, "free_bytes": None})}
        for name, part in found["status"]["parts"].items()
    ]
    sys.stdout.write(tables.table(parts, ("part", "status", "engine", "free_bytes", "size_bytes", "place")))
    totals = {name: value for name, value in found["stats"].items() if name != "largest"}
    sys.stdout.write("\n" + tables.record(totals))


def _config(client: AdminClient, options: Options) -> None:
    found = client.request("GET", "config")
    if not prints_json(found, options):
        settings = (Shown(each["name"], each["value"], each["source"] or "") for each in found["settings"])
        sys.stdout.write(as_yaml(settings))


def _metrics(client: AdminClient, options: Options) -> None:
    if options.as_json:
        print_json(client.request("GET", "metrics"))
    else:
        sys.stdout.write(client.request_text("GET", "metrics", accept="text/plain"))


# -- Buckets -----------------------------------------------------------------------------------------------------


def _add_buckets(add: Add) -> None:
    parser = add("list", _list_buckets, "List buckets with their object counts and sizes.")
    parser.add_argument("--prefix", metavar="TEXT", help="list only buckets whose names start with TEXT")
    named(add("show", partial(show, "buckets"), "Show a bucket.", "BUCKET"), "buckets")
    add_quota(add, "buckets", "a bucket")
    history.add_history(add)


def _list_buckets(client: AdminClient, options: Options) -> None:
    buckets = list(client.all("buckets", prefix=options.prefix))
    more = [name for name in _RARE_COLUMNS if not options.as_json and any(name in each for each in buckets)]
    print_rows([dict.fromkeys(more) | each for each in buckets], (*_BUCKET_COLUMNS, *more), options)
    for each in buckets:
        if each.get("fork_state") == "unfinished":
            print(printable(f"warning: {each['name']} is an unfinished fork of {each['fork_of']}."), file=sys.stderr)
