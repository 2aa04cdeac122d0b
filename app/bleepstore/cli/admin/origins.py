"""`bleepstore admin origin …`: attaches origins, and takes their buckets through to the detach (docs/tasks/origins.md)."""

from __future__ import annotations

import argparse
import re
import sys
from collections.abc import Callable
from functools import partial
from typing import Final

from bleepstore.cli import tables
from bleepstore.cli.admin.client import AdminClient, AdminError
from bleepstore.cli.admin.common import Action, Add, Options, add_no_wait, command_line, named, prints_json
from bleepstore.cli.admin.waiting import Activity, Report, Work, wait
from bleepstore.cli.spellings import DURATION, duration_s
from bleepstore.observe.terminal import printable
from bleepstore.util.sizes import binary_size

_COLUMNS: Final = (
    "bucket",
    "origin",
    "state",
    "writable",
    "copy",
    "objects",
    "uncopied_bytes",
    "last_scan",
    "problems",
)
_FIELDS: Final = ("origin", "copy", "scan_every_s", "scan", "accept_deletions", "accept_location", "accept_skipped")
_PROBLEMS: Final = ("scan_error", "copy_error", "write_error", "unreadable", "skipped", "kept")
_OF_OLD_SERVERS: Final[Report] = {"writable": False, "gateway": False, "write_error": None, "kept": ()}
_HIDDEN_KEYS: Final = (
    "if the origin is MinIO, it does not list a key such as photo/thumb while the object photo exists. The bucket "
    "lacks such keys, so upload them yourself before you delete the origin."
)
_GOALS: Final = {
    "scan": ("following", "taken-over", "detached"),
    "take-over": ("taken-over", "detached"),
    "detach": ("detached",),
    "discard": (),
}
_NEXT_STEPS: Final = {  # by state: the text, and the action whose command follows it
    "following": ("The bucket is read-only. To write, stop the origin's writers, and run: ", "take-over"),
    "taken-over": ("The bucket is writable. Keep the origin unchanged until you have run: ", "detach"),
    "detached": ("The bucket no longer needs its origin.", ""),
}


def add_origins(add: Add) -> None:
    def waiting(name: str, action: Action, text: str, more: str = "", **accepts: str) -> argparse.ArgumentParser:
        parser = named(add(name, action, text, f"BUCKET{more}"), "buckets")
        add_no_wait(parser)
        for what, meaning in accepts.items():
            parser.add_argument(f"--accept-{what}", action="store_true", help=meaning)
        return parser

    parser = waiting("attach", _attach, "Create a bucket that serves an origin, or change its options.", " ORIGIN")
    parser.add_argument("origin", metavar="ORIGIN", help="a name from storage.origins")
    parser.add_argument(
        "--copy",
        choices=("never", "on-read", "all"),
        help="when to copy objects into the store; default for a new bucket, and for a writable origin always: never",
    )
    parser.add_argument(
        "--scan-every",
        type=_scan_pause_s,
        default=argparse.SUPPRESS,
        dest="scan_every_s",
        metavar="DURATION",
        help="the pause between scans, in seconds or as in 5m, or auto; 0: scan only on request; "
        "default for a new bucket: auto",
    )
    add("list", _list, "List the attached buckets, the configured origins and a gateway's skipped folders.")
    named(add("status", _status, "Show a bucket's state, its last scan and any problems.", "BUCKET"), "buckets")
    of_scans = {
        "deletions": "continue even if most of the origin's objects are missing",
        "location": "continue even if the origin's configured location has changed, or a writable one lacks its mark",
    }
    parser = waiting("scan", partial(_act, "scan"), "Scan a bucket's origin now.", **of_scans)
    parser.add_argument("--full", action="store_const", const="full", dest="scan", help="also compare headers and tags")
    text = "Scan a read-only origin a last time, and make its bucket writable."
    skipped = "continue without the skipped objects"
    parser = waiting("take-over", partial(_act, "take-over"), text, **of_scans, skipped=skipped)
    parser.add_argument(
        "--scan", choices=("full", "quick", "none"), help="how thorough the final scan is; default: full"
    )
    text = "Copy the remaining objects, and stop using the origin."
    waiting(
        "detach",
        partial(_act, "detach"),
        text,
        skipped="do not check for writes to the origin since the take-over",
        deletions="delete the copies of excluded objects",
    )
    text = "Delete a read-only bucket, or one whose folder has left the gateway. The origin stays as it is."
    waiting("discard", _discard, text, deletions="also delete the objects that have been copied")


