"""What all commands share: how they are added to the parser, the `Invocation` that they get, and their exit codes."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Callable, Collection
from typing import Any

from bleepstore.cli.settings import settings_parser
from bleepstore.config import Config
from bleepstore.util.frozen import frozen_dataclass

OK, PROBLEMS, USAGE = 0, 1, 2
INTERRUPTED = 130
# MinIO's global flags, which may come before `server`.
MINIO_SWITCHES = ("--quiet", "--anonymous", "--json", "--compat", "--no-compat")
MINIO_OPTIONS = ("--certs-dir", "-S", "--config-dir", "-C")


@frozen_dataclass
class Invocation:
    """A parsed command line, with its options and the configuration that was loaded for it.

    The field `sources` records where the value of each setting came from.
    """

    options: Namespace
    config: Config
    sources: dict[str, str]
    reread: Callable[[], Config]  # reads the configuration again, with the same command line


Command = Callable[[Invocation], int]


class Commands:
    """The subcommands of `parser`, which is called as `path`. Each gets the flags of the settings.

    Adding these flags is slow. So if the command line's `words` are given, only the commands among them get the flags.
    """

    def __init__(self, parser: ArgumentParser, path: str = "bleepstore", words: Collection[str] | None = None) -> None:
        self.parser, self._path, self._words = parser, path, words
        self._subparsers = parser.add_subparsers(metavar="COMMAND", required=True)
        self._settings: ArgumentParser | None = None

    def add_parser(self, name: str, text: str, **details: Any) -> ArgumentParser:
        """Add a bare parser, without the flags of the settings. `details` are arguments of ArgumentParser."""
        # A new setting could change the meaning of an abbreviated flag.
        parser = self._subparsers.add_parser(name, help=text, allow_abbrev=False, **details)
        parser.set_defaults(parser=parser)  # the innermost one wins, and is used to advise on a mistyped flag
        return parser

    def add(
        self, name: str, command: Command, text: str, arguments: str = "", explained: Collection[str] = ()
    ) -> ArgumentParser:
        """Add a command, which finds its name in `options.action`. `arguments` ends its usage line.

        Its help shows the flags of the settings in `explained`.
        """
        # Write the usage line by hand. A generated one would list the flag of every setting and bury error messages.
        usage = f"{self._path} {name} [OPTION …] {arguments}".rstrip()
        parents = [self._settings_parser(explained)] if self.may_run(name) else []
        parser = self.add_parser(name, text, description=text, parents=parents, usage=usage)
        parser.set_defaults(command=command, action=name)
        return parser

    def may_run(self, name: str) -> bool:
        return self._words is None or name in self._words

    def group(self, name: str, text: str, description: str | None = None) -> Commands:
        parser = self.add_parser(name, text, description=description or text)
        return Commands(parser, f"{self._path} {name}", self._words)

    def _settings_parser(self, explained: Collection[str]) -> ArgumentParser:
        if explained:
            return settings_parser(explained)
        self._settings = self._settings or settings_parser()
        return self._settings


def run_server(invocation: Invocation) -> int:
    """Run `serve` or `server`, which differ only in how they load the configuration."""
    from bleepstore.server.run import serve

    return serve(invocation.config, invocation.reread)


def with_command(arguments: list[str]) -> list[str]:
    """Return the arguments with their command first. Options alone mean `serve`.

    In `--config F fsck`, `serve` rejects the extra word `fsck`, so a misplaced command never starts a server.
    """
    is_minio = arguments[:1] == ["minio"]  # a container may be given `minio server /data`, whatever its entrypoint is
    arguments, at = arguments[is_minio:], 0
    while at < len(arguments) and arguments[at].partition("=")[0] in (*MINIO_SWITCHES, *MINIO_OPTIONS):
        at += 2 if arguments[at] in MINIO_OPTIONS else 1
    if arguments[at : at + 1] in (["server"], ["gateway"]):
        return [arguments[at], *arguments[:at], *arguments[at + 1 :]]
    if (
        not is_minio
        and arguments
        and arguments[0].startswith("--")
        and arguments[0] not in ("--", "--help", "--version")
    ):
        return ["serve", *arguments]
    return arguments
