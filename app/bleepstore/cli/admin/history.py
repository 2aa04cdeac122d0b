"""The commands of `bleepstore admin buckets` that rewind and fork, and follow jobs (docs/tasks/rewind.md)."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable, Iterable, Mapping
from datetime import datetime
from functools import partial
from typing import Final

from bleepstore.cli import tables
from bleepstore.cli.admin import history_results
from bleepstore.cli.admin.client import AdminClient, AdminError
from bleepstore.cli.admin.common import Action, Add, Options, add_no_wait, command_line, named, prints_json
from bleepstore.cli.admin.waiting import Activity, Report, Work, wait
from bleepstore.domain import past_times
from bleepstore.observe.terminal import printable

_COLUMNS: Final = ("id", "kind", "bucket", "target", "key_or_prefix", "by", "began", "state")
FLAGS: Final = {
    "dry_run": "show what would happen, and change nothing",
    "accept_gaps": "continue even if versions from that time may be missing",
    "skip_denied": "skip the keys to which a policy denies you access",
    "trust_replica_times": "date replicas by the time that their sender gave them, not by their arrival",
}
PUBLISH: Final = {"publish": "also bring back what would be public now, but may not have been before"}
_FIELDS: Final = ("target", "time", "key", "prefix", "delete", "read_only", "accept_tables", *PUBLISH, *FLAGS)


def add_history(add: Add) -> None:
    def waiting(name: str, action: Action, text: str, arguments: str) -> argparse.ArgumentParser:
        parser = add(name, action, text, arguments)
        if arguments == "ID":
            named(parser, "jobs")
        else:
            named(parser, "buckets", type=bucket_name)
        add_no_wait(parser)
        return parser

    rewind = waiting(
        "rewind", _start, "Put a bucket back as it was. It needs versioning or a trash.", "BUCKET --to TIME"
    )
    rewind.add_argument(
        "--to", dest="time", type=past_time, required=True, help=f"the point to go back to: {past_times.EXPECTED}"
    )
    rewind.add_argument("--delete", action="store_true", help="also delete the keys that did not exist then")
    fork = waiting("fork", _start, "Copy a bucket without copying its bytes.", "BUCKET NEW_BUCKET")
    fork.add_argument("target", metavar="NEW_BUCKET", type=bucket_name, help="the name of the bucket to create")
    fork.add_argument(
        "--at", dest="time", type=past_time, help=f"the point to copy: {past_times.EXPECTED}; default: now"
    )
    fork.add_argument("--read-only", action="store_true", help="keep the fork read-only until `admin buckets thaw`")
    add_flags(fork, {"accept_tables": "freeze it although its Iceberg tables still refer to the source's files"})
    add_flags(rewind, PUBLISH)
    for parser in (rewind, fork):
        add_keys(parser)
        add_flags(parser, FLAGS)
    named(add("thaw", _thaw, "Make a frozen fork writable.", "BUCKET"), "buckets", type=bucket_name)
    add("jobs", _list, "List the running and recent rewinds, forks and restores from a trash.")
    named(add("wait", _wait, "Wait for a rewind, fork or restore, and show its result.", "ID"), "jobs").set_defaults(
        waits=True
    )
    waiting("cancel", _cancel, "Stop a rewind, fork or restore. What it has written so far is kept.", "ID")
    waiting("discard", _start, "Delete an unfinished fork.", "BUCKET")


class _Once(argparse.Action):
    def __call__(
        self, _: argparse.ArgumentParser, options: argparse.Namespace, value: object, flag: str | None = None
    ) -> None:
        if getattr(options, self.dest) is not None:
            raise argparse.ArgumentError(self, "can be given only once. Run the command for each key")
        setattr(options, self.dest, value)


def add_keys(parser: argparse.ArgumentParser, prefix_type: Callable[[str], str] = str) -> None:
    either = parser.add_mutually_exclusive_group()
    either.add_argument("--key", type=_key, action=_Once, help="include only this key")
    either.add_argument("--prefix", type=prefix_type, metavar="TEXT", help="include only the keys that start with TEXT")


def add_flags(parser: argparse.ArgumentParser, meanings: Mapping[str, str]) -> None:
    for name, meaning in meanings.items():
        parser.add_argument(f"--{name.replace('_', '-')}", action="store_true", help=meaning)


def bucket_name(text: str) -> str:
    name, _, rest = text.removeprefix("s3://").partition("/")
    if rest or not name:
        raise argparse.ArgumentTypeError(f"expected only a bucket's name, not {text!r}; --prefix selects a folder")
    return name


def past_time(text: str) -> str:
    """Give a time the local zone if it has none. An age stays as it is, so that the server's clock counts."""
    try:
        found = past_times.parse_local(text)
        if not isinstance(found, datetime):
            return text
        if found.tzinfo:
            return found.isoformat()
        local = past_times.in_local_zone(found)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None
    print(f"Assuming the time zone {local.tzname()}: {local.isoformat()}", file=sys.stderr)
    return local.isoformat()


