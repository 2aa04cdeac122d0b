"""The terminal's side of `bleepstore migrate`: its progress, its questions and its final report."""

from __future__ import annotations

import os
import sys
from dataclasses import asdict, fields
from datetime import timedelta
from functools import partial
from typing import Any

from bleepstore.cli import tables
from bleepstore.cli.progress import Display
from bleepstore.migration.report import UNVERIFIED, Counts, Operator, Report
from bleepstore.observe.terminal import print_json, printable
from bleepstore.util.sizes import decimal_size


class TerminalOperator(Operator):
    """Writes to standard error, and asks only if there is a terminal."""

    def __init__(self, display: Display, *, prints_differences: bool) -> None:
        self._display, self._prints_differences = display, prints_differences

    def tell_problem(self, subject: str, reason: str) -> None:
        self._print(f"bleepstore: {subject}: {reason}")

    def tell_difference(self, subject: str, text: str) -> None:
        if self._prints_differences:
            self._print(f"difference: {subject}: {text}")

    def tell_progress(self, report: Report) -> None:
        share = min(report.done.work / max(report.planned.work, 1), 1.0)
        self._display.show("copying", share, partial(_progress, report))

    def agrees(self, subject: str, doubt: str, step: str) -> bool:
        if not (os.isatty(0) and sys.stderr.isatty()):
            return False
        self._print(f"{subject}: {doubt}. {step.capitalize()}? [y/N]")
        return sys.stdin.readline().strip().lower() in ("y", "yes")

    def _print(self, line: str) -> None:
        self._display.end()
        print(printable(line), file=sys.stderr)


def print_as_json(report: Report) -> None:
    print_json(
        {
            "dry_run": report.is_dry,
            "problems": report.problems,
            "buckets": _buckets(report),
            "changes": report.changes,
            "notes": [{"note": text, **asdict(note)} for text, note in report.notes.items()],
            "warnings": report.warnings,
        }
    )


def print_as_text(report: Report, *, skips_objects: bool = False) -> None:
    if report.changes:
        print(tables.table(report.changes, ("kind", "name", "change")))
    if rows := [each | {"size_bytes": each["copied_bytes"]} for each in _buckets(report)]:
        print(tables.table(rows, ["bucket", *(each.name.replace("copied_", "size_") for each in fields(Counts))]))
    for text, note in report.notes.items():
        hidden = note.count - len(note.examples)
        more = [f"and {hidden} more, which --all-differences prints"] if hidden else []
        print(f"{text} ({note.count}):", *map(printable, note.examples), *more, sep="\n  ", end="\n\n")
    for text in report.warnings:
        print(f"Warning: {text}", end="\n\n")
    if report.is_dry:
        print(f"This was a dry run, so nothing was changed. Problems: {report.problems}.")
    elif report.problems:
        print(f"The migration is incomplete. Problems, as printed above: {report.problems}.")
    else:
        if unverified := report.notes.get(UNVERIFIED):
            print(f"Everything that was asked for is here, but {unverified.count} of the copies are unverified.")
        elif skips_objects or report.listed or any(each != Counts() for each in report.buckets.values()):
            print("Everything that was asked for is here, and every copy was verified.")
        else:
            print("No objects were found to copy. If you expected some, check the source's address, keys and buckets.")
        if report.notes:
            print("Read the differences above before you switch.")


def _buckets(report: Report) -> list[dict[str, Any]]:
    return [{"bucket": name, **asdict(counts)} for name, counts in report.buckets.items()]


def _progress(report: Report, seconds: float) -> str:
    done, planned = report.done, report.planned
    if report.is_dry or not done.work or seconds < 1:
        compared = sum(each.present for each in report.buckets.values()) + planned.versions
        return f"listed {report.listed} entries, compared {compared} versions"
    left = timedelta(seconds=round(seconds * max(planned.work / done.work - 1, 0)))
    more = "" if report.is_planned else "+"
    rate = f"{done.versions / seconds:.0f}/s, {decimal_size(int(done.size_bytes / seconds))}/s"
    return f"{done.versions} of {planned.versions}{more}, {rate}, {left}{more} left"
