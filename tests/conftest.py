"""Fixtures that every test may ask for, and the count of missing components in the closing summary."""

from __future__ import annotations

import contextlib
import gc
import json
import os
import secrets
from collections.abc import Callable, Generator, Iterator
from typing import Any

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

from tests.guard import sitecustomize  # noqa: F401 - importing it is what it takes
from tests.guard.long_timeouts import real_timeouts
from tests.support import emulators, engines, storages
from tests.support.components import MISSING
from tests.support.nowhere import NO_IDENTITY
from tests.support.servers import RunningServer

# Every run draws the same examples. Only --hypothesis-seed changes them, which tests/groups.py passes with these profiles.
settings.register_profile(
    "default", deadline=None, max_examples=100, derandomize=True, suppress_health_check=[HealthCheck.too_slow]
)
settings.register_profile("random", parent=settings.get_profile("default"), derandomize=False)
settings.register_profile("nightly", parent=settings.get_profile("random"), max_examples=2_000)
settings.load_profile(os.environ.get("BLEEPSTORE_TEST_PROFILE", "default"))
# Hypothesis mixes the literals of all imported modules into its examples, so these would depend on which tests ran before.
# It has no setting against that. tests/unit/support/test_groups.py notices if this stops working.
providers._get_local_constants = providers.Constants

# Where these say "CI", pytest shows whole differences, and takes hours for that of two large bodies.
for variable in ("CI", "BUILD_NUMBER"):
    os.environ.pop(variable, None)

# Before anything imports Google's library, which reads them then.
os.environ.update(NO_IDENTITY)
# Here and not in tests/support/servers.py, because the programs in loadtests/ start their servers with that too.
os.environ.update(real_timeouts())

StartServer = Callable[..., RunningServer]

STARTED = pytest.StashKey[list[RunningServer]]()  # the servers that a test has started
LOG_LINES, LOG_LINE_MAX = 20, 400  # of each server, in the report of a failed test


@pytest.fixture(scope="session", autouse=True)
def back_end(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str | None]:
    """The back end that BLEEPSTORE_TEST_STORAGE names, for every server of the session; None: as each test says."""
    name = os.environ.get(storages.VARIABLE)
    if name is None:
        yield None
        return
    with storages.running(name, tmp_path_factory.mktemp("storage")) as variables, pytest.MonkeyPatch.context() as patch:
        for variable, value in variables.items():
            patch.setenv(variable, value)
        yield name


@pytest.fixture(scope="session", autouse=True)
def metadata_engine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str | None]:
    """The metadata engine that BLEEPSTORE_TEST_METADATA names, for every server of the session; None: as each test says."""
    name = os.environ.get(engines.VARIABLE)
    if name is None:
        yield None
        return
    with engines.running(name, tmp_path_factory.mktemp("metadata")) as variables, pytest.MonkeyPatch.context() as patch:
        for variable, value in variables.items():
            patch.setenv(variable, value)
        yield name


@pytest.fixture
def start_server(request: pytest.FixtureRequest, tmp_path: Any) -> Iterator[StartServer]:
    """Start real servers, each on data of its own unless `data_dir` is given; all are killed when the test ends.

    `start_server("--server.region", "", workers=2, environ={…})` takes flags and what `RunningServer` has as fields.
    """
    running = request.node.stash[STARTED] = []

    def start(*args: str, wait: bool = True, **fields: Any) -> RunningServer:
        fields.setdefault("data_dir", tmp_path / f"data{len(running)}")
        server = RunningServer(args=args, **fields)
        running.append(server)
        return server.start(wait=wait)

    yield start
    for server in running:
        server.kill9()


@pytest.fixture(scope="session")
def shared_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[StartServer]:
    """Like `start_server`, but all tests that give the same arguments get the same server, which saves a second each.

    Use bucket names of your own, and leave it running.
    """
    running: dict[str, RunningServer] = {}

    def share(*args: str, **fields: Any) -> RunningServer:
        configuration = json.dumps([args, fields], sort_keys=True)
        if configuration not in running:
            running[configuration] = RunningServer(tmp_path_factory.mktemp("server") / "data", args=args, **fields)
            running[configuration].start()
        return running[configuration]

    with contextlib.ExitStack() as stack:
        yield share
        for server in running.values():
            stack.callback(server.kill9)


@pytest.fixture(scope="session")
def server(shared_server: StartServer) -> RunningServer:
    """The shared server with the default settings and two workers."""
    return shared_server(workers=2)


@pytest.fixture(scope="session")
def s3(server: RunningServer) -> Any:
    """A boto3 client of the shared server."""
    return server.client()


@pytest.fixture(scope="session")
def moto() -> Iterator[str]:
    """The URL of an AWS that the session's tests share: use buckets of your own."""
    with emulators.moto() as endpoint:
        yield endpoint


@pytest.fixture(scope="session")
def fake_gcs() -> Iterator[str]:
    """The URL of a Google Cloud Storage that the session's tests share: use buckets of your own."""
    with emulators.fake_gcs() as endpoint:
        yield endpoint


@pytest.fixture(scope="session")
def azurite() -> Iterator[str]:
    """The URL of an Azure account that the session's tests share: use containers of your own."""
    with emulators.azurite() as endpoint:
        yield endpoint


@pytest.fixture
def bucket(s3: Any) -> str:
    """A fresh bucket on the shared server."""
    name = f"test-{secrets.token_hex(8)}"
    s3.create_bucket(Bucket=name)
    return name


def pytest_configure(config: Any) -> None:
    """With BLEEPSTORE_TEST_RECORD, note what specs/conformance.md is made of."""
    folder = os.environ.get("BLEEPSTORE_TEST_RECORD")
    if folder:
        from tests.conformance.recording import Recording

        recording = Recording()
        recording.start()
        config.add_cleanup(lambda: recording.save(folder))


def pytest_collection_finish() -> None:
    """Keep the garbage collector away from modules and collected tests: each walk through them costs a second."""
    gc.collect()
    gc.freeze()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Show how the logs of a failed test's servers end, without the requests that went well. CI keeps no files."""
    report = yield
    for server in item.stash.get(STARTED, ()) if report.failed else ():
        lines = [line[:LOG_LINE_MAX] for line in server.log().splitlines() if " info request.finished " not in line]
        report.sections.append((f"End of {server.log_path.name}", "\n".join(lines[-LOG_LINES:])))
    return report


def pytest_terminal_summary(terminalreporter: Any) -> None:
    """Say how much of the suite did not run for want of a component."""
    reasons = [report.longrepr[2] for report in terminalreporter.stats.get("skipped", []) if report.longrepr]
    missing = [reason.split(MISSING, 1)[1].split(". Get it by", 1)[0] for reason in reasons if MISSING in reason]
    names = ", ".join(f"{name} ({missing.count(name)})" for name in sorted(set(missing)))
    terminalreporter.write_line(
        f"components missing: {len(set(missing))}{f' — skipped tests by component: {names}' if names else ''}"
    )
