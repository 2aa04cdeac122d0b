"""`bleepstore admin top` and `admin trace`: the running and the finished requests of all workers and nodes."""

from __future__ import annotations

import argparse
import re
import sys
import time
from contextlib import suppress
from itertools import count
from typing import Any, Final

from bleepstore.cli import spellings, tables
from bleepstore.cli.admin.client import AdminClient, AdminError
from bleepstore.cli.admin.common import Add, Options
from bleepstore.observe.terminal import notify, printable, printable_json
from bleepstore.runtime.back_off import retry
from bleepstore.watching.following import POLL_EVERY_S, Follower, Record, ended, requests_in

RETRIES_MAX: Final = 20  # polls in a row without an answer, as during a reload
ROWS_DEFAULT: Final = 30

_GROUPS: Final = ("user", "bucket", "operation", "node", "client", "phase")
_COLUMNS: Final = ("age", "phase", "operation", "user", "client", "node", "declared_bytes", "request_id", "path")
_DURATION_MAX_S: Final = 30 * 86_400
_CLEAR: Final = "\x1b[H\x1b[2J"


def add_watching(add: Add) -> None:
    parser = add("top", _top, "Show the running requests of all workers and nodes, oldest first.")
    _add_filters(parser)
    parser.add_argument(
        "--by", type=_groups, metavar="FIELDS", help=f"count by these, separated by commas: {', '.join(_GROUPS)}"
    )
    parser.add_argument(
        "--limit", type=_positive, metavar="N", help=f"show this many rows; default: {ROWS_DEFAULT}, or all with --json"
    )
    parser.add_argument(
        "--every", type=_seconds, default=2, metavar="DURATION", help="the pause between two views; default: 2s"
    )
    parser.add_argument(
        "--count", type=_positive, metavar="N", help="stop after N views; default: 1, but no limit on a terminal"
    )
    parser = add("trace", _trace, "Print each request of all workers and nodes as it finishes, until Ctrl-C.")
    _add_filters(parser)
    parser.add_argument("--errors", action="store_true", help="show only requests that have failed or were cut short")
    parser.add_argument("--count", type=_positive, metavar="N", help="stop after N requests")


