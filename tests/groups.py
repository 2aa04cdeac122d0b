"""Runs named groups of tests, each in a separate pytest process: python -m tests.groups NAME… [-- PYTEST ARGUMENT…].

The Makefile and .ci/run call this module. tests/README.md describes the groups.
"""

from __future__ import annotations

import argparse
import os
import random
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace

import pytest

from tests import ROOT
from tests.s3 import endpoint, on_cluster
from tests.support import engines, storages
from tests.support.components import PYTHON_ONLY
from tests.support.servers import EMBEDDED_ENGINES

WITH_ENGINE = ROOT / ".ci" / "with-container-engine"
WITH_KUBERNETES = ROOT / ".ci" / "with-kubernetes"
ENDPOINT = (endpoint.URL, endpoint.ACCESS_KEY, endpoint.SECRET_KEY, endpoint.REGION)
JOBS_MAX = 4  # each process collects all tests and starts its own servers
USUAL = "not nightly and not image"


@dataclass(frozen=True)
class Group:
    paths: str  # relative to tests/, separated by spaces
    marks: str = USUAL
    environ: Mapping[str, str] = field(default_factory=dict)
    arguments: Sequence[str] = ()
    is_serial: bool = False
    is_random: bool = False
    needs_containers: bool = False
    needs_kubernetes: bool = False


def on(choice: str) -> Group:
    """Return the S3 tests on a backend (`aws`), an engine (`metadata-redis`), or both (`aws+metadata-redis`)."""
    environ, marks = {}, [USUAL]
    for part in choice.split("+"):
        engine = part.removeprefix("metadata-")
        if engine != part and engine in (*engines.SERVICES, *EMBEDDED_ENGINES):
            environ[engines.VARIABLE] = engine
            marks += ["needs_sqlite", *(["beside_the_server"] if engine in EMBEDDED_ENGINES else [])]
        elif part in storages.SERVICES:
            environ[storages.VARIABLE] = part
            marks.append("any_storage")
        else:
            raise KeyError(part)
    clients = " clients/test_boto3.py clients/test_boto3_transfers.py" if storages.VARIABLE in environ else ""
    return Group(f"s3{clients}", " and not ".join(marks), environ)


def in_cluster(condition: str) -> Group:
    return Group("s3", f"{USUAL} and not needs_sqlite", {on_cluster.VARIABLE: condition}, is_serial=True)


QUICK = "admin conformance console contract iam released s3 security server state testing tiering unit"
SMOKE = "clients/test_boto3.py"
CI_MARKS = f"ci and not full and {USUAL}"
QUICK_MARKS = f"not full and not ci and {USUAL}"
# Single-process engines are tested only in tests/contract. So are DynamoDB, Firestore and Cosmos DB, whose emulators
# would take hours.
BACKENDS = (
    "local",
    "memory",
    "sqlite",
    "erasure",
    "tiered",
    "aws",
    "aws-moto+metadata-postgres",
    "gcp+metadata-raft",
    "azure+metadata-redis",
)
ON_BACKENDS = {f"on-{choice}": on(choice) for choice in BACKENDS}  # the name "backends" selects all of these

FULL = {
    "unit": Group("unit"),
    "contract": Group("contract"),
    "s3": Group("s3 conformance"),
    "server": Group("server"),
    "security": Group("security iam admin"),
    "released": Group("released"),
    "reliability": Group("reliability"),
    "cluster": Group("cluster"),
    "tiering": Group("tiering"),
    "moving-in": Group("migration state testing"),
    "mutants": Group("mutants"),
    "clients": Group("clients"),
    "pythons": Group("pythons", arguments=("--timeout", "900"), is_serial=True),
    "helm": Group("helm"),
    "prometheus": Group("prometheus"),
    "console": Group("console"),
    "pages": Group("pages"),
    "long-way": Group("s3", environ={"BLEEPSTORE_SERVER_SHORT_WAY": "false"}),
    **ON_BACKENDS,
    "s3-cluster": in_cluster(on_cluster.WHOLE),
    "s3-cluster-degraded": in_cluster(on_cluster.DEGRADED),
    # Mutants are excluded, because only the fixed examples are certain to detect them.
    "random": Group(
        "unit contract security reliability/test_reference_model.py",
        f"not full and {USUAL}",
        arguments=("-k", "not mutant"),
        is_random=True,
    ),
    "image": Group("image", "image", arguments=("--timeout", "1500"), is_serial=True, needs_containers=True),
    "kubernetes": Group(
        "kubernetes",
        "image",
        arguments=("--timeout", "3600"),
        is_serial=True,
        needs_containers=True,
        needs_kubernetes=True,
    ),
}
OTHERS = {
    "quick": Group(QUICK, QUICK_MARKS, {PYTHON_ONLY: "1"}),
    "ci-chart": Group("helm", CI_MARKS),
    "ci-clients": Group("clients", CI_MARKS),
    "ci-engines": Group(QUICK, CI_MARKS),
    "ci-postgres-aws": replace(on("aws+metadata-postgres"), paths=SMOKE, is_serial=True),
    "ci-rqlite": replace(on("metadata-raft"), paths=SMOKE, is_serial=True),
    "ci-durability": Group("reliability", CI_MARKS),
    "ci-cluster": Group("cluster", CI_MARKS),
    "nightly": Group(
        f"{QUICK} clients reliability",
        "not image",
        {"BLEEPSTORE_TEST_PROFILE": "nightly"},
        ("--timeout", "14400", "-k", "not mutant"),
        is_random=True,
    ),
    "limits": Group("limits", "", arguments=("--timeout", "1500"), is_serial=True, needs_containers=True),
    "endpoint": Group(
        "s3", environ={name: os.environ.get(name, "") for name in ENDPOINT}, arguments=("-rfE",), is_serial=True
    ),
}


