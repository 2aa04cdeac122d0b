"""`bleepstore admin events`, `feed` and `dead-letters`."""

from __future__ import annotations

import json
import re
import sys
import time
from argparse import ArgumentTypeError
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from bleepstore.cli import tables
from bleepstore.cli.admin.client import AdminClient, AdminError
from bleepstore.cli.admin.common import Add, Options, named, print_one, prints_json

FOLLOW_PAUSE_S: Final = 0.5


def add_events(group: Callable[..., Add]) -> None:
    """Add the commands. `group(name, text)` adds a group of commands, and `group()` stands for the top level."""
    parser = group()("events", _events, "Print the events in the change feed, one JSON object per line.")
    parser.add_argument("--after", metavar="POSITION", help="start after this position; default: the oldest event")
    parser.add_argument("--follow", action="store_true", help="keep printing new events")

    add = group("feed", "Inspect the consumers of the change feed: the queue, notification targets and replication.")
    add("status", _status, "Show each consumer's backlog, the age of its oldest change, and its last error.")
    named(add("drop", _drop, "Drop a consumer's backlog. Its events are never delivered.", "CONSUMER"), "consumers")

    add = group("dead-letters", "Manage the events that the queue's broker or a notification target has refused.")
    parsers = [add("list", _list_letters, "List each consumer's dead letters, oldest first.")]
    for name, text in (
        ("resend", "Send dead letters again."),
        ("discard", "Delete dead letters without sending them."),
    ):
        parser = add(name, partial(_on_letters, name), text, "(POSITION … | --all)")
        parser.add_argument(
            "positions", nargs="*", metavar="POSITION", help="positions that `admin dead-letters list` shows"
        )
        parser.add_argument("--all", action="store_true", dest="takes_all", help="select all dead letters")
        parsers.append(parser)
    for parser in parsers:
        parser.add_argument(
            "--consumer", type=_consumer, help="select only this consumer's dead letters, such as queue"
        )


def _consumer(text: str) -> str:
    if not re.fullmatch("queue|notify:[^:]+:[^:]+", text.lower()):
        raise ArgumentTypeError("give queue or notify:NAME:TYPE, as `dead-letters list` shows it")
    return text.lower()


def _events(client: AdminClient, options: Options) -> None:
    after, has_more = options.after, True
    while has_more or options.follow:
        if not has_more:
            time.sleep(FOLLOW_PAUSE_S)
        page = client.request("GET", "events", query={"after": after})
        sys.stdout.writelines(json.dumps(event) + "\n" for event in page["events"])
        sys.stdout.flush()
        after, has_more = str(page["position"]), page["more"]


def _status(client: AdminClient, options: Options) -> None:
    found = client.request("GET", "feed")
    if prints_json(found, options):
        return
    if found["head"] is None:
        print("The change feed is off.")
        if found["dead_letters"]:
            print(f"dead letters  {found['dead_letters']}")
        return
    rows = [
        each | {"consumer": each["name"], "oldest": f"{each['oldest_age_s']:.0f} s"} for each in found.pop("consumers")
    ]
    print(tables.record(found))
    sys.stdout.write(tables.table(rows, ("consumer", "position", "backlog", "oldest", "error")))


def _drop(client: AdminClient, options: Options) -> None:
    print_one(client.request("DELETE", "feed", "consumers", options.name, "backlog"), options)


def _letters(client: AdminClient, options: Options) -> list[dict[str, Any]]:
    names = client.request("GET", "dead-letters", query={"limit": "1"})["consumers"]
    if names and options.consumer not in (None, *names):
        print(f"{options.consumer} has no dead letters, unlike {', '.join(names)}.", file=sys.stderr)
    return [
        each | {"consumer": name}
        for name in names
        if options.consumer in (None, name)
        for each in client.all("dead-letters", consumer=name)
    ]


def _list_letters(client: AdminClient, options: Options) -> None:
    letters = _letters(client, options)
    if not prints_json(letters, options):
        rows = [{"key": None, **each["event"]["data"], "type": each["event"]["type"], **each} for each in letters]
        sys.stdout.write(tables.table(rows, ("position", "failed", "type", "bucket", "key", "consumer", "reason")))


def _on_letters(verb: str, client: AdminClient, options: Options) -> None:
    """Resend or discard dead letters in order. After a failure, skip that consumer's others to keep their order."""
    if bool(options.positions) == options.takes_all:
        raise AdminError("give either positions or --all")
    given = [{"position": each, "consumer": options.consumer} for each in options.positions]
    letters = given or _letters(client, options)
    failures: dict[str | None, str] = {}
    for letter in letters:
        position, consumer = str(letter["position"]), letter["consumer"]
        if consumer in failures:
            continue
        try:
            if verb == "resend":
                client.request("POST", "dead-letters", position, "resend", query={"consumer": consumer})
            else:
                client.request("DELETE", "dead-letters", position, query={"consumer": consumer})
        except AdminError as error:
            if given or error.status not in (404, 502):  # these mean that one target is gone, or refuses
                raise
            failures[consumer] = f"{consumer}: {error}"
    if failures:
        raise AdminError("; ".join(failures.values()))
    print_one({"resent" if verb == "resend" else "discarded": len(letters)}, options)
