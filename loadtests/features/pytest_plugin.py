"""Measure the pytest plugin from a wheel, and the same suite of 200 boto3 tests on moto's server.

    python -m loadtests.features.pytest_plugin [--rounds 3]

Both get one client for the session and a new bucket for each test. Times are medians over the rounds.
"""

from __future__ import annotations

import argparse
import re
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.support.installed import environ_of, install

SUITE = """
import pytest

@pytest.mark.parametrize("number", range(200))
def test_round_trip(s3, s3_bucket, number):
    s3.put_object(Bucket=s3_bucket, Key="a", Body=bytes(1024))
    s3.copy_object(Bucket=s3_bucket, Key="b", CopySource=f"{s3_bucket}/a")
    assert s3.get_object(Bucket=s3_bucket, Key="b")["Body"].read() == bytes(1024)
    s3.delete_object(Bucket=s3_bucket, Key="a")
    assert s3.list_objects_v2(Bucket=s3_bucket)["KeyCount"] == 1
"""
TIMER = """
spent = []

def pytest_runtest_logreport(report):
    if report.when != "call":
        spent.append(report.duration)

def pytest_terminal_summary():
    print("fixtures", spent[0], sum(spent[1:-1]) / 199)
"""
MOTO = """
import pytest, uuid

@pytest.fixture(scope="session")
def s3():
    import boto3
    from moto.server import ThreadedMotoServer

    server = ThreadedMotoServer("127.0.0.1", 0, verbose=False)
    server.start()
    yield boto3.Session("any", "any").client("s3", endpoint_url="http://%s:%d" % server.get_host_and_port())
    server.stop()

@pytest.fixture
def s3_bucket(s3):
    s3.create_bucket(Bucket=(name := uuid.uuid4().hex))
    return name
"""


def run(project: Path, site: Path) -> tuple[float, float, float]:
    """Return the seconds for the whole run, for the first test's fixtures, and for those of each further test."""
    environ, began_s = environ_of(site) | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}, time.perf_counter()
    said = subprocess.check_output(
        [sys.executable, "-m", "pytest", "-q", "-p", "bleepstore"], cwd=project, env=environ, text=True
    )
    ((first, further),) = re.findall(r"fixtures (\S+) (\S+)", said)
    return time.perf_counter() - began_s, float(first), float(further)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    rounds = parser.parse_args().rounds
    with tempfile.TemporaryDirectory() as folder:
        site, projects = install(Path(folder)), [Path(folder, name) for name in ("BleepStore", "moto")]
        subprocess.run([sys.executable, "-m", "compileall", "-q", site], check=True)  # as pip does
        for project, fixtures in zip(projects, ("", MOTO), strict=True):
            project.mkdir()
            (project / "conftest.py").write_text(TIMER + fixtures)
            (project / "test_suite.py").write_text(SUITE)
        results = [[run(project, site) for project in projects] for _ in range(rounds)]
    for project, own in zip(projects, zip(*results, strict=True), strict=True):
        whole, first, further = map(statistics.median, zip(*own, strict=True))
        print(
            f"{project.name:<12}suite {whole:.1f} s, first fixture {first:.2f} s, each further test {further * 1e3:.1f} ms"
        )


if __name__ == "__main__":
    main()
