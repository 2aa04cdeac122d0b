"""The commands of `bleepstore admin trash` (docs/tasks/trash.md)."""

from __future__ import annotations

import argparse
import sys
from collections import Counter
from itertools import batched
from typing import Final

from bleepstore.cli import tables
from bleepstore.cli.admin import history
from bleepstore.cli.admin.client import AdminClient, AdminError
from bleepstore.cli.admin.common import Action, Add, Options, add_no_wait, command_line, named, prints_json
from bleepstore.cli.admin.waiting import Report
from bleepstore.cli.progress import Display
from bleepstore.cli.spellings import add_dry_run
from bleepstore.config.kinds import Size
from bleepstore.config.model import SIZE_MAX_BYTES
from bleepstore.domain import past_times
from bleepstore.observe.terminal import printable, printable_json
from bleepstore.util.sizes import binary_size

ALIGNED_ROWS_MAX: Final = 1_000  # a listing prints this many entries at a time

_DEFAULT_SIZE: Final = -1  # the parsed value of "default"
_COLUMNS: Final = ("bucket", "state", "keep", "keys", "size_bytes", "max_bytes", "stored_in")
_ENTRY_COLUMNS: Final = ("removed", "size_bytes", "cause", "user", "access_key", "address", "note", "key")
_RESTORE_FLAGS: Final = {
    "overwrite": "also replace the keys that have another object by now",
    "earlier": "also take the entries of deleted buckets that had the same name; only root may do this",
    **history.PUBLISH,
    "dry_run": history.FLAGS["dry_run"],
    "skip_denied": history.FLAGS["skip_denied"],
}


def add_trash(add: Add) -> None:
    def of_bucket(name: str, action: Action, text: str, arguments: str = "BUCKET") -> argparse.ArgumentParser:
        return named(add(name, action, text, arguments), "buckets", type=history.bucket_name)

    def add_time(parser: argparse.ArgumentParser, flag: str, text: str) -> None:
        parser.add_argument(flag, type=history.past_time, metavar="TIME", help=f"{text}: {past_times.EXPECTED}")

    setting = of_bucket("set", _set, "Turn a bucket's trash on or off, or change its limits.")
    setting.add_argument("--keep", metavar="DURATION", help="how long entries are kept: 1h to 90d, or off")
    setting.add_argument(
        "--max-size",
        type=_size,
        metavar="SIZE",
        help="refuse uploads while the trash exceeds this size, such as 10GiB; write default for the bucket's quota",
    )
    status = add("status", _status, "Show every trash, or that of one bucket, with its size.", "[BUCKET]")
    named(status, "buckets", type=history.bucket_name, nargs="?")
    listing = of_bucket("list", _list, "List what a bucket has lost, and who removed it.")
    restore = of_bucket("restore", _restore, "Bring deleted and overwritten objects back from the trash.")
    empty = of_bucket("empty", _empty, "Remove entries from the trash for good.")
    for parser in (listing, restore, empty):
        history.add_keys(parser, _erased_prefix if parser is empty else str)
    add_time(listing, "--since", "list only what was removed from then on")
    add_time(restore, "--since", "undo only the removals from then on")
    add_time(empty, "--before", "include only the entries from before then")
    add_dry_run(empty, "count the entries, and remove nothing")
    restore.add_argument(
        "--into", type=history.bucket_name, metavar="BUCKET", help="restore into this bucket, and create it if needed"
    )
    history.add_flags(restore, _RESTORE_FLAGS)
    add_no_wait(restore)


def _size(text: str) -> int:
    try:
        return _DEFAULT_SIZE if text == "default" else Size(0, SIZE_MAX_BYTES).parse(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"{error} (use default for the bucket's quota)") from None


def _erased_prefix(text: str) -> str:
    if not text:  # an unset shell variable gives this
        raise argparse.ArgumentTypeError("the prefix is empty; to empty the whole trash, leave out --prefix")
    return text


