"""`bleepstore admin reports …`: shows the state of inventories and analytics exports, and runs one now."""

from __future__ import annotations

import time
from typing import Any, Final

from bleepstore.cli.admin.client import AdminClient, AdminError
from bleepstore.cli.admin.common import Add, Options, add_no_wait, print_one, print_rows

POLL_EVERY_S: Final = 0.25

_COLUMNS: Final = ("name", "state", "next_run", "last_success", "objects", "error")


def add_reports(add: Add) -> None:
    parser = add("list", _list, "List reports with the result of their last run.", "[BUCKET]")
    parser.add_argument("bucket", metavar="BUCKET", nargs="?", help="list only this bucket's reports")
    parser = add("run", _run, "Write a report now, and wait for the result.", "BUCKET ID")
    parser.add_argument("bucket", metavar="BUCKET", help="the bucket to report on")
    parser.add_argument("id", metavar="ID", help="the ID of its inventory or analytics configuration")
    parser.add_argument(
        "--kind", choices=("inventory", "analytics"), default="inventory", help="the kind of report; default: inventory"
    )
    add_no_wait(parser)


def _list(client: AdminClient, options: Options) -> None:
    print_rows(list(client.all("reports", bucket=options.bucket)), _COLUMNS, options)


def _run(client: AdminClient, options: Options) -> None:
    report = client.request("POST", "buckets", options.bucket, "reports", options.kind, options.id, "run")
    while options.waits and report["state"] in ("requested", "running"):
        time.sleep(POLL_EVERY_S)
        report = _current(client, options.bucket, report["name"])
    if report["state"] == "failed":
        raise AdminError(f"{report['name']} failed: {report['error']}")
    print_one(report, options)


def _current(client: AdminClient, bucket: str, name: str) -> dict[str, Any]:
    for report in client.all("reports", bucket=bucket):
        if report["name"] == name:
            return report
    raise AdminError(f"{name} was deleted before its run had finished")
