"""Count the instructions that a worker spends on a GET and a PUT from boto3, in this checkout and in another one.

    git worktree add ../before HEAD~1 && python -m loadtests.instructions ../before
    python -m loadtests.instructions --setup deployed --operations put --requests 50 --rounds 1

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

from loadtests.support import setups
from tests import ROOT
from tests.support.servers import RunningServer, boto_client

BUCKET = f"{setups.BUCKET_PREFIX}counted"
OPERATIONS = ("put", "put-no-checksum", "first-get", "repeated-get")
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

    def count(self, request: Callable[[int], object], numbers: range, profile: Path) -> float:
        """Call `request` for each number, and return the worker's mean instruction count. Writes Callgrind's profile."""
        self.control("zero")
        for number in numbers:
            request(number)
        self.control("dump")
        (dump,) = self.data_dir.parent.glob(f"counts.{self.worker_pids()[0]}.*")
        total = int(re.findall(r"^totals: (\d+)", dump.read_text(), re.MULTILINE)[0])
        shutil.move(dump, profile)
        return total / len(numbers)


def measure(checkout: Path, options: argparse.Namespace) -> dict[str, float]:
    """Return each operation's median instruction count over the rounds. An extra first round warms the server up."""
    with tempfile.TemporaryDirectory() as folder:
        environ = setups.bleepstore_environ(options.setup, Path(folder))
        server = Counted(Path(folder) / "data", environ=environ, scheme=options.setup.scheme, cwd=checkout)
        size = options.requests
        batches = [range(each * size, (each + 1) * size) for each in range(options.rounds + 1)]
        try:
            server.start(wait=False).wait_until_ready(START_S)
            stored = batches[-1].stop if "first-get" in options.operations else 1
            operations = _prepare(server, options.setup, bytes(options.bytes), stored)
            server.control("instrumentation", "on")
            counts = {}
            for name in options.operations:
                profile = Path(options.profiles or folder, f"{checkout.name}-{name}.callgrind")
                counts[name] = statistics.median(
                    [server.count(operations[name], each, profile) for each in batches][1:]
                )
            return counts
        finally:
            server.kill9()


def _prepare(server: Counted, setup: setups.Setup, body: bytes, stored: int) -> dict[str, Callable[[int], object]]:
    """Create the bucket with `stored` objects to read. Return a function for each of the OPERATIONS."""
    keys = setups.bleepstore_user(server) if setup.policy else (server.access_key, server.secret_key)
    trusted = server.environ.get("BLEEPSTORE_SERVER_TLS_CERT_FILE")
    s3 = boto_client(server.endpoint, *keys, verify=trusted)
    older = boto_client(server.endpoint, *keys, verify=trusted, request_checksum_calculation="when_required")
    s3.create_bucket(Bucket=BUCKET)
    if setup.versions:
        s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    if setup.sse:
        rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
        s3.put_bucket_encryption(Bucket=BUCKET, ServerSideEncryptionConfiguration={"Rules": [rule]})
    for number in range(stored):
        s3.put_object(Bucket=BUCKET, Key=f"k{number}", Body=body)
    return {
        "put": lambda number: s3.put_object(Bucket=BUCKET, Key=f"p{number}", Body=body),
        "put-no-checksum": lambda number: older.put_object(Bucket=BUCKET, Key=f"q{number}", Body=body),
        "first-get": lambda number: s3.get_object(Bucket=BUCKET, Key=f"k{number}")["Body"].read(),
        "repeated-get": lambda _: s3.get_object(Bucket=BUCKET, Key="k0")["Body"].read(),
    }


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("other", type=Path, nargs="?", help="the checkout to compare with")
    parser.add_argument(
        "--checkout", type=Path, default=ROOT, metavar="DIR", help="the checkout to count; default: this one"
    )
    parser.add_argument("--setup", type=setups.setup, default=setups.PLAIN, metavar="FEATURES", help=setups.HELP)
    parser.add_argument("--operations", nargs="+", choices=OPERATIONS, default=OPERATIONS)
    parser.add_argument("--bytes", type=int, default=1024, help="object size")
    parser.add_argument("--profiles", type=Path, metavar="DIR", help="keep the last profiles, for callgrind_annotate")
    parser.add_argument("--requests", type=int, default=200, help="requests per round")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args(arguments)
    if shutil.which("valgrind") is None:
        raise SystemExit("valgrind is not installed")
    checkouts = [each.resolve() for each in (options.other, options.checkout) if each]
    for each in checkouts:
        if not (each / "app" / "bleepstore").is_dir():
            raise SystemExit(f"{each} is not a checkout of BleepStore")
    if options.profiles:
        options.profiles.mkdir(parents=True, exist_ok=True)
    counts = [measure(each, options) for each in checkouts]
    print(f"{'':16}" + "".join(f"{each.name:>14}" for each in checkouts))
    for name in options.operations:
        change = f"  {(counts[1][name] / counts[0][name] - 1) * 100:+5.1f} %" if options.other else ""
        print(f"{name:16}" + "".join(f"{each[name]:14,.0f}" for each in counts) + change)
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
