"""`bleepstore admin apply` and `bleepstore admin dump`, which send and fetch a state file (docs/tasks/state.md)."""

from __future__ import annotations

import difflib
import os
import sys
from collections.abc import Iterator
from functools import partial
from typing import Any, Final

from bleepstore.cli.admin.client import AdminClient, AdminError
from bleepstore.cli.admin.common import Add, Options, print_rows, prints_json
from bleepstore.cli.admin.user_input import warn_of_misspellings
from bleepstore.cli.spellings import add_dry_run, whole_seconds
from bleepstore.config import ConfigError
from bleepstore.config.state_file.file import StateFile
from bleepstore.config.state_file.schema import root, with_escapes
from bleepstore.observe.terminal import printable_lines
from bleepstore.runtime.back_off import every, retry

PAUSE_S: Final = 1.0  # between attempts to reach a server that is not responding yet
WAIT_MAX_S: Final = 3_600
PROBLEMS_MAX: Final = 10  # that are printed

_COLUMNS: Final = ("kind", "name", "change")

Row = dict[str, Any]


def add_apply(add: Add) -> None:
    parser = add("apply", _apply, "Create or update the buckets, identities and targets that a file declares.", "FILE")
    parser.add_argument("file", metavar="FILE", help="a state file in YAML, TOML or JSON")
    add_dry_run(parser, "show what would change, and change nothing")
    parser.add_argument(
        "--prune", action="store_true", help="also remove what the file's lists omit, except buckets with objects"
    )
    parser.add_argument(
        "--wait",
        type=whole_seconds,
        default=0,
        metavar="DURATION",
        help="how long to wait for the server to become available, in seconds or as in 5m",
    )
    parser = add("dump", _dump, "Print the server's buckets, identities and targets as a file for `apply`.")
    parser.add_argument("--with-secrets", action="store_true", help="include secret keys and the targets' secrets")


def _dump(client: AdminClient, options: Options) -> None:
    client.wait_up_to(WAIT_MAX_S)
    found = client.request("GET", "state", query={"secrets": "true" if options.with_secrets else None})
    state = with_escapes(found["state"], root())
    if not prints_json(state, options):
        sys.stdout.write(_as_yaml(state))


def _apply(client: AdminClient, options: Options) -> None:
    file = StateFile(options.file)
    _wait(client, min(options.wait, WAIT_MAX_S))
    if options.wait and os.path.isfile(options.file):  # it may have changed meanwhile
        file = StateFile(options.file)
    client.wait_up_to(WAIT_MAX_S)
    state = {**file.state, "manager": file.manager} if file.manager else file.state
    result = client.request("POST", "state", body={"state": state, "prune": options.prune, "dry_run": options.dry_run})
    rows, problems = result["changes"], result["problems"][:PROBLEMS_MAX]
    reasons = "\n".join(file.explain(each["at"], each["message"]) for each in problems)
    if problems and not rows and problems[0]["code"] == "InvalidState":
        raise ConfigError(reasons)
    try:
        if problems:
            raise AdminError(reasons)
        warn_of_misspellings(file.state)
        rows.extend(_seed(client, file, is_dry=options.dry_run))
    finally:  # if a request fails, still print the changes that were already applied
        if options.dry_run and not options.as_json:
            sys.stdout.writelines(printable_lines(line) for row in rows for line in _diff(row))
        elif rows or options.as_json or not problems:
            print_rows(
                rows if options.dry_run else [{key: row[key] for key in _COLUMNS} for row in rows], _COLUMNS, options
            )


def _wait(client: AdminClient, seconds: int) -> None:
    ask = partial(client.request, "GET", "status")
    retry(ask, AdminError, every(PAUSE_S, for_s=seconds), only_if=lambda error: not error.status or error.status >= 500)


def _seed(client: AdminClient, file: StateFile, *, is_dry: bool) -> Iterator[Row]:
    for bucket, paths in file.seeds.items():
        route = "state", "seeds", bucket
        for key in client.request("POST", *route, body={"keys": list(paths)})["keys"]:
            try:
                if is_dry or client.request("PUT", *route, body=paths[key].read_bytes(), query={"key": key})["created"]:
                    yield {"kind": "object", "name": f"{bucket}/{key}", "change": "created"}
            except (OSError, AdminError) as error:
                raise AdminError(f"cannot store {paths[key]} in the bucket {bucket}: {error}") from None


def _diff(row: Row) -> Iterator[str]:
    yield f"{row['kind']} {row['name']}: {row['change']}\n"
    old, new = (_as_yaml(row[side]).splitlines(keepends=True) if row.get(side) else [] for side in ("before", "after"))
    if old and old == new and "replication" not in row["after"]:
        is_policy = row["kind"] == "role" or (row["kind"] == "bucket" and "policy" in row["change"])
        yield "    (a name in the policy has changed hands)\n" if is_policy else "    (a secret differs)\n"
    for line in list(difflib.unified_diff(old, new))[3:]:
        yield "    …\n" if line.startswith("@@") else f"  {line[0]} {line[1:]}"


def _as_yaml(value: object) -> str:
    import yaml  # imported lazily: every admin command loads this module

    class Dumper(yaml.SafeDumper):
        def represent_scalar(self, tag: str, value: str, style: str | None = None) -> yaml.ScalarNode:
            """Only double quotes preserve every character. In single quotes, U+0085 would be read as a space."""
            return super().represent_scalar(tag, value, style if value.isprintable() else '"')

    return yaml.dump(value, Dumper=Dumper, sort_keys=False, allow_unicode=True, width=120)