def group_of(name: str) -> Group:
    """Return the group with this name. Raise KeyError if the name is unknown."""
    return on(name.removeprefix("on-")) if name.startswith("on-") else (FULL | OTHERS)[name]


def run(group: Group, jobs: int, seed: int, arguments: Sequence[str]) -> int:
    """Run a group and return pytest's exit code. Paths in `arguments` replace the group's paths."""
    # Allow bytecode caching. Otherwise each process would rewrite the assertions of all tests again.
    environ = {name: value for name, value in os.environ.items() if name not in (*ENDPOINT, "PYTHONDONTWRITEBYTECODE")}
    environ["PYTHONHASHSEED"] = str(seed if group.is_random else 0)
    paths = " ".join(f"tests/{path}" for path in group.paths.split())
    command = [sys.executable, "-m", "pytest", "-o", f"testpaths={paths}", "-m", group.marks, *group.arguments]
    environ["BLEEPSTORE_TEST_PROFILE"] = "random" if group.is_random else "default"
    if group.is_random:
        command.append(f"--hypothesis-seed={seed}")
    if not group.is_serial:
        command += ["-n", str(jobs), "--dist", "loadfile", "--no-loadscope-reorder"]
    if group.needs_kubernetes and WITH_KUBERNETES.exists():
        command = [str(WITH_KUBERNETES), *command]
    if group.needs_containers and WITH_ENGINE.exists():
        command = [str(WITH_ENGINE), *command]
    process = subprocess.Popen([*command, *arguments], cwd=ROOT, env=environ | dict(group.environ))
    try:
        return process.wait()
    finally:
        process.wait()  # Ctrl-C also reaches pytest, so wait while it stops its servers and removes its buckets


def main(words: list[str]) -> int:
    cut = words.index("--") if "--" in words else len(words)
    parser = argparse.ArgumentParser("python -m tests.groups", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="groups to run (default: those of make test-full)")
    parser.add_argument(
        "--jobs", type=int, default=min(2 * len(os.sched_getaffinity(0)), JOBS_MAX), help="number of test processes"
    )
    parser.add_argument(
        "--seed", type=int, default=random.randrange(1, 2**32), help="random seed for the groups 'random' and 'nightly'"
    )
    options, arguments = parser.parse_args(words[:cut]), words[cut + 1 :]
    names = [each for name in options.names or FULL for each in (ON_BACKENDS if name == "backends" else [name])]
    try:
        groups = {name: group_of(name) for name in names}
    except KeyError as unknown:
        parser.error(f"unknown group, backend or engine {unknown}. The groups: {' '.join(FULL | OTHERS)}")

    if "endpoint" in groups:
        if any(re.match(r"(\./)?tests(?!/s3\b)(/|$)", each) for each in arguments):
            parser.error("only the tests in tests/s3 can run against an endpoint")
    elif os.environ.get(endpoint.URL):
        print(f"These tests start their own servers. To test the server at ${endpoint.URL}, run `make test-endpoint`.")
    outcomes, lines = {}, []
    for name, group in groups.items():
        print(f"== {name}{f' (SEED={options.seed})' if group.is_random else ''}", flush=True)
        began_s = time.monotonic()  # noqa: TID251 - only printed
        outcomes[name] = code = run(group, options.jobs, options.seed, arguments)
        minutes = (time.monotonic() - began_s) / 60  # noqa: TID251
        lines.append(f"{name:<32}{minutes:5.1f} min  {_OUTCOMES.get(code, 'FAILED')}")
    # A filter such as -k does not have to match a test in every group.
    is_filtered = bool(arguments) and pytest.ExitCode.OK in outcomes.values()
    fine = (pytest.ExitCode.OK, *([pytest.ExitCode.NO_TESTS_COLLECTED] if is_filtered else []))
    failed = [name for name, code in outcomes.items() if code not in fine]
    if len(groups) > 1:
        print("", *lines, sep="\n")
        if failed:
            again = {"GROUPS": " ".join(failed), "SEED": str(options.seed), "ARGS": shlex.join(arguments)}
            variables = (f"{name}={shlex.quote(value)}" for name, value in again.items() if value)
            print("\nTo rerun the failed groups: make test-full", *variables)
    elif outcomes.get("quick") == pytest.ExitCode.NO_TESTS_COLLECTED:
        print("`make test` omits tests marked `full` or `ci`. Use `make test-full` to run them.")
    return 1 if failed else 0


_OUTCOMES: dict[int, str] = {pytest.ExitCode.OK: "passed", pytest.ExitCode.NO_TESTS_COLLECTED: "no tests"}

if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(pytest.ExitCode.INTERRUPTED)