def run_job(client: AdminClient, options: Options, path: Iterable[str], fields: Iterable[str]) -> None:
    """Start a job at a path below the bucket's, with the options that `fields` names, and follow it."""
    body = {name: value for name in fields if (value := getattr(options, name, None))}
    job = client.request("POST", "buckets", options.name, *path, body=body)
    _require_success(_follow(client, job, options))


def _key(text: str) -> str:
    if not text:  # an unset shell variable gives this
        raise argparse.ArgumentTypeError("the key is empty; to include all keys, leave out --key")
    return text


def _start(client: AdminClient, options: Options) -> None:
    run_job(client, options, (options.action,), _FIELDS)


def _wait(client: AdminClient, options: Options) -> None:
    _require_success(_follow(client, client.request("GET", "bucket-jobs", options.name), options))


def _cancel(client: AdminClient, options: Options) -> None:
    job = _follow(client, client.request("POST", "bucket-jobs", options.name, "cancel"), options)
    if job["state"] == "done":
        raise AdminError(f"the {job['kind']} finished before it could be cancelled")


def _thaw(client: AdminClient, options: Options) -> None:
    if not prints_json(client.request("POST", "buckets", options.name, "thaw"), options):
        print(f"The bucket {printable(options.name)} is writable.")


def _list(client: AdminClient, options: Options) -> None:
    jobs = client.request("GET", "bucket-jobs")["jobs"]
    if not prints_json(jobs, options):
        rows = [each | {"kind": history_results.kind_of(each), "state": _activity_of(each)} for each in jobs]
        rows = [each | {"key_or_prefix": each.get("key") or each["prefix"] or None} for each in rows]
        sys.stdout.write(tables.table(rows, _COLUMNS))


def _follow(client: AdminClient, job: Report, options: Options) -> Report:
    """Wait for a job unless the options say otherwise, and print it."""
    command = partial(command_line, options)
    goes_on = f"The job goes on in the server.\nTo follow it, run: {command('buckets', 'wait', job['id'])}"
    if not job["cancelled"]:
        goes_on += f"\nTo stop it, run:   {command('buckets', 'cancel', job['id'])}"
    if options.waits:
        job = wait(client, Work(("bucket-jobs", job["id"]), _activity_of, goes_on), job, lambda now: bool(now["ended"]))
    if not prints_json(job, options):
        print(history_results.describe(job, command) if job["ended"] else goes_on, flush=True)
    for warning in job["warnings"]:
        print(f"warning: {printable(warning)}", file=sys.stderr)
    return job


def _require_success(job: Report) -> None:
    if job["state"] == "failed" or job["obstacles"]:
        reasons = "\n".join(map(printable, job["obstacles"] or [job["error"]]))
        raise AdminError(f"the {job['kind']} {'failed' if job['state'] == 'failed' else 'would fail'}: {reasons}")


def _activity_of(job: Report) -> Activity:
    if job["ended"]:
        return Activity(history_results.state_of(job))
    name = f"{job['state']} (waiting: {job['error']})" if job["error"] else job["state"]
    return Activity(name, job["counts"]["keys"], job["total"], "keys")
