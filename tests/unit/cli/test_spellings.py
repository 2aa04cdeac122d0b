"""All commands use one word for one thing."""

from __future__ import annotations

import argparse
import re
import time
from collections.abc import Iterator
from functools import cache

import pytest

from bleepstore.cli import commands
from bleepstore.config import all_settings
from bleepstore.domain.dates import parse_date

# Words that a new command must not use, because the command line already has another for the same thing.
RIVAL_COMMANDS = {"create", "new", "make", "delete", "del", "rm", "ls", "get", "info", "describe"}
RIVAL_FLAGS = re.compile(r"--(endpoint|url|server|diff|dry|dryrun|preview|simulate|format|.*(seconds|hours|days|-s))")
TAKES_TIME = re.compile(r"--(.*-)?(expires|wait|timeout|every|interval|age|ttl)")


@cache
def parsers() -> dict[str, argparse.ArgumentParser]:
    """Return the parser of each command and group by its words."""

    def walk(path: str, parser: argparse.ArgumentParser) -> Iterator[tuple[str, argparse.ArgumentParser]]:
        yield path, parser
        for action in subcommands(parser):
            for name, child in action.choices.items():
                yield from walk(f"{path} {name}".strip(), child)

    return dict(walk("", commands.build_parser()))


def subcommands(parser: argparse.ArgumentParser) -> list[argparse._SubParsersAction]:
    return [each for each in parser._actions if isinstance(each, argparse._SubParsersAction)]


def own_flags() -> Iterator[tuple[str, str, argparse.Action]]:
    settings = all_settings()
    for path, parser in parsers().items():
        for flag, action in parser._option_string_actions.items():
            if action.dest not in settings:
                yield path, flag, action


def parsed(line: str) -> argparse.Namespace:
    return commands.parse(line.split())


def test_no_command_accepts_abbreviations_so_a_new_flag_breaks_no_script() -> None:
    assert len(parsers()) > 100
    assert not [path for path, parser in parsers().items() if parser.allow_abbrev]


def test_no_command_has_a_second_word() -> None:
    assert not [path for path in parsers() if path.rpartition(" ")[2] in RIVAL_COMMANDS]


def test_no_flag_has_a_second_word() -> None:
    rivals = [(path, flag) for path, flag, _ in own_flags() if RIVAL_FLAGS.fullmatch(flag)]
    assert rivals == [("query", "--format")]  # it has four formats, and prints no single document as --json does


def test_every_length_of_time_takes_units() -> None:
    found = [(path, action) for path, flag, action in own_flags() if TAKES_TIME.fullmatch(flag) and action.nargs != 0]
    assert len(found) >= 7
    for path, action in found:
        if action.metavar == "WHEN":
            earliest_s = int(time.time())
            assert earliest_s <= parse_date(action.type("1d12h30s")) - 129_630 <= time.time(), path
        else:
            assert action.metavar == "DURATION", path
            assert [action.type(each) for each in ("90", "90s", "7d", "1d12h")] == [90, 90, 604_800, 129_600], path
    assert not [path for path, _, action in own_flags() if action.metavar in ("SECONDS", "MINUTES", "HOURS", "DAYS")]


@pytest.mark.parametrize(
    ("seconds", "with_unit"),
    [
        ("presign GET b k --expires 600", "presign GET b k --expires 10m"),
        ("admin apply f --wait 60", "admin apply f --wait 1m"),
        ("cluster status --wait 3_600", "cluster status --wait 1h"),
        ("tier flush --timeout 6e1", "tier flush --timeout 1m"),
        ("admin origin attach b o --scan-every 300", "admin origin attach b o --scan-every 5m"),
    ],
)
def test_a_duration_without_a_unit_is_in_seconds(seconds: str, with_unit: str) -> None:
    ignored = {"command": None}
    assert vars(parsed(seconds)) | ignored == vars(parsed(with_unit)) | ignored


@pytest.mark.parametrize(
    "line",
    [
        "cluster status --wait 7x",
        "cluster status --wait 1.5h",
        "tier flush --timeout 2026-03-01",
        "admin origin attach b o --scan-every -1",
        "admin keys add ann --expires 90",
        "admin keys add ann --expires 999999999w",
    ],
)
def test_an_invalid_duration_is_a_usage_error_with_an_example(line: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        parsed(line)
    assert ended.value.code == 2
    assert "30m" in capsys.readouterr().err