def _scan_pause_s(text: str) -> int | None:
    if text == "auto":
        return None
    if (found := int(text) if text.isascii() and text.isdigit() else duration_s(text)) is None:
        raise argparse.ArgumentTypeError(f"expected auto, {DURATION}, not {text}")
    return found


def _list(client: AdminClient, options: Options) -> None:
    attached = list(client.all("origins"))
    page = client.request("GET", "origins", query={"limit": "1"})
    configured, root = page["configured"], page.get("gateway")
    if root and root["error"]:
        print(f"warning: the gateway {root['name']} fails: {printable(root['error'])}", file=sys.stderr)
    if prints_json({"origins": attached, "configured": configured, "gateway": root}, options):
        return
    rows = [_OF_OLD_SERVERS | each for each in attached]
    rows = [each | {"problems": [name.replace("_", " ") for name in _PROBLEMS if each[name]]} for each in rows]
    print(tables.table(rows, _COLUMNS))
    rows = [_OF_OLD_SERVERS | each | {"origin": each["name"]} for each in configured]
    sys.stdout.write(tables.table(rows, ("origin", "backend", "writable", "gateway", "location")))
    if root:
        _print_problems("skipped_folder", root["skipped_examples"])
        if more := root["skipped"] - len(root["skipped_examples"]):
            print(f"The server's log names {more:,} more.")


def _status(client: AdminClient, options: Options) -> None:
    _print(client.request("GET", "buckets", options.name, "origin"), options)


def _attach(client: AdminClient, options: Options) -> None:
    report = client.request("PUT", "buckets", options.name, "origin", body=_body(options))
    if _has_failed_to_index(report):  # the cause may have been removed since
        report = client.request("POST", "buckets", options.name, "origin", "scan")
    if options.waits and report["state"] == "indexing":
        report = _wait(client, options, report, lambda now: _has_failed_to_index(now) or _is_indexed(now))
        if report["state"] == "indexing":
            prints_json(report, options)
            raise AdminError(
                f"the first scan failed: {printable(report['scan_error'])}\n"
                f"The server keeps trying. To give up, run: {_command(options, 'discard')}"
            )
    if options.waits and report["state"] == "following" and report["skipped"] and not report["objects"]:
        _print(report, options)
        raise AdminError(
            f"the bucket is empty, because all objects were skipped: {printable(report['skipped_examples'][0]['reason'])}"
            f"\nThe server keeps scanning. To give up, run: {_command(options, 'discard')}"
        )
    _conclude(report, options)


def _has_failed_to_index(report: Report) -> bool:
    return bool(report["state"] == "indexing" and report["scan_error"] and not report["pending"])


def _is_indexed(report: Report) -> bool:
    return bool(report["state"] != "indexing" and report["pending"] != "scan")


def _act(action: str, client: AdminClient, options: Options) -> None:
    report = client.request("POST", "buckets", options.name, "origin", action, body=_body(options))
    if options.waits:
        report = _wait(client, options, report, lambda now: not now["pending"])
    if not report["pending"] and (report["refusal"] or report["state"] not in _GOALS[action]):
        prints_json(report, options)
        reason = report["refusal"] or f"another request has replaced it, and the bucket is {report['state']}"
        raise AdminError(f"the {action} failed: {printable(reason)}")
    _conclude(report, options)


def _discard(client: AdminClient, options: Options) -> None:
    try:
        _act("discard", client, options)
    except AdminError as error:
        if error.code != "NoSuchBucket":
            raise
        if not prints_json({"bucket": options.name, "state": "discarded"}, options):
            print(f"The bucket {printable(options.name)} is gone.")