def _set(client: AdminClient, options: Options) -> None:
    body = {} if options.keep is None else {"keep": options.keep}
    if options.max_size is not None:
        body["max_bytes"] = None if options.max_size == _DEFAULT_SIZE else options.max_size
    if not body:
        raise AdminError("there is nothing to set: give --keep or --max-size")
    found = client.request("PUT", "buckets", options.name, "trash", body=body)
    _print_trash(found, options)
    if found["enabled"]:
        limit = " The trash has no size limit, which --max-size would set." if found["max_bytes"] is None else ""
        print(f"warning: Deletes and overwrites now free no space for {found['keep']}.{limit}", file=sys.stderr)
    elif found["keys"]:
        how = command_line(options, "trash", "empty", options.name)
        print(f"The entries stay until they expire. To remove them now, run: {how}", file=sys.stderr)


def _status(client: AdminClient, options: Options) -> None:
    if options.name:
        _print_trash(client.request("GET", "buckets", options.name, "trash"), options)
    elif not prints_json(found := list(client.all("trash", "trashes")), options):
        sys.stdout.write(tables.table(map(_with_state, found), _COLUMNS))


def _print_trash(found: Report, options: Options) -> None:
    if not prints_json(found, options):
        shown = _with_state(found)
        sys.stdout.write(tables.record({name: shown[name] for name in _COLUMNS}))


def _with_state(found: Report) -> Report:
    if not found["enabled"]:
        return found | {"state": "off" if found["bucket_exists"] else "bucket deleted"}
    is_full = found["max_bytes"] is not None and found["size_bytes"] > found["max_bytes"]
    return found | {"state": "full, refusing uploads" if is_full else "on"}


def _list(client: AdminClient, options: Options) -> None:
    entries = client.all(
        f"buckets/{options.name}/trash/entries", key=options.key, prefix=options.prefix, since=options.since
    )
    if options.as_json:
        sys.stdout.writelines(f"{printable_json(each)}\n" for each in entries)
        return
    count = 0
    for rows in batched(entries, ALIGNED_ROWS_MAX, strict=False):
        text = tables.table((each | {"note": _notes(each)} for each in rows), _ENTRY_COLUMNS)
        print(text.partition("\n")[2] if count else text, end="", flush=True)
        count += len(rows)
    if not count:
        print("No entries.", file=sys.stderr)


def _notes(entry: Report) -> list[str]:
    notes = {
        "delete marker": entry["delete_marker"],
        "old version": not entry["was_current"],
        "earlier bucket": entry["earlier_bucket"],
    }
    return [text for text, applies in notes.items() if applies]


def _restore(client: AdminClient, options: Options) -> None:
    history.run_job(client, options, ("trash", "restore"), ("since", "key", "prefix", "into", *_RESTORE_FLAGS))


def _empty(client: AdminClient, options: Options) -> None:
    body = {"prefix": options.prefix, "before": options.before, "dry_run": options.dry_run}
    if options.key:
        body["key"] = options.key
    total = Counter(entries=0, size_bytes=0)
    try:
        with Display() as display:
            while True:
                page = client.request("POST", "buckets", options.name, "trash", "empty", body=body)
                total.update(entries=page["entries"], size_bytes=page["size_bytes"])
                # An age would mean a later time in each request, and so include entries that the user has not chosen.
                body |= {"before": page["before"], "after": page["next"]}
                if page["next"] is None:
                    break
                display.show("emptying", 0.0, lambda _: _removed(total, options))
    except AdminError, KeyboardInterrupt:
        if total["entries"] and not options.dry_run:
            print(f"Stopped early. At least {_removed(total, options)}.", file=sys.stderr)
        raise
    if not prints_json(dict(total) | {"before": body["before"], "dry_run": options.dry_run}, options):
        sweep = " The space returns with the next sweep." if total["entries"] and not options.dry_run else ""
        print(printable(f"{_removed(total, options)} from the trash of {options.name}.{sweep}"))
    for warning in page["warnings"]:
        print(f"warning: {printable(warning)}", file=sys.stderr)


def _removed(total: Report, options: Options) -> str:
    count, verb = total["entries"], "would be removed" if options.dry_run else "removed"
    return f"{count:,} {'entry' if count == 1 else 'entries'} with {binary_size(total['size_bytes'])} {verb}"