def _add_filters(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--user", metavar="NAME", help="show only the requests of this user, role or access key")
    parser.add_argument("--bucket", metavar="BUCKET", help="show only the requests for this bucket")
    parser.add_argument("--operation", metavar="NAME", help="show only this operation, such as PutObject")
    parser.add_argument(
        "--slower-than",
        type=_seconds,
        default=0,
        metavar="DURATION",
        help="show only requests that take this long, such as 500ms",
    )
    parser.add_argument("--headers", action="store_true", help="also show the request headers that hold no secrets")


def _top(client: AdminClient, options: Options) -> None:
    is_live = sys.stdout.isatty() and not options.as_json
    views = options.count or (None if is_live else 1)
    limit = options.limit or (None if options.as_json else ROWS_DEFAULT)
    for view in count() if views is None else range(views):
        time.sleep(options.every if view else 0)
        answer = _poll(client, "running", options, is_first=not view)
        requests = sorted(requests_in(answer), key=lambda each: -each["duration_ms"])
        omitted = sum(each["omitted"] for each in answer["workers"])
        rows = _grouped(requests, options.by) if options.by else requests
        summary = {"running": len(requests) + omitted, "omitted": omitted, "workers": len(answer["workers"])}
        if options.as_json:
            found = {"problems": answer["problems"], "groups" if options.by else "requests": rows[:limit]}
            print(printable_json(summary | found), flush=True)
            continue
        lines = [f"Running requests: {summary['running']}. Workers: {summary['workers']}.", *answer["problems"]]
        if omitted:
            lines.append(f"The {omitted} youngest are in no row. Use a filter.")
        if len(rows[:limit]) < len(rows):
            lines.append(f"Only {limit} of {len(rows)} rows are shown. Use --limit.")
        sys.stdout.write((_CLEAR if is_live else "") + "".join(f"{printable(each)}\n" for each in lines))
        print(_table(rows[:limit], options), end="", flush=True)


def _grouped(requests: list[Record], fields: list[str]) -> list[Record]:
    """Count requests that are sorted by age. The largest group comes first."""
    groups: dict[tuple[Any, ...], Record] = {}
    for each in requests:
        names = {field: each[field] for field in fields}
        groups.setdefault(tuple(names.values()), names | {"count": 0, "oldest_ms": each["duration_ms"]})["count"] += 1
    return sorted(groups.values(), key=lambda each: -each["count"])


def _table(rows: list[Record], options: Options) -> str:
    if options.by:
        return tables.table(
            (each | {"oldest": _time(each["oldest_ms"])} for each in rows), (*options.by, "count", "oldest")
        )
    columns = (*_COLUMNS, "headers") if options.headers else _COLUMNS
    return tables.table((each | {"age": _time(each["duration_ms"]), "path": _target(each)} for each in rows), columns)


def _trace(client: AdminClient, options: Options) -> None:
    follower, left = Follower(), options.count
    for poll in count():
        more = {"watcher": follower.watcher, "errors": "true" if options.errors else None}
        answer = _poll(client, "finished", options, is_first=not poll, **more)
        batch = follower.take(answer)
        if not poll:
            notify(f"tracing has begun. Workers: {len(answer['workers'])}.")
        for each in batch.notices:
            notify(printable(each))
        if options.as_json and batch.notices:
            print(printable_json({"notices": batch.notices, "dropped": batch.dropped}))
        for request in batch.requests[:left]:
            print(printable_json(request) if options.as_json else _line(request))
        sys.stdout.flush()
        if left is not None and (left := left - len(batch.requests)) <= 0:
            return
        time.sleep(0 if batch.has_more else POLL_EVERY_S)


def _line(request: Record) -> str:
    broken = request["broken_by"] and f"(broken by the {request['broken_by']})"
    words = (
        f"{ended(request):%H:%M:%S.%f}"[:-3] + "Z", request["status"], request["code"], broken, request["operation"],
        _target(request), _time(request["duration_ms"]), f"user={request['user'] or '-'}",
        f"client={request['client'] or '-'}", f"node={request['node']}", f"in={request['received_bytes']}",
        f"out={request['sent_bytes']}", f"id={request['request_id']}",
    )  # fmt: skip
    headers = (f"    {name}: {value}" for name, value in request.get("headers", {}).items())
    return "\n".join(map(printable, (" ".join(str(each) for each in words if each), *headers)))


def _poll(client: AdminClient, path: str, options: Options, *, is_first: bool, **more: str | None) -> Any:
    """Ask the server. A later poll is repeated if there is no response, because a reload closes the connection."""
    query = {name: getattr(options, name) for name in ("user", "bucket", "operation")} | more
    query |= {"min_ms": f"{options.slower_than * 1000:.3f}", "headers": "true" if options.headers else None}
    return retry(
        lambda: client.request("GET", "requests", path, query=query),
        AdminError,
        [POLL_EVERY_S] * (0 if is_first else RETRIES_MAX),
        only_if=lambda error: not error.status or error.status == 503,
    )


def _target(request: Record) -> str:
    query = "&".join(f"{name}={value}" if value else name for name, value in request["query"].items())
    return f"{request['path']}{'?' if query else ''}{query}"


def _time(duration_ms: float) -> str:
    return f"{duration_ms:.1f}ms" if duration_ms < 1_000 else f"{duration_ms / 1_000:.1f}s"


def _seconds(text: str) -> float:
    """Also accept milliseconds, as in 500ms."""
    found = int(text[:-2]) / 1000 if re.fullmatch("[0-9]{1,9}ms", text) else spellings.seconds(text)
    if not 0 <= found <= _DURATION_MAX_S:
        raise argparse.ArgumentTypeError(f"expected a duration between 0 and 30 days, not {text}")
    return found


def _positive(text: str) -> int:
    with suppress(ValueError):
        if int(text) > 0:
            return int(text)
    raise argparse.ArgumentTypeError(f"expected a whole number above 0, not {text}")


def _groups(text: str) -> list[str]:
    if unknown := [each for each in text.split(",") if each not in _GROUPS]:
        raise argparse.ArgumentTypeError(f"expected some of {', '.join(_GROUPS)}, not {unknown[0]}")
    return list(dict.fromkeys(text.split(",")))
