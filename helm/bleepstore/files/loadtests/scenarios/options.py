"""The options that the scenarios add to Locust. They can be set by flags, by LOCUST_… variables, or in the web UI."""

from __future__ import annotations

import argparse
import os
import re
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any

_UNITS = {"B": 0, "KiB": 10, "MiB": 20, "GiB": 30}


@dataclass(frozen=True)
class Settings:
    """The settings of a run. `endpoint` is scheme://host[:port].

    If `prepares` is true, the run creates the bucket and its initial objects. If `keeps` is true, it leaves all objects
    in place at the end.
    """

    endpoint: str
    bucket: str
    access_key: str
    secret_key: str = field(repr=False)
    region: str
    keys: int
    object_bytes: int
    medium_bytes: int
    large_bytes: int
    part_bytes: int
    seed: int
    keeps: bool
    prepares: bool


def add_options(parser: Any) -> None:
    """Add the options to Locust's parser, which also reads environment variables and shows options in the web UI."""
    environ = os.environ

    def add(flag: str, default: Any, help: str, **more: Any) -> None:
        name = "LOCUST_" + flag.removeprefix("--").replace("-", "_").upper()
        parser.add_argument(flag, env_var=name, default=default, help=f"{help} ({name})", **more)

    add("--bucket", "locust", "bucket to use; created if it does not exist")
    add("--access-key", environ.get("BLEEPSTORE_AUTH_ACCESS_KEY", "bleepstore"), "or BLEEPSTORE_AUTH_ACCESS_KEY")
    secret_key = environ.get("BLEEPSTORE_AUTH_SECRET_KEY", "bleepstore-secret")
    add("--secret-key", secret_key, "or BLEEPSTORE_AUTH_SECRET_KEY", include_in_web_ui=False)
    add("--region", environ.get("BLEEPSTORE_SERVER_REGION") or "us-east-1", "region for the signatures")
    add("--keys", 1_000, "number of objects that exist before users start", type=int)
    add("--object-size", "1KiB", "size of small objects")
    add("--medium-size", "1MiB", "size of a backup's packs")
    add("--large-size", "16MiB", "size of objects that are uploaded in parts")
    add("--part-size", "5MiB", "size of these parts")
    add("--seed", 1, "seed for the order of keys and the content of objects", type=int)
    add("--keep", False, "leave bucket and objects for the next run", action="store_true")
    add("--no-setup", False, "use bucket and objects as they are", action="store_true")


def settings_of(host: str | None, options: argparse.Namespace) -> Settings:
    """Return the settings from Locust's options. Raises: ValueError with the reason if one is invalid."""
    if not host or not host.startswith(("http://", "https://")):
        raise ValueError("--host must be http://host:port or https://host:port")
    settings = Settings(
        endpoint=host.rstrip("/"),
        bucket=options.bucket,
        access_key=options.access_key,
        secret_key=options.secret_key,
        region=options.region,
        keys=options.keys,
        object_bytes=size_bytes(options.object_size),
        medium_bytes=size_bytes(options.medium_size),
        large_bytes=size_bytes(options.large_size),
        part_bytes=size_bytes(options.part_size),
        seed=options.seed,
        keeps=options.keep or options.no_setup,
        prepares=not options.no_setup,
    )
    if settings.keys < 1 or settings.part_bytes < 1:
        raise ValueError("--keys and --part-size are at least 1")
    return settings


def size_bytes(text: str) -> int:
    """Return the bytes of a size such as "1KiB", "16 MiB" or a plain number. Raises: ValueError."""
    match = re.fullmatch(r"(\d+)\s*(B|KiB|MiB|GiB)?", text.strip())
    if not match:
        raise ValueError(f"a size is a number and KiB, MiB or GiB, not {text!r}")
    return int(match[1]) << _UNITS[match[2] or "B"]


@lru_cache
def size_text(size: int) -> str:
    """Return a size as it appears in the names of requests, such as "1 KiB"."""
    unit = next((unit for unit, bits in reversed(_UNITS.items()) if size >> bits and size % (1 << bits) == 0), "B")
    return f"{size >> _UNITS[unit]} {unit}"
