"""Every command that a message quotes is valid, and each repair that a message advises is run by a test."""

from __future__ import annotations

import ast
import functools
import re
import shlex
from collections.abc import Iterator
from typing import NamedTuple

import pytest

from bleepstore.cli import commands
from tests import ROOT

pytestmark = pytest.mark.ci

SOURCE = ROOT / "app/bleepstore"
QUOTED = re.compile(r"`bleepstore ([^`]+)`")
VARIABLE = "VARIABLE"
# The code whose advice must run as printed, and its commands that change something.
REPAIRING = ("cluster/", "healing/", "storage/erasure/", "storage/peers/", "cli/cluster", "cli/disk", "cli/scrub")
REPAIR = re.compile(r"(?:cluster|disk) (?!status)[a-z-]+|scrub|sweep|fsck(?= --)")
# These functions return the end of other messages, which are tested in their place.
ENDINGS = dict.fromkeys(("replace_advice", "replacement"), f"`bleepstore cluster replace {VARIABLE}`")


class Message(NamedTuple):
    place: str
    text: str


def test_every_quoted_command_parses(capsys: pytest.CaptureFixture[str]) -> None:
    """Other code may refer to a command without its arguments, as in "written by `bleepstore export`"."""
    parser, problems = commands.build_parser(), []
    for place, text in _messages():
        for command in QUOTED.findall(text):
            try:
                parser.parse_args(shlex.split(command))
            except SystemExit as ended:
                error = capsys.readouterr().err
                if ended.code and (place.startswith(REPAIRING) or not re.search("(are|is) required", error)):
                    problems.append(f"{place}: {command}: {error.splitlines()[-1]}")
    assert not problems, "\n".join(problems)


def test_every_advised_repair_is_taken_from_its_message_by_a_test() -> None:
    """To add one, pass the real message to `advised` with a phrase of it, run the result, and read every object."""
    tested = set(_tested())
    repairs = [
        (message, found[0])
        for message in _messages()
        for found in map(REPAIR.match, QUOTED.findall(message.text))
        if found and message.place.startswith(REPAIRING)
    ]
    assert len(repairs) > 20
    untested = [
        f"{place}: {repair}: {text}"
        for (place, text), repair in repairs
        if not any(command.startswith(repair) and phrase in text for command, phrase in tested)
    ]
    assert not untested, "\n".join(untested)


@functools.cache
def _messages() -> list[Message]:
    return [
        Message(f"{path.relative_to(SOURCE)}:{line}", text)
        for path in sorted(SOURCE.rglob("*.py"))
        if "`bleepstore " in (source := path.read_text()) or "replace_advice" in source
        for line, text in _strings(ast.parse(source))
    ]


def _strings(node: ast.AST) -> Iterator[tuple[int, str]]:
    """Yield the strings below a node with their lines, except docstrings."""
    match node:
        case ast.Expr(ast.Constant()):
            pass
        case ast.FunctionDef(name=name) if name in ENDINGS:
            pass
        case ast.Constant(str(text)):
            yield node.lineno, text
        case ast.JoinedStr(parts):
            yield node.lineno, "".join(map(_text_of, parts))
        case ast.Call() if (text := _text_of(node)) != VARIABLE:
            yield node.lineno, text  # outside its message, an ending matches no phrase
        case _:
            for child in ast.iter_child_nodes(node):
                yield from _strings(child)


def _text_of(part: ast.expr) -> str:
    match part:
        case ast.Constant(str(text)):
            return text
        case ast.FormattedValue(value):
            return _text_of(value)
        case ast.Call(ast.Name(name) | ast.Attribute(attr=name)):
            return ENDINGS.get(name, VARIABLE)
    return VARIABLE


def _tested() -> Iterator[tuple[str, str]]:
    """Yield the command and the phrase of each call of `advised`."""
    for path in (ROOT / "tests").rglob("*.py"):
        if "tests.support.advice" in (source := path.read_text()):
            for node in ast.walk(ast.parse(source)):
                match node:
                    case ast.Call(ast.Name("advised"), [_, ast.Constant(str(command)), ast.Constant(str(phrase))]):
                        yield command, phrase
