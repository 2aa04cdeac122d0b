"""Generates docs/reference/commands/ from the argument parsers of `bleepstore`.

argparse has no public way to inspect a parser, so this module reads its attributes. It does not use argparse's own
formatter, whose output depends on the terminal and on the version of Python.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from bleepstore.cli.commands import build_parser
from bleepstore.cli.help import SUBJECTS
from bleepstore.config import all_settings
from docs.site.markup import anchor, document, sentence, table, wrapped

SETTINGS_PAGE = "../settings.md"
# The file for each subject of `bleepstore --help`. `admin` has more commands than all the others, and its own file.
FILES = {
    "Run a server": "server.md",
    "Manage users and data": "data.md",
    "Back up and migrate": "backup.md",
    "Check and repair": "repair.md",
    "Manage disks, tiers and nodes": "cluster.md",
    "Other commands": "other.md",
}
ADMIN = "admin"
# The page of the manual that explains a command or a group.
GUIDES = {
    "serve": "operate/operation.md",
    "server": "start/minio.md",
    "config": "operate/configuration.md",
    "du": "tasks/find.md",
    "query": "tasks/find.md",
    "lifecycle": "tasks/lifecycle.md",
    "move-bucket": "operate/storage.md",
    "backup": "tasks/backups.md",
    "restore": "tasks/backups.md",
    "confirm-restore": "tasks/backups.md",
    "safety-copies": "tasks/backups.md",
    "export": "operate/export.md",
    "import": "operate/export.md",
    "migrate": "start/migration.md",
    "scrub": "operate/integrity.md",
    "salvage": "operate/integrity.md",
    "clock": "operate/clocks.md",
    "reset-identity-key": "tasks/users.md",
    "disk": "operate/erasure.md",
    "tier": "operate/tiered.md",
    "cluster": "operate/cluster.md",
    "admin": "tasks/administration.md",
    "admin apply": "tasks/state.md",
    "admin users": "tasks/users.md",
    "admin buckets rewind": "tasks/rewind.md",
    "admin buckets fork": "tasks/rewind.md",
    "admin trash": "tasks/trash.md",
    "admin origin": "tasks/origins.md",
    "admin feed": "tasks/queue.md",
    "admin dead-letters": "tasks/queue.md",
    "admin reports": "tasks/reports.md",
    "admin replication": "tasks/replication.md",
}


@dataclass(frozen=True)
class Command:
    """A command or a group of commands. `name` has all its words, as in "admin users add"."""

    name: str
    summary: str
    parser: argparse.ArgumentParser
    children: tuple[Command, ...]

    def walk(self) -> Iterator[Command]:
        yield self
        for child in self.children:
            yield from child.walk()

    def runnable(self) -> list[Command]:
        return [each for each in self.walk() if not each.children]


def pages() -> dict[str, str]:
    """Return the text of each page, by file name."""
    top = {each.name: each for each in _subcommands(build_parser(), "")}
    admin = top.pop(ADMIN)
    # `serve` has no flags but the shared ones, and is the command that shows all of them in its help.
    shared = _arguments(top["serve"].parser)
    admin_shared = _arguments(admin.children[0].parser, shared)
    subjects = {title: [top[name] for name in names if name != ADMIN] for title, names in SUBJECTS.items()}
    found, index = {}, []
    for title, commands in subjects.items():
        found[FILES[title]] = document(title, [f"See also {_SHARED_LINK}.", *_sections(commands, shared, level=2)])
        index += _index(title, FILES[title], commands)
    title = "Administer a running server"
    introduction = [
        wrapped(f"{_description(admin)} Every `admin` command takes {_SHARED_LINK}, and these:"),
        _table(admin_shared),
    ]
    found["admin.md"] = document(title, [*introduction, *_sections(admin.children, shared + admin_shared, level=2)])
    index += _index(title, "admin.md", [admin])
    return found | {"README.md": document("Commands", [_ABOUT, *index, _SHARED, _table(shared)])}


def _subcommands(parser: argparse.ArgumentParser, prefix: str) -> Iterator[Command]:
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for entry in action._get_subactions():
                child, name = action.choices[entry.dest], prefix + entry.dest
                yield Command(name, entry.help or "", child, tuple(_subcommands(child, f"{name} ")))


def _arguments(parser: argparse.ArgumentParser, without: Sequence[argparse.Action] = ()) -> list[argparse.Action]:
    """Return the arguments that the help shows, positional ones first. The flags of settings are left out."""
    omitted = {"--help", *(each.flag for each in all_settings().values())}
    omitted |= {flag for action in without for flag in action.option_strings}
    shown = [each for each in parser._actions if each.help != argparse.SUPPRESS]
    own = [each for each in shown if omitted.isdisjoint(each.option_strings)]
    return sorted(own, key=lambda each: bool(each.option_strings))


def _index(title: str, file: str, commands: Iterable[Command]) -> list[str]:
    rows = [
        (f"[`{each.name}`]({file}#{anchor(each.name)})", sentence(each.summary.split(". ")[0], SETTINGS_PAGE))
        for command in commands
        for each in command.runnable()
    ]
    return [f"## {title}", table(("Command", "What it does"), rows)]


def _sections(commands: Iterable[Command], shared: Sequence[argparse.Action], level: int) -> Iterator[str]:
    for command in commands:
        yield f"{'#' * level} {command.name}"
        yield wrapped(_description(command))
        if command.children:
            yield from _sections(command.children, shared, level + 1)
            continue
        arguments = _arguments(command.parser, shared)
        usage = command.parser.usage or " ".join(["bleepstore", command.name, *map(_value, arguments)])
        yield f"```text\n{usage}\n```"
        yield _table(arguments)


def _description(command: Command) -> str:
    parts = [sentence(command.parser.description or command.summary, SETTINGS_PAGE)]
    if guide := GUIDES.get(command.name):
        parts.append(f"See [the guide](../../{guide}).")
    return " ".join(parts)


def _table(arguments: Sequence[argparse.Action]) -> str:
    return (
        table(("Argument", "Meaning"), [(_spelling(each), _meaning(each)) for each in arguments]) if arguments else ""
    )


def _spelling(action: argparse.Action) -> str:
    return ", ".join(f"`{f'{flag} {_value(action)}'.strip()}`" for flag in action.option_strings or [""])


def _value(action: argparse.Action) -> str:
    if action.nargs == 0:
        return ""
    return str(action.metavar or action.dest.upper()) + (" …" if action.nargs in ("*", "+") else "")


def _meaning(action: argparse.Action) -> str:
    if not action.help:
        raise ValueError(f"the argument {action.dest} has no help text")
    parts = [sentence(action.help % {"default": action.default}, SETTINGS_PAGE)]
    if action.choices:
        parts.append(f"One of {', '.join(f'`{each}`' for each in action.choices)}.")
    has_default = action.nargs != 0 and action.default and action.default != argparse.SUPPRESS
    if has_default and "default" not in action.help:
        parts.append(f"Default: `{action.default}`.")
    if action.required and action.option_strings:
        parts.append("Required.")
    return " ".join(parts)


_SHARED_LINK = "the [shared flags](README.md#shared-flags)"
_ABOUT = """\
These are all commands of `bleepstore`. `bleepstore COMMAND --help` prints the same descriptions.
[The command line](../commands.md) explains durations, exit codes and JSON output, and
[the image's `mc`](../mc.md) has its own page."""
_SHARED = f"""\
## Shared flags

Every command except `completion` and `version` reads the server's configuration. It therefore takes the flag of any
[setting]({SETTINGS_PAGE}), such as `--server.port 9001`, and these:"""
