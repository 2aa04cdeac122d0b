"""Tests that each Locust scenario in loadtests/ runs, and that failures show in the statistics and the exit code."""

from __future__ import annotations

import ast
import contextlib
import json
import os
import signal
import subprocess
import sys
import urllib.parse
import urllib.request
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from tests import ROOT
from tests.clients.tools.conftest import tls_flags
from tests.clients.tools.drivers import TIMEOUT_S
from tests.support.components import require_python
from tests.support.locust_runs import COUNTER, REQUESTS_MIN, counting
from tests.support.ports import free_port
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, eventually

KEYS = 250
SIZES = ("--medium-size", "256KiB", "--large-size", "1MiB")
LOCUSTFILE = ROOT / "loadtests/locustfile.py"

SMALL = {"GET object 1 KiB", "PUT object 1 KiB"}
REQUESTS = {
    "Mixed": {*SMALL, "HEAD object", "DELETE object"},
    "ReadHeavy": {*SMALL, "HEAD object"},
    "WriteHeavy": {*SMALL, "DELETE object"},
    "ListHeavy": {
        "GET page of 100 keys", "GET next page of 100 keys", "GET page of folders", "PUT object 1 KiB", "DELETE object",
    },
    "Multipart": {
        "POST new upload", "PUT part 5 MiB", "PUT part 1 MiB", "DELETE upload", "GET list of parts",
        "POST complete upload", "HEAD large object", "GET range 64 KiB", "DELETE large object",
    },
    "Presigned": {"PUT by link 1 KiB", "GET by link 1 KiB", "GET by expired link", "GET by altered link"},
    "MLShuffle": {"GET sample 1 KiB", f"EPOCH of {KEYS} samples"},
    "MLBatches": {"GET sample 1 KiB", "POST batch of 64 samples 1 KiB", f"EPOCH of {KEYS} samples"},
    "Checkpoint": {
        "POST new upload", "PUT part 1 MiB", "POST complete upload", "PUT copy 1 MiB", "DELETE large object",
        "PUT marker 64 B", "GET range 64 KiB",
    },
    "Backup": {
        "HEAD pack that is not there", "PUT pack 256 KiB", "PUT snapshot 512 B", "GET list of packs",
        "GET pack 256 KiB", "DELETE pack",
    },
}  # fmt: skip


@dataclass(frozen=True)
class Run:
    """The result of a Locust run: `requests` and `failures`, keyed by method and name."""

    code: int
    output: str
    requests: Mapping[str, int]
    failures: Mapping[str, int]


@dataclass(frozen=True)
class Locust:
    server: RunningServer
    bucket: str
    directory: Path

    def command(self, *arguments: str, files: str = str(LOCUSTFILE)) -> list[str]:
        where = ["-f", files, "--host", self.server.endpoint, "--bucket", self.bucket]
        return [sys.executable, "-m", "locust", *where, "--keys", str(KEYS), *SIZES, *arguments]

    def environ(self, secret_key: str | None = None) -> dict[str, str]:
        """Return an environment with the keys, in the same variables that the server reads."""
        keys = (self.server.access_key, secret_key or self.server.secret_key)
        named = dict(zip(("BLEEPSTORE_AUTH_ACCESS_KEY", "BLEEPSTORE_AUTH_SECRET_KEY"), keys, strict=True))
        return {"PATH": os.environ["PATH"], "HOME": str(self.directory)} | named

    def __call__(
        self,
        *arguments: str,
        wanted: Collection[str] = (),
        requests_min: int = REQUESTS_MIN,
        secret_key: str | None = None,
    ) -> Run:
        """Run Locust headless until it has made `requests_min` requests and, unless one fails, each of `wanted`."""
        load = ["--headless", "-u", "4", "-r", "4", "--only-summary", "--json"]
        done = subprocess.run(
            self.command(*load, *arguments, files=f"{LOCUSTFILE},{COUNTER}"), cwd=self.directory, capture_output=True,
            text=True, env=self.environ(secret_key) | counting(wanted, requests_min), timeout=TIMEOUT_S,
        )  # fmt: skip
        # Each process prints one document, and the master's has the counts.
        documents = done.stdout.replace("]\n[", "]\0[").split("\0")
        rows: list[dict[str, Any]] = json.loads(max(documents, key=len) or "[]")
        counts = [
            {f"{row['method']} {row['name']}": int(row[what]) for row in rows}
            for what in ("num_requests", "num_failures")
        ]
        return Run(done.returncode, done.stderr, counts[0], counts[1])

    def buckets(self) -> list[str]:
        return [bucket["Name"] for bucket in self.server.client().list_buckets()["Buckets"]]


