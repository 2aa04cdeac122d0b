"""Runs one group in a pytest process, and measures it."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import IO, NamedTuple

from tests import ROOT
from tests.groups import ENDPOINT, Group

JOBS_MAX = 4  # each process collects all tests and starts its own servers
CPU_TIME = Path(__file__).with_name("cpu_time.py")
WITH_ENGINE = ROOT / ".ci" / "with-container-engine"
WITH_KUBERNETES = ROOT / ".ci" / "with-kubernetes"


class Result(NamedTuple):
    exit_code: int
    wall_s: float
    cpu_s: float


def run(group: Group, jobs: int | None, seed: int, arguments: Sequence[str], output: IO[str] | None) -> Result:
    """Run a group. Paths in `arguments` replace the group's paths."""
    if jobs is None:
        jobs = min(group.jobs_per_cpu * len(os.sched_getaffinity(0)), JOBS_MAX)
    # Allow bytecode caching. Otherwise each process would rewrite the assertions of all tests again.
    environ = {name: value for name, value in os.environ.items() if name not in (*ENDPOINT, "PYTHONDONTWRITEBYTECODE")}
    environ["PYTHONHASHSEED"] = str(seed if group.has_random_hashes else 0)
    environ["BLEEPSTORE_TEST_PROFILE"] = "random" if group.has_random_examples else "default"
    began_s = time.monotonic()  # noqa: TID251 - only printed
    with tempfile.NamedTemporaryFile("r") as cpu:
        command = [sys.executable, "-I", str(CPU_TIME), cpu.name, *_command(group, jobs, seed), *arguments]
        process = subprocess.Popen(command, cwd=ROOT, env=environ | dict(group.environ), stdout=output, stderr=output)
        try:
            return Result(process.wait(), time.monotonic() - began_s, float(cpu.read() or 0))  # noqa: TID251
        finally:
            process.wait()  # Ctrl-C also reaches pytest, so wait while it stops its servers and removes its buckets


def _command(group: Group, jobs: int, seed: int) -> list[str]:
    paths = " ".join(f"tests/{path}" for path in group.paths.split())
    command = [sys.executable, "-m", "pytest", "-o", f"testpaths={paths}", "-m", group.marks, *group.arguments]
    if group.has_random_examples:
        command.append(f"--hypothesis-seed={seed}")
    if not group.is_serial:
        command += ["-n", str(jobs), "--dist", "loadfile", "--no-loadscope-reorder"]
    if group.needs_kubernetes and WITH_KUBERNETES.exists():
        command = [str(WITH_KUBERNETES), *command]
    if group.needs_containers and WITH_ENGINE.exists():
        command = [str(WITH_ENGINE), *command]
    return command
