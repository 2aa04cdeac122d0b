"""Fixtures that are available to every test, and the count of missing components in the final summary."""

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

from tests import ROOT
from tests.support import emulators, engines, storages
from tests.support.components import MISSING
from tests.support.guard import sitecustomize  # noqa: F401 - importing it is what it takes
from tests.support.guard.long_timeouts import real_timeouts
from tests.support.nowhere import NO_IDENTITY
from tests.support.servers import RunningServer

# pytest shows the values in a failed assertion only for test modules, and for the modules that are registered here.
for shared in (ROOT / "tests").rglob("*.py"):
    if shared.stem.endswith(("_checks", "_suite")) and not shared.stem.startswith("test_"):
        pytest.register_assert_rewrite(".".join(shared.relative_to(ROOT).with_suffix("").parts))

# By default, every run draws the same examples. To vary them, tests/groups passes --hypothesis-seed together with a
# random profile.
settings.register_profile(
    "default", deadline=None, max_examples=25, derandomize=True, suppress_health_check=[HealthCheck.too_slow]
)
settings.register_profile("random", parent=settings.get_profile("default"), max_examples=200, derandomize=False)
settings.register_profile("nightly", parent=settings.get_profile("random"), max_examples=2_000)
settings.load_profile(os.environ.get("BLEEPSTORE_TEST_PROFILE", "default"))
# Hypothesis mixes literals from all imported modules into its examples, so the examples would depend on which tests ran
# earlier. No setting disables that. tests/unit/support/test_groups.py fails if this workaround stops working.
providers._get_local_constants = providers.Constants

# If either variable is set, pytest assumes CI and prints full diffs, which takes hours for two large bodies.
for variable in ("CI", "BUILD_NUMBER"):
    os.environ.pop(variable, None)

# Set these before anything imports Google's library, which reads them at import time.
os.environ.update(NO_IDENTITY)
# This is not in tests/support/servers.py, because the programs in loadtests/ also use that module to start servers.
os.environ.update(real_timeouts())

StartServer = Callable[..., RunningServer]

STARTED = pytest.StashKey[list[RunningServer]]()  # the servers that a test has started
LOG_LINES, LOG_LINE_MAX = 20, 400  # limits per server in the report of a failed test


@pytest.fixture(scope="session", autouse=True)
def _same_priority() -> Iterator[None]:
    """A backup that runs in this process would lower its priority for good, and starve all later tests under load."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(os, "nice", lambda _: 0)
        yield


@pytest.fixture(scope="session", autouse=True)
def back_end(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str | None]:
    """Run the backend that BLEEPSTORE_TEST_STORAGE names for all servers. If it is unset, each test chooses."""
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
    """Run the engine that BLEEPSTORE_TEST_METADATA names for all servers. If it is unset, each test chooses."""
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
    """Provide a function that starts real servers, all of which are killed when the test ends.

    The function takes command-line flags and `RunningServer` fields, as in
    `start_server("--server.region", "", workers=2, environ={…})`. Each server gets its own data directory unless
    `data_dir` is given.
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
    """Like `start_server`, but tests that pass the same arguments share one server, which saves a second per test.

    Use unique bucket names, and leave the server running.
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
    """The URL of an AWS emulator that all tests in the session share. Use your own buckets."""
    with emulators.moto() as endpoint:
        yield endpoint


@pytest.fixture(scope="session")
def fake_gcs() -> Iterator[str]:
    """The URL of a Google Cloud Storage emulator that all tests in the session share. Use your own buckets."""
    with emulators.fake_gcs() as endpoint:
        yield endpoint


@pytest.fixture(scope="session")
def azurite() -> Iterator[str]:
    """The URL of an emulated Azure account that all tests in the session share. Use your own containers."""
    with emulators.azurite() as endpoint:
        yield endpoint


@pytest.fixture
def bucket(s3: Any) -> str:
    """A fresh bucket on the shared server."""
    name = f"test-{secrets.token_hex(8)}"
    s3.create_bucket(Bucket=name)
    return name


def pytest_configure(config: Any) -> None:
    """If BLEEPSTORE_TEST_RECORD is set, record the requests from which specs/conformance.md is generated."""
    folder = os.environ.get("BLEEPSTORE_TEST_RECORD")
    if folder:
        from tests.api.conformance.recording import Recording

        recording = Recording()
        recording.start()
        config.add_cleanup(lambda: recording.save(folder))


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Exclude modules and collected tests from garbage collection, because each pass over them costs a second."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add the end of each server's log to a failed test's report, because CI keeps no files.

    Log lines for successful requests are omitted.
    """
    report = yield
    for server in item.stash.get(STARTED, ()) if report.failed else ():
        lines = [line[:LOG_LINE_MAX] for line in server.log().splitlines() if " info request.finished " not in line]
        report.sections.append((f"End of {server.log_path.name}", "\n".join(lines[-LOG_LINES:])))
    return report


def pytest_terminal_summary(terminalreporter: Any) -> None:
    """Report how many tests were skipped because a component was missing."""
    reasons = [report.longrepr[2] for report in terminalreporter.stats.get("skipped", []) if report.longrepr]
    missing = [reason.split(MISSING, 1)[1].split(". Get it by", 1)[0] for reason in reasons if MISSING in reason]
    names = ", ".join(f"{name} ({missing.count(name)})" for name in sorted(set(missing)))
    terminalreporter.write_line(
        f"components missing: {len(set(missing))}{f' — skipped tests by component: {names}' if names else ''}"
    )