def _wait(client: AdminClient, options: Options, report: Report, is_over: Callable[[Report], bool]) -> Report:
    return wait(client, Work(("buckets", report["bucket"], "origin"), _activity_of, _goes_on(options)), report, is_over)


def _goes_on(options: Options) -> str:
    return f"The work goes on in the server. To follow it, run: {_command(options, 'status')}"


def _command(options: Options, action: str) -> str:
    return command_line(options, "origin", action, options.name)


def _activity_of(report: Report) -> Activity:
    return Activity(report["activity"] or "", report["done"], report["total"])


def _body(options: Options) -> dict[str, object]:
    return {name: getattr(options, name) for name in _FIELDS if name in options}


def _conclude(report: Report, options: Options) -> None:
    """Print the result of a command, any warnings, and the next step."""
    _print(report, options)
    report = _OF_OLD_SERVERS | report
    is_running = report["pending"] or report["state"] == "indexing"
    if report["skipped"] and not is_running:
        warning = f"the bucket lacks {report['skipped']:,} of the origin's objects. The server's log names them, or their folders."
        print(f"warning: {warning}", file=sys.stderr)
    elif report["objects"] == 0 and report["state"] == "following" and not (is_running or report["writable"]):
        print("warning: the origin is empty. Is its location right, and is it mounted?", file=sys.stderr)
    if report["copy"] == "all" and report["uncopied"] and not is_running:
        print(f"{report['uncopied']:,} objects are not copied yet. {_goes_on(options)}", file=sys.stderr)
    if report["state"] != "following" and not is_running and re.match("s3://.* at http", report["location"]):
        print(f"warning: {_HIDDEN_KEYS}", file=sys.stderr)
    if not options.as_json:
        text, action = (_goes_on(options), "") if is_running else _next_step(report)
        print(f"\n{text}{action and _command(options, action)}")


def _next_step(report: Report) -> tuple[str, str]:
    if not report["writable"]:
        return _NEXT_STEPS[report["state"]]
    if report["write_error"]:
        return "Writes fail. Remove the cause, and run: ", "scan"
    return "The bucket is writable. Clients' changes go to its origin.", ""


def _print(report: Report, options: Options) -> None:
    for warning in report.get("warnings", ()):
        print(f"warning: {printable(warning)}", file=sys.stderr)
    if prints_json(report, options):
        return
    report = _OF_OLD_SERVERS | report
    shown = {name: report[name] for name in ("bucket", "origin", "location", "state")}
    shown |= {"writable": True} if report["writable"] else {"copy": report["copy"]}
    if report["state"] in ("indexing", "following"):
        every_s = report["scan_every_s"]
        shown["scans"] = {None: "automatic", 0: "only on request"}.get(every_s, f"every {every_s} s")
    shown |= {"pending": report["pending"], "activity": _activity_of(report)}
    if report["last_scan"]:
        counts = ", ".join(f"{report[name]:,} {name}" for name in ("added", "changed", "removed", "skipped"))
        shown |= {"last_scan": f"{report['last_scan']} ({counts})", "objects": f"{report['objects']:,}"}
    if report["uncopied"] is not None and not report["writable"]:
        shown["uncopied"] = f"{report['uncopied']:,} ({binary_size(report['uncopied_bytes'])})"
    shown |= {name: report[name] for name in ("scan_error", "copy_error", "write_error")}
    if report["refusal"] != report["scan_error"]:
        shown["last_refusal"] = report["refusal"]
    sys.stdout.write(tables.record(shown))
    _print_problems("skipped", report["skipped_examples"])
    _print_problems("unreadable", report["unreadable"])
    if report["kept"]:
        sys.stdout.write("\n" + tables.table([{"kept_file": each} for each in report["kept"]], ("kept_file",)))


def _print_problems(title: str, problems: list[Report]) -> None:
    if problems:
        rows = [each | {title: printable(each["key"])} for each in problems]
        sys.stdout.write("\n" + tables.table(rows, (title, "reason")))
