"""Defines `Invocation`, which is passed to every command, and the commands' exit codes."""

from __future__ import annotations

import argparse
from collections.abc import Callable
from dataclasses import dataclass

from bleepstore.config import Config

OK, PROBLEMS, USAGE = 0, 1, 2
INTERRUPTED = 130


@dataclass(frozen=True, slots=True)
class Invocation:
    """A parsed command line, with its options and the configuration that was loaded for it.

    The field `sources` records where the value of each setting came from.
    """

    options: argparse.Namespace
    config: Config
    sources: dict[str, str]
    reread: Callable[[], Config]  # reads the configuration again, with the same command line


Command = Callable[[Invocation], int]


def with_command(arguments: list[str]) -> list[str]:
    """Return the arguments with their command first. Options alone mean `serve`.

    In `--config F fsck`, `serve` rejects the extra word `fsck`, so a misplaced command never starts a server.
    """
    if arguments[:1] == ["minio"]:
        return arguments[1:]  # a container may be given `minio server /data`, whatever its entrypoint is
    if arguments and arguments[0].startswith("--") and arguments[0] not in ("--", "--help", "--version"):
        return ["serve", *arguments]
    return arguments
