"""Run wrk as the client. It needs only a few microseconds per request, so it is rarely the bottleneck.

wrk.lua reads the prepared requests from files and writes the results as JSON. Our own client takes over where wrk is
unsuitable. wrk hangs on responses to HEAD, cannot wait for 100 Continue, and always offers its previous TLS session. It
copies every request body twice, and skips requests when a TLS write blocks. It also reads only 8 KiB at a time, which
slows down large downloads over plain HTTP.
"""

from __future__ import annotations

import json
import math
import os
import resource
import shutil
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

from loadtests.support.client import Target
from loadtests.support.measure import Answers, Job

SCRIPT = Path(__file__).with_name("wrk.lua")
TIMEOUT_S = 30  # per request
PATIENCE_S = 120.0
LENGTH_DIGITS = 8
GROUP = "X25519"  # the key exchange that most clients offer
# wrk has no option for the key exchange, so it gets its own OpenSSL configuration. That allows only what it needs.
OPENSSL_CONF = f"""openssl_conf = init
[init]
ssl_conf = ssl
[ssl]
system_default = client
[client]
MinProtocol = TLSv1.3
SignatureAlgorithms = ECDSA+SHA256
Groups = {GROUP}
"""


def find() -> str | None:
    """Return the program's path, or None if it is not installed."""
    return shutil.which("wrk")


def version(program: str) -> str:
    """Return the version as the program prints it, such as "wrk debian/4.1.0-3+b2"."""
    said = subprocess.run([program, "-v"], capture_output=True, text=True, check=False, timeout=10)
    return (said.stdout + said.stderr).partition(" [")[0].strip()


def run(
    program: str, target: Target, job: Job, connections: int, threads: int, duration_s: float, answer_bytes_min: int = 0
) -> Answers:
    """Run a job with wrk. The duration is rounded up to whole seconds.

    A response that is not 2xx counts as an error. If the responses average fewer than `answer_bytes_min` bytes, all of
    them count as errors. Raises: RuntimeError if wrk fails or hangs.
    """
    if job.turn_bytes or job.chunks or job.operation == "HEAD":
        raise ValueError("a job for our own client")
    threads = min(threads, connections)
    seconds = max(1, math.ceil(duration_s))
    with tempfile.TemporaryDirectory(prefix="wrk-") as name:
        folder = Path(name)
        write_requests(folder, job, threads)
        url = f"{'https' if target.tls else 'http'}://{target.host}:{target.port}/"
        command = [
            program, f"-t{threads}", f"-c{connections}", f"-d{seconds}s", f"--timeout={TIMEOUT_S}s", "--latency",
            f"--script={SCRIPT}", url, "--", name, "repeat" if job.repeats else "once",
        ]  # fmt: skip
        environ = dict(os.environ)
        if target.tls and not target.system_group:
            (folder / "openssl.cnf").write_text(OPENSSL_CONF)
            environ["OPENSSL_CONF"] = str(folder / "openssl.cnf")
        cpu_s = _run(command, environ, seconds + PATIENCE_S)
        return answers((folder / "summary.json").read_text(), cpu_s, answer_bytes_min)


def write_requests(folder: Path, job: Job, threads: int) -> None:
    """Write one file of requests per thread, so that no two threads send the same ones, and a file for the body."""
    (folder / "body").write_bytes(job.body)
    for number in range(threads):
        mine: Sequence[bytes] = job.requests[number::threads]
        if job.repeats:
            mine = mine or job.requests
        with open(folder / str(number), "wb") as file:
            for request in mine:
                file.write(b"%0*d" % (LENGTH_DIGITS, len(request)))
                file.write(request)


def answers(summary: str, cpu_s: float, answer_bytes_min: int = 0) -> Answers:
    """Parse the JSON summary that wrk.lua has written."""
    told = json.loads(summary)
    kinds = ("status", "connect", "read", "write", "timeout")
    errors = sum(told[kind] for kind in kinds)
    first_error = ", ".join(f"{told[kind]} of kind {kind}" for kind in kinds if told[kind])
    good = told["requests"] - told["status"]
    if told["bytes"] < good * answer_bytes_min:
        errors, good, first_error = errors + good, 0, f"{told['bytes']} bytes in {good} answers are too few"
    return Answers(
        requests=good,
        errors=errors,
        first_error=first_error,
        elapsed_s=told["elapsed_s"],
        cpu_s=cpu_s,
        p50_s=told["p50_us"] / 1e6,
        p95_s=told["p95_us"] / 1e6,
        p99_s=told["p99_us"] / 1e6,
        counts=told["counts"],
        ran_out=told["ran_out"],
    )


def _run(command: Sequence[str], environ: Mapping[str, str], patience_s: float) -> float:
    """Run a command. Return the processor time that it took, in seconds."""
    before_s = _children_cpu_s()
    try:
        done = subprocess.run(command, env=environ, capture_output=True, text=True, check=False, timeout=patience_s)
    except subprocess.TimeoutExpired as error:
        raise RuntimeError("wrk hangs") from error
    if done.returncode:
        raise RuntimeError(f"wrk failed: {' '.join((done.stdout + done.stderr).split())[-500:]}")
    return _children_cpu_s() - before_s


def _children_cpu_s() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime
