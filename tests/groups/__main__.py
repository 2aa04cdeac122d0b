"""Runs named groups of tests, each in a separate pytest process: python -m tests.groups NAME… [-- PYTEST ARGUMENT…].

The Makefile and .ci/run call this program. tests/README.md describes the groups.
"""

from __future__ import annotations

import argparse
import os
import random
import re
import shlex
import signal
import sys
import tempfile
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import chain
from typing import IO

from pytest import ExitCode  # noqa: PT013

from tests.api.s3 import endpoint
from tests.groups import FULL, ON_BACKENDS, OTHERS, Group, changes, group_of, runner
from tests.groups.passes import Passes
from tests.groups.runner import Result

OUTCOMES = {ExitCode.OK: "passed", ExitCode.NO_TESTS_COLLECTED: "no tests"}


def main(words: list[str]) -> int:
    groups, options = parse(words)
    if not groups:
        print(f"Nothing has changed since {options.since}.")
        return 0
    passes = Passes(options.arguments)
    earlier = {name: found for name in groups if options.resume and (found := passes.find(name))}
    if earlier:
        print(f"Already passed on this commit (AGAIN=1 repeats them): {' '.join(earlier)}")
    results = earlier | run_all({name: groups[name] for name in groups if name not in earlier}, options, passes)
    codes = {name: results[name].exit_code for name in groups}
    # A filter such as -k does not have to match a test in every group.
    is_filtered = bool(options.arguments) and ExitCode.OK in codes.values()
    failed = [name for name, code in codes.items() if code not in (OUTCOMES if is_filtered else [ExitCode.OK])]

    if len(groups) > 1 or not (options.arguments or "quick" in groups):
        print(f"\n{'Group':<32}Minutes    CPU")
        for name in groups:
            code, wall_s, cpu_s = results[name]
            outcome = "passed earlier" if name in earlier else OUTCOMES.get(code, "FAILED")
            print(f"{name:<32}{wall_s / 60:7.1f}{cpu_s / 60:7.1f}  {outcome}")
    if len(groups) > 1 and failed:
        again = {"GROUPS": " ".join(failed), "SEED": str(options.seed), "ARGS": shlex.join(options.arguments)}
        variables = (f"{name}={shlex.quote(value)}" for name, value in again.items() if value)
        print("\nTo rerun the failed groups: make test-full", *variables)
    elif codes.get("quick") == ExitCode.NO_TESTS_COLLECTED:
        print("`make test` omits tests marked `full` or `ci`. Use `make test-full` to run them.")
    return 1 if failed else 0


def parse(words: list[str]) -> tuple[dict[str, Group], argparse.Namespace]:
    parser = argparse.ArgumentParser("python -m tests.groups", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="groups to run (default: those of make test-full)")
    parser.add_argument("--since", metavar="COMMIT", help="run the groups for the files that have changed since then")
    parser.add_argument("--resume", action="store_true", help="omit the groups that have passed on this commit")
    parser.add_argument("--jobs", type=int, help="number of test processes")
    parser.add_argument("--seed", type=int, default=random.randrange(1, 2**32), help="for random examples and hashes")
    cut = words.index("--") if "--" in words else len(words)
    options = parser.parse_args(words[:cut], argparse.Namespace(arguments=words[cut + 1 :]))

    names = [each for name in options.names for each in (ON_BACKENDS if name == "backends" else [name])]
    try:
        if options.since:
            names += changes.groups_for(changes.changed_since(options.since))
        groups = {name: group_of(name) for name in names} if names or options.since else FULL
    except changes.GitFailed as error:
        parser.error(f"cannot list the changes since {options.since}: {error}")
    except KeyError as unknown:
        parser.error(f"unknown group, backend or engine {unknown}. The groups: {' '.join(FULL | OTHERS)}")

    if "endpoint" in groups:
        if any(re.match(r"(\./)?tests(?!/api/s3\b)(/|$)", each) for each in options.arguments):
            parser.error("only the tests in tests/api/s3 can run against an endpoint")
    elif os.environ.get(endpoint.URL):
        print(f"These tests start their own servers. To test the server at ${endpoint.URL}, run `make test-endpoint`.")
    return groups, options


def run_all(groups: dict[str, Group], options: argparse.Namespace, passes: Passes) -> dict[str, Result]:
    """Run two groups at a time, because one leaves the CPUs idle while its tests wait and while its last file runs.

    The foreground starts with the first group. The background starts with the groups that have only one process.
    """

    def run(name: str, output: IO[str] | None = None) -> Result:
        print(
            f"== {name}{f' (SEED={options.seed})' if groups[name].has_random_hashes else ''}", file=output, flush=True
        )
        result = runner.run(groups[name], options.jobs, options.seed, options.arguments, output)
        passes.record(name, result)
        return result

    def run_in_background(name: str) -> Result:
        if is_interrupted:
            raise KeyboardInterrupt
        with tempfile.TemporaryFile("a+", errors="replace") as output:
            result = run(name, output)
            output.seek(0)
            print(f"\n{output.read()}", flush=True)
        return result

    def interrupt(*_: object) -> None:
        nonlocal is_interrupted
        is_interrupted = True
        raise KeyboardInterrupt

    is_interrupted = False
    signal.signal(signal.SIGINT, interrupt)
    # Two runs cannot share arguments such as --pdb or --basetemp. The groups outside FULL may need an idle machine.
    if options.jobs == 0 or options.arguments or len(groups) < 2 or not groups.keys() <= FULL.keys():
        return {name: run(name) for name in groups}
    waiting = deque(sorted(groups, key=lambda name: groups[name].is_serial))
    first = waiting.popleft()
    print("Groups:", first, *waiting, sep="\n  ")
    with ThreadPoolExecutor(1) as background:
        later = background.submit(lambda: {name: run_in_background(name) for name in _taken(waiting.pop)})
        return {name: run(name) for name in chain([first], _taken(waiting.popleft))} | later.result()


def _taken(take: Callable[[], str]) -> Iterator[str]:
    """Yield names from one end of a queue until it is empty. Another thread takes them from the other end."""
    with suppress(IndexError):
        while True:
            yield take()


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(ExitCode.INTERRUPTED)