@pytest.fixture
def locust(service: RunningServer, tmp_path: Path) -> Locust:
    require_python("geventhttpclient", "locust")  # importing locust itself would patch this process
    return Locust(service, f"locust-{tmp_path.name.replace('_', '-').lower()[:40]}", tmp_path)


@pytest.mark.parametrize("scenario", REQUESTS)
def test_each_scenario_makes_all_of_its_requests_without_failures(scenario: str, locust: Locust) -> None:
    more = ["--large-size", "6MiB"] if scenario == "Multipart" else []
    run = locust(scenario, *more, wanted=REQUESTS[scenario])
    assert run.code == 0, run.output
    assert not any(run.failures.values()), run.output
    assert set(run.requests) == REQUESTS[scenario], run.output
    assert all(count > 0 for count in run.requests.values())
    assert locust.bucket not in locust.buckets()


def test_scenarios_are_chosen_by_tags_and_run_in_several_processes(locust: Locust) -> None:
    requests = REQUESTS["ReadHeavy"] | REQUESTS["MLShuffle"]
    run = locust("--processes", "2", "--tags", "read-heavy", "ml-shuffle", wanted=requests)
    assert (run.code, sum(run.failures.values())) == (0, 0), run.output
    assert set(run.requests) == requests
    assert locust.bucket not in locust.buckets()


def test_an_existing_bucket_keeps_its_other_objects_and_uploads(locust: Locust) -> None:
    s3 = locust.server.client()
    s3.create_bucket(Bucket=locust.bucket)
    s3.put_object(Bucket=locust.bucket, Key="mine", Body=b"x")
    for key in ("my-upload", "locust-load-test/interrupted"):
        s3.create_multipart_upload(Bucket=locust.bucket, Key=key)
    assert locust("WriteHeavy", wanted=REQUESTS["WriteHeavy"]).code == 0
    assert [each["Key"] for each in s3.list_multipart_uploads(Bucket=locust.bucket)["Uploads"]] == ["my-upload"]
    assert [entry["Key"] for entry in s3.list_objects_v2(Bucket=locust.bucket)["Contents"]] == ["mine"]


def test_a_wrong_secret_aborts_the_run_during_setup(locust: Locust) -> None:
    run = locust("ReadHeavy", secret_key="another")
    assert (run.code, run.requests) == (1, {}), run.output
    assert "403 SignatureDoesNotMatch" in run.output
    assert "Traceback" not in run.output


def test_failures_are_counted_and_reported_with_their_error_code(locust: Locust) -> None:
    run = locust("ReadHeavy", "--no-setup", secret_key="another")
    assert run.code == 1, run.output
    assert run.failures == run.requests
    assert run.requests["GET object 1 KiB"] > 0
    assert "403 SignatureDoesNotMatch" in run.output


