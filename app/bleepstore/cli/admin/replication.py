"""`bleepstore admin replication …`: remote targets, the status of replication, and resyncs."""

from __future__ import annotations

import sys
from typing import Final

from bleepstore.cli import tables
from bleepstore.cli.admin.client import AdminClient
from bleepstore.cli.admin.common import Add, Options, command_line, named, print_one, print_rows, prints_json
from bleepstore.cli.admin.user_input import secret_from_stdin
from bleepstore.config import ConfigError

_TARGET_COLUMNS: Final = ("arn", "endpoint", "region", "access_key", "keeps_ids")
_STATUS_COLUMNS: Final = ("bucket", "arn", "lag_objects", "lag_size_bytes", "lag_seconds", "replicated", "failed")


def add_replication(add: Add) -> None:
    text = "Let a bucket be replicated to a remote bucket, or change a target's keys or address."
    parser = named(add("add-target", _add_target, text, "BUCKET URL"), "buckets")
    parser.add_argument("url", metavar="URL", help="the remote bucket, as https://HOST[:PORT]/BUCKET")
    parser.add_argument(
        "--target-key",
        required=True,
        metavar="ACCESS_KEY",
        help="the access key for the remote bucket; its secret key is read from standard input",
    )
    parser.add_argument(
        "--target-region",
        metavar="REGION",
        help="the remote bucket's region; default: the one that its service reports",
    )
    parser.add_argument("--replaces", metavar="ARN", help="the target whose service has moved to this URL")
    named(add("targets", _list_targets, "List a bucket's remote targets.", "BUCKET"), "buckets")
    parser = named(add("remove-target", _remove_target, "Remove a remote target.", "BUCKET ARN"), "buckets")
    parser.add_argument("arn", metavar="ARN", help="the target's ARN, as `admin replication targets` shows it")
    parser = add("status", _status, "Show how far each destination is behind, its failures and its scan.", "[BUCKET]")
    parser.add_argument("name", nargs="?", metavar="BUCKET", help="show only this bucket")
    text = "Compare a bucket with its destinations in the background, and send what they lack."
    parser = named(add("resync", _resync, text, "BUCKET [ARN]"), "buckets")
    parser.add_argument("arn", nargs="?", metavar="ARN", help="the target to compare with; default: every destination")


def _add_target(client: AdminClient, options: Options) -> None:
    endpoint, _, bucket = options.url.rstrip("/").rpartition("/")
    if "://" not in endpoint:
        raise ConfigError("expected the remote bucket as https://HOST[:PORT]/BUCKET")
    body = {"endpoint": endpoint, "bucket": bucket, "region": options.target_region}
    body |= {"access_key": options.target_key, "secret_key": secret_from_stdin()}
    if options.replaces:
        body["replaces"] = options.replaces
    print_one(client.request("POST", "buckets", options.name, "targets", body=body), options)


def _list_targets(client: AdminClient, options: Options) -> None:
    print_rows(client.request("GET", "buckets", options.name, "targets")["targets"], _TARGET_COLUMNS, options)


def _remove_target(client: AdminClient, options: Options) -> None:
    client.request("DELETE", "buckets", options.name, "targets", options.arn)


def _status(client: AdminClient, options: Options) -> None:
    found = client.request("GET", "replication", query={"bucket": options.name})["destinations"]
    if prints_json(found, options):
        return
    rows = [each | {"lag_size_bytes": each["lag_bytes"], "lag_seconds": round(each["lag_s"])} for each in found]
    sys.stdout.write(tables.table(rows, _STATUS_COLUMNS))
    for each in found:
        notes = {name: each[name] for name in ("outage", "last_failure") if each[name]}
        if (scan := each["scan"]) and (scan["kind"] != "waiting" or not scan["ended"]):
            state = f"ended {scan['ended']}" if scan["ended"] else f"at the key {scan['last_key']!r}"
            notes["resync" if scan["kind"] == "resync" else "scan"] = (
                f"{scan['checked']} versions checked, {scan['replicated']} sent, {scan['failed']} failed; {state}"
            )
        if notes:
            sys.stdout.write("\n" + tables.record({"bucket": each["bucket"], "arn": each["arn"], **notes}))


def _resync(client: AdminClient, options: Options) -> None:
    found = client.request("POST", "buckets", options.name, "resync", body={"destination": options.arn})
    if not prints_json(found, options):
        command = command_line(options, "replication", "status", options.name)
        print(f"The resync has started. To follow it, run: {command}")
