"""Prints the counts in the report of a command, and lines between the updates of a progress bar."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from dataclasses import fields
from typing import TYPE_CHECKING, TextIO

if TYPE_CHECKING:
    from _typeshed import DataclassInstance as Report

    from bleepstore.cli.progress import Display


PROGRESS_EVERY_S = 1.0


class Progress:
    """Prints the counts so far on standard error, at most once a second."""

    def __init__(self) -> None:
        self._shown_s = time.monotonic()

    def __call__(self, report: Report) -> None:
        now_s = time.monotonic()
        if now_s - self._shown_s >= PROGRESS_EVERY_S:
            self._shown_s = now_s
            print(f"… {counts(report)}", file=sys.stderr, flush=True)


def counts(report: Report) -> str:
    return ", ".join(f"{name.replace('_', ' ')} {number}" for name, number in numbers(report).items())


def numbers(report: Report) -> dict[str, int]:
    values = {each.name: getattr(report, each.name) for each in fields(report)}
    return {name: value for name, value in values.items() if isinstance(value, int)}


def line_printer(display: Display, file: TextIO) -> Callable[[str], None]:
    """Return a function that removes the progress bar and prints a line."""

    def print_line(line: str) -> None:
        display.end()
        print(line, file=file)

    return print_line
