"""Helps a user find a command or a flag: the text of `bleepstore --help`, and the advice on a mistyped flag."""

from __future__ import annotations

import argparse
import shutil
import textwrap
from collections.abc import Mapping, Sequence
from typing import Final

from bleepstore.config.kinds import nearest
from bleepstore.util.logins import masked

SUBJECTS: Final = {
    "Run a server": ("serve", "server", "config", "healthcheck"),
    "Manage users and data": ("admin", "du", "query", "presign", "mv", "move-bucket", "lifecycle", "table"),
    "Back up and migrate": ("backup", "restore", "confirm-restore", "safety-copies", "export", "import", "migrate"),
    "Check and repair": ("fsck", "scrub", "sweep", "salvage", "clock", "reset-identity-key"),
    "Manage disks, tiers and nodes": ("disk", "tier", "cluster"),
    "Other commands": ("completion", "version"),
}
_OPTIONS: Final = {"-h, --help": "show this help message and exit", "--version": "print the version and exit"}
_NAME_COLUMNS: Final = 22
_WIDTH_MIN: Final = 50
# Every command accepts every setting. But for the others, a word without a dot can hardly mean any setting except
# those that say how to reach the server.
_USE_ALL_SETTINGS: Final = ("serve", "server", "config")
_CONNECTING: Final = ("--server.", "--client.", "--auth.")


def overview(parser: argparse.ArgumentParser, summaries: Mapping[str, str]) -> str:
    """Return the main help, with the commands' `summaries` by subject. argparse can only print them as one list."""
    sections = [_section(title, {name: summaries[name] for name in names}) for title, names in SUBJECTS.items()]
    ending = "To see a command's own options, put --help after its name."
    usage = parser.format_usage().strip()
    return "\n\n".join([usage, parser.description or "", *sections, _section("Options", _OPTIONS), ending])


def unrecognized(arguments: Sequence[str], command: argparse.ArgumentParser) -> str:
    """Return the error message for arguments that were not understood. `command` is the chosen command's parser."""
    word = masked(arguments[0]).partition("=")[0]  # the value of a mistyped flag may be a secret
    flags = [flag for action in command._actions for flag in action.option_strings]  # argparse has no public list
    if not word.startswith("-") or word in flags:
        return f"unrecognized arguments: {word}; a command must come before its options"
    if "." not in word and command.prog.split()[1] not in _USE_ALL_SETTINGS:
        flags = [flag for flag in flags if "." not in flag or flag.startswith(_CONNECTING)]
    meant = _meant(word, flags) if word.startswith("--") else None
    return f"unrecognized arguments: {word}" + (f"; did you mean {meant}?" if meant else "")


def _section(title: str, entries: Mapping[str, str]) -> str:
    width = max(shutil.get_terminal_size().columns - 2, _WIDTH_MIN)
    indent = " " * _NAME_COLUMNS
    lines = (
        textwrap.fill(text, width, initial_indent=f"  {name}".ljust(_NAME_COLUMNS), subsequent_indent=indent)
        for name, text in entries.items()
    )
    return "\n".join([f"{title}:", *lines])


def _meant(typed: str, flags: Sequence[str]) -> str | None:
    """Return the flag that `typed` is an abbreviation or a misspelling of."""
    spellings = {flag: flag for flag in flags if flag.startswith("--")}
    # The settings' flags have dots in their names. They are so many that one of them resembles almost any word.
    own = [each for each in spellings if "." not in each and "." not in typed]
    if len(completions := {each for each in own if each.startswith(typed)}) == 1:
        return completions.pop()
    spellings["--version"] = "`bleepstore --version`"  # no command has this flag
    for candidates in (own, spellings):
        if near := nearest(typed[2:], [each[2:] for each in candidates]):  # dashes would make short flags look alike
            return spellings[f"--{near}"]
    return None