def test_wrong_content_is_a_failure(locust: Locust) -> None:
    """The test changes one byte of one object, but not its length. `--keep` leaves the objects for the second run."""
    assert locust("MLShuffle", "--keep").code == 0
    s3 = locust.server.client()
    key = s3.list_objects_v2(Bucket=locust.bucket)["Contents"][KEYS // 2]["Key"]
    body = bytearray(s3.get_object(Bucket=locust.bucket, Key=key)["Body"].read())
    body[-1] ^= 1
    s3.put_object(Bucket=locust.bucket, Key=key, Body=bytes(body))
    run = locust("MLShuffle", "--no-setup", requests_min=KEYS)  # an epoch reads each object
    assert run.code == 1, run.output
    assert 0 < run.failures["GET sample 1 KiB"] < run.requests["GET sample 1 KiB"]
    assert "not the answer that was expected" in run.output


def test_the_mixed_scenario_runs_over_tls(certificate: Path, tmp_path: Path) -> None:
    require_python("geventhttpclient", "locust")
    server = RunningServer(tmp_path / "data", args=tls_flags(certificate), scheme="https")
    try:
        run = Locust(server.start(), "tls", tmp_path)("Mixed", wanted=REQUESTS["Mixed"])
    finally:
        server.kill9()
    assert (run.code, sum(run.failures.values())) == (0, 0), run.output
    assert set(run.requests) == REQUESTS["Mixed"]


def test_the_web_ui_starts_and_stops_runs(locust: Locust) -> None:
    with web_page(locust) as url:
        assert "ReadHeavy" in ask(url)
        ask(
            f"{url}/swarm",
            "POST",
            user_count="2",
            spawn_rate="2",
            user_classes="ReadHeavy",
            object_size="2KiB",
            seed="5",
        )
        wait_for(lambda: counted(url).get("GET object 2 KiB", 0) > 10)
        ask(f"{url}/stop", method="POST")
        assert not json.loads(ask(f"{url}/stats/requests"))["fail_ratio"]
        assert locust.bucket in locust.buckets()  # the next run from the web UI can reuse its objects
    assert locust.bucket not in locust.buckets()


def test_the_scenarios_import_only_locust_and_the_server_package() -> None:
    """The scenarios must run with an installed server, without the other directories of this repository."""
    allowed = {*sys.stdlib_module_names, "locust", "gevent", "geventhttpclient"}
    ours = ("bleepstore.auth.", "bleepstore.domain.", "loadtests.scenarios.", "loadtests.presigner")
    files = [LOCUSTFILE, ROOT / "loadtests/presigner.py", *ROOT.glob("loadtests/scenarios/*.py")]
    assert len(files) > 5
    for path in files:
        for node in ast.walk(ast.parse(path.read_text())):
            names = [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
            names += [node.module or "."] if isinstance(node, ast.ImportFrom) else []
            wrong = [name for name in names if name.split(".")[0] not in allowed and not name.startswith(ours)]
            assert not wrong, f"{path.name} imports {wrong}"


@contextlib.contextmanager
def web_page(locust: Locust) -> Iterator[str]:
    """Start Locust's web UI and yield its URL once it responds. Stop it with an interrupt, as a user would."""
    port = str(free_port())
    # A shell's background jobs and their children ignore SIGINT. Restore the default handler, as in a terminal.
    heeding = ["env", "--default-signal=INT"]
    command = [*heeding, *locust.command("--web-host", "127.0.0.1", "--web-port", port, "--class-picker")]
    with open(locust.directory / "page.log", "wb") as log:
        process = subprocess.Popen(
            command, cwd=locust.directory, env=locust.environ(), stdin=subprocess.DEVNULL, stdout=log, stderr=log
        )
    url = f"http://127.0.0.1:{port}"
    try:
        wait_for(lambda: bool(ask(url)))
        yield url
        process.send_signal(signal.SIGINT)
        try:
            process.wait(PATIENCE_S)
        except subprocess.TimeoutExpired:
            raise AssertionError((locust.directory / "page.log").read_text()) from None
    finally:
        process.kill()
        process.wait()


def ask(url: str, method: str = "GET", **form: str) -> str:
    request = urllib.request.Request(url, urllib.parse.urlencode(form).encode() or None, method=method)
    with urllib.request.urlopen(request, timeout=PATIENCE_S) as answer:
        return str(answer.read().decode())


def counted(url: str) -> dict[str, int]:
    rows = json.loads(ask(f"{url}/stats/requests"))["stats"]
    return {f"{row['method']} {row['name']}": row["num_requests"] for row in rows}


def wait_for(condition: Any) -> None:
    def holds() -> bool:
        with contextlib.suppress(OSError):  # the web UI is not responding yet
            return bool(condition())
        return False

    assert eventually(holds)
