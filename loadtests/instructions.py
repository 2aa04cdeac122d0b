"""Count the instructions that a worker spends on a GET and a PUT of 1 KiB, in this checkout and in another one.

    git worktree add ../before HEAD~1 && python -m loadtests.instructions ../before

Unlike time, the instruction count hardly depends on the machine's load, so it shows differences of one per cent.
Instructions in the kernel are not counted. Each server runs under Valgrind's Callgrind, with one worker and one client.
Requires Valgrind.
"""

from __future__ import annotations

import argparse
import re
import shutil
import statistics
import subprocess
import tempfile
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests import ROOT
from tests.support.servers import RunningServer

BODY = bytes(1024)
START_S = 600.0


@dataclass
class Counted(RunningServer):
    """A server that runs the code in `cwd` under Callgrind. Counting is off until `control` turns it on."""

    def command(self) -> list[str]:
        out = f"--callgrind-out-file={self.data_dir.parent}/counts.%p"
        return [
            "valgrind",
            "-q",
            "--tool=callgrind",
            "--instr-atstart=no",
            "--trace-children=yes",
            out,
            *super().command(),
        ]

    def environment(self) -> dict[str, str]:
        return super().environment() | {"PYTHONPATH": f"{self.cwd}/app", "PYTHONHASHSEED": "0"}

    def control(self, *arguments: str) -> None:
        subprocess.run(["vgdb", f"--pid={self.worker_pids()[0]}", *arguments], check=True, capture_output=True)

    def count(self, request: Callable[[int], object], numbers: range) -> float:
        """Call `request` for each number, and return the worker's mean instruction count per request."""
        self.control("zero")
        for number in numbers:
            request(number)
        self.control("dump")
        (dump,) = self.data_dir.parent.glob(f"counts.{self.worker_pids()[0]}.*")
        total = int(re.findall(r"^totals: (\d+)", dump.read_text(), re.MULTILINE)[0])
        dump.unlink()
        return total / len(numbers)


def measure(checkout: Path, requests: int, rounds: int) -> dict[str, float]:
    """Return each operation's median instruction count over the rounds. An extra first round warms the server up."""
    with tempfile.TemporaryDirectory() as folder:
        server = Counted(Path(folder) / "data", cwd=checkout)
        try:
            server.start(wait=False).wait_until_ready(START_S)
            s3 = server.client()
            s3.create_bucket(Bucket="counted")
            operations: dict[str, Callable[[int], object]] = {
                "PUT": lambda number: s3.put_object(Bucket="counted", Key=f"k{number}", Body=BODY),
                "first GET": lambda number: s3.get_object(Bucket="counted", Key=f"k{number}")["Body"].read(),
                "repeated GET": lambda _: s3.get_object(Bucket="counted", Key="k0")["Body"].read(),
            }
            server.control("instrumentation", "on")
            batches = [range(each * requests, (each + 1) * requests) for each in range(rounds + 1)]
            return {
                name: statistics.median([server.count(request, numbers) for numbers in batches][1:])
                for name, request in operations.items()
            }
        finally:
            server.kill9()


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("other", type=Path, help="the checkout to compare with")
    parser.add_argument("--requests", type=int, default=200, help="requests per round")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args(arguments)
    if shutil.which("valgrind") is None:
        raise SystemExit("valgrind is not installed")
    if not (options.other / "app" / "bleepstore").is_dir():
        raise SystemExit(f"{options.other} is not a checkout of BleepStore")
    other, own = (measure(each.resolve(), options.requests, options.rounds) for each in (options.other, ROOT))
    print(f"{'':14}{'other':>10}{'this':>10}")
    for name, count in own.items():
        print(f"{name:14}{other[name]:10,.0f}{count:10,.0f}  {(count / other[name] - 1) * 100:+5.1f} %")
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
