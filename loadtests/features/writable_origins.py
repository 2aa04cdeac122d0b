"""Measure writes to a directory through `--gateway`, beside versitygw, `rclone serve s3` and an ordinary bucket.

    python -m loadtests.features.writable_origins [--data-dir DIR]

It needs rclone, and versitygw on the PATH or in VERSITYGW_BIN. docs/reference/performance.md describes the method.
"""

from __future__ import annotations

import argparse
import os
import random
import secrets
import shutil
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from pathlib import Path
from statistics import median
from typing import NamedTuple

from loadtests.support import measure, peers
from loadtests.support.checks import ask
from loadtests.support.interrupts import end_in_order
from loadtests.support.targets import Result, expect, print_all
from tests.support.components import require

BUCKET = "written"
CLIENTS = 16
ROUNDS = 5
PATIENCE_S = 100
CHECKED = 20  # files of each round whose bytes are compared


class Case(NamedTuple):
    name: str
    size_bytes: int
    objects: int  # in a round
    rate_at_least: float | None = None  # of a PUT, relative to versitygw
    cpu_at_most: float | None = None  # of a PUT, relative to rclone


CASES = (Case("4 KiB", 4 << 10, 4_000, 0.5, 2), Case("8 MiB", 8 << 20, 64, None, 1), Case("64 MiB", 64 << 20, 16, 0.5))


class Contender(NamedTuple):
    name: str
    server: peers.Server
    files: Path | None  # where its objects are files


def results(data_dir: Path, cases: Sequence[Case] = CASES, rounds: int = ROUNDS) -> Iterator[Result]:
    with tempfile.TemporaryDirectory(dir=data_dir) as name, ExitStack() as stack:
        contenders = list(_contenders(Path(name), stack))
        for case in cases:
            measured = [[_round(each, case) for each in contenders] for _ in range(rounds + 1)][1:]
            for operation in ("PUT", "GET", "DELETE"):
                yield from _compared(
                    case, operation, contenders, [[each[operation] for each in row] for row in measured]
                )


def _contenders(folder: Path, stack: ExitStack) -> Iterator[Contender]:
    ours, theirs, rclone, ordinary, root, served = folders = [folder / each for each in "abcdef"]
    for each in folders:
        each.mkdir()
    versitygw = os.environ.get("VERSITYGW_BIN") or require("versitygw")
    for name, running, files in (
        ("gateway", peers.bleepstore(ours, ["--gateway", str(root)]), root),
        ("versitygw", peers.versitygw(theirs, versitygw), theirs / "data"),
        ("rclone", peers.rclone(rclone, require("rclone"), served, is_writable=True), served),
        ("ordinary bucket", peers.bleepstore(ordinary), None),
    ):
        server = stack.enter_context(running)
        status, _, content = ask(server.target, server.signer.head("PUT", f"/{BUCKET}"))
        expect(status == 200, f"{name} did not create a bucket: {content[:300]!r}")
        yield Contender(name, server, files and files / BUCKET)


def _round(contender: Contender, case: Case) -> dict[str, measure.Result]:
    """Write new keys into a new folder, compare some files, and then read and delete every key."""
    name, server, files = contender
    folder, body = secrets.token_hex(4), os.urandom(case.size_bytes)
    keys = [f"{folder}/{secrets.token_hex(8)}" for _ in range(case.objects)]
    found = {}
    for method in ("PUT", "GET", "DELETE"):
        sent = body if method == "PUT" else b""
        heads = [server.signer.head(method, f"/{BUCKET}/{key}", len(sent), in_header=True) for key in keys]
        os.sync()  # so that nobody pays for what a peer has left unwritten
        found[method], _ = measure.measure(
            server.target, measure.Job(method, heads, sent, False), CLIENTS, 1, PATIENCE_S
        )
        expect(found[method].requests == len(keys), f"{name}: {method}: {found[method].first_error or 'too slow'}")
        for key in random.sample(keys, min(len(keys), CHECKED)) if files and sent else ():
            expect(files is not None and (files / key).read_bytes() == body, f"{name} has stored {key} wrongly")
    if files:
        expect(not any((files / folder).glob("*")), f"{name} has not deleted its files")
        shutil.rmtree(files / folder, ignore_errors=True)
    return found


def _compared(
    case: Case, operation: str, contenders: Sequence[Contender], rounds: Sequence[Sequence[measure.Result]]
) -> Iterator[Result]:
    is_put, what = operation == "PUT", f"{operation} of {case.name}"
    rate = median(ours.ops_per_s / versitygw.ops_per_s for ours, versitygw, *_ in rounds)
    cpu = median((ours.server_cpu_us or 0) / (rclone.server_cpu_us or 1) for ours, _, rclone, _ in rounds)
    yield Result(f"{what}, rate relative to versitygw", rate, "times", at_least=case.rate_at_least if is_put else None)
    yield Result(f"{what}, CPU time relative to rclone", cpu, "times", case.cpu_at_most if is_put else None)
    for contender, own in zip(contenders, zip(*rounds, strict=True), strict=True):
        found = measure.median_of(own)
        yield Result(f"  {contender.name}, {found.server_cpu_us:,.0f} µs of CPU time", found.ops_per_s, "/s")


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser("python -m loadtests.features.writable_origins", description=__doc__)
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--data-dir", type=Path, default=tempfile.gettempdir(), help="directory on the disk to measure")
    options = parser.parse_args(arguments)
    end_in_order()
    return print_all(results(options.data_dir, rounds=options.rounds))


if __name__ == "__main__":
    sys.exit(main())
