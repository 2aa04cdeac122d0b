"""Helpers shared by the `bleepstore admin` commands, for defining subcommands and printing responses."""

from __future__ import annotations

import argparse
import os
import sys
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Final, Protocol

from bleepstore.cli import tables
from bleepstore.cli.admin.client import ENDPOINT_VARIABLE, AdminClient
from bleepstore.config import all_settings
from bleepstore.config.kinds import Size
from bleepstore.config.model import SIZE_MAX_BYTES
from bleepstore.observe.terminal import print_json, shell_word
from bleepstore.util import logins

Options = argparse.Namespace
Action = Callable[[AdminClient, Options], None]  # raises AdminError


_NO_LIMIT: Final = -1  # the parsed value of "none"
# The beginnings of the settings that say where the server is, and how to connect and sign in.
_CONNECTING: Final = ("server.", "client.", "auth.access_key", "auth.secret_key", "auth.admin_token")
# The placeholder and the help text of the argument that selects an item, by the item's kind.
_NAMES: Final = {
    "users": ("NAME", "the user's name"),
    "groups": ("NAME", "the group's name"),
    "policies": ("NAME", "the policy's name"),
    "credentials": ("KEY", "the access key ID"),
    "buckets": ("BUCKET", "the bucket's name"),
    "jobs": ("ID", "the job's ID, as `admin buckets jobs` shows it"),
    "consumers": ("CONSUMER", "the consumer's name, as `admin feed status` shows it"),
}


class Add(Protocol):
    """The type of a function that adds a subcommand to a group of commands.

    The parameter `arguments` lists the subcommand's positional arguments, as they appear in its usage line.
    """

    def __call__(self, name: str, action: Action, text: str, arguments: str = "") -> argparse.ArgumentParser: ...


def named(parser: argparse.ArgumentParser, kind: str, **details: Any) -> argparse.ArgumentParser:
    """Add the argument `name`, which selects one item of a `kind`. `details` are arguments of `add_argument`."""
    placeholder, text = _NAMES[kind]
    parser.add_argument("name", metavar=placeholder, help=text, **details)
    return parser


def add_no_wait(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--no-wait", action="store_false", dest="waits", help="return without waiting for the result")


def add_enable_disable(add: Add, kind: str, what: str) -> None:
    for name, is_enabled in (("enable", True), ("disable", False)):
        named(add(name, partial(_switch, kind, is_enabled), f"{name.title()} {what}.", _NAMES[kind][0]), kind)


def _switch(kind: str, is_enabled: bool, client: AdminClient, options: Options) -> None:
    print_one(client.request("PATCH", kind, options.name, body={"enabled": is_enabled}), options)


def add_quota(add: Add, kind: str, what: str) -> None:
    parser = named(add("quota", partial(_quota, kind), f"Show or set the quota of {what}.", _NAMES[kind][0]), kind)
    parser.add_argument(
        "--max-size", type=_size, dest="max_bytes", metavar="SIZE", help="maximum size, such as 10GiB, or none"
    )
    parser.add_argument("--max-objects", type=_count, metavar="N", help="maximum number of objects, or none")


def _quota(kind: str, client: AdminClient, options: Options) -> None:
    """Print the quota. If the options give new limits, set them first. Limits that are not given stay unchanged."""
    found = client.request("GET", kind, options.name, "quota")
    given = {name: value for name in ("max_bytes", "max_objects") if (value := getattr(options, name)) is not None}
    if given:
        limits = {name: found[name] for name in ("max_bytes", "max_objects")} | given
        body = {name: None if value == _NO_LIMIT else value for name, value in limits.items()}
        found = client.request("PUT", kind, options.name, "quota", body=body)
    print_one(found, options)


def _size(text: str) -> int:
    """Parse a size limit such as "10GiB", or the word "none" for no limit. Raises: ArgumentTypeError."""
    try:
        return _NO_LIMIT if text == "none" else Size(0, SIZE_MAX_BYTES).parse(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"{error} (use none for no limit)") from None


def _count(text: str) -> int:
    """Parse a limit given as a whole number, or the word "none" for no limit. Raises: ArgumentTypeError."""
    if text != "none" and not (text.isascii() and text.isdigit()):
        raise argparse.ArgumentTypeError(f"expected a whole number or none, not {text}")
    return _NO_LIMIT if text == "none" else int(text)


def list_all(kind: str, columns: Sequence[str], client: AdminClient, options: Options) -> None:
    print_rows(list(client.all(kind)), columns, options)


def show(kind: str, client: AdminClient, options: Options) -> None:
    print_one(client.request("GET", kind, options.name), options)


def remove(kind: str, client: AdminClient, options: Options) -> None:
    client.request("DELETE", kind, options.name)


def print_rows(rows: list[dict[str, Any]], columns: Sequence[str], options: Options) -> None:
    if not prints_json(rows, options):
        sys.stdout.write(tables.table(rows, columns))


def print_one(found: dict[str, Any], options: Options) -> None:
    if not prints_json(found, options):
        sys.stdout.write(tables.record(found))


def prints_json(found: object, options: Options) -> bool:
    if options.as_json:
        print_json(found)
    return bool(options.as_json)


def command_line(options: Options, *words: str) -> str:
    """Return an admin command to paste. It names the same server, because another may have a bucket of the same name.

    Secrets are left out, but not the files that hold them.
    """
    endpoint = options.endpoint_url or os.environ.get(ENDPOINT_VARIABLE)
    given = {
        "config": options.config,
        "data-dir": options.data_dir,
        "endpoint-url": endpoint,
        "cert-file": options.cert_file,
    }
    given = {name: value for name, value in given.items() if value}
    for name, setting in all_settings().items():
        if name.startswith(_CONNECTING) and not setting.is_secret and (value := getattr(options, name)) is not None:
            given[name] = value
    flags = (f"--{name}={logins.removed(value)}" for name, value in given.items())
    return " ".join(map(shell_word, ("bleepstore", "admin", *words, *flags)))
