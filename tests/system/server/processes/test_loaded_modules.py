"""Tests for which modules the server imports, and when.

Modules account for most of its memory, and those imported before the fork are shared between workers.
"""

from __future__ import annotations

import re
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.conftest import StartServer
from tests.system.reliability.caller import Caller
from tests.system.server.processes.embedded_use import use

# Modules that are installed alongside the server, or that its dependencies could import.
NEVER = {
    "asyncio", "azure", "boto3", "botocore", "ctypes", "google", "gunicorn.glogging", "logging.config",
    "logging.handlers", "lxml", "msgspec", "multiprocessing", "pkg_resources", "prometheus_flask_exporter", "pydantic",
    "requests", "rich", "setuptools", "sqlite3", "unittest", "yaml",
}  # fmt: skip
# Modules that only other requests or features need.
NOT_FOR_ORDINARY_USE = {
    "awscrt", "cryptography", "flask", "http.client", "importlib.metadata", "locale", "pprint", "prometheus_client",
    "werkzeug",
    "bleepstore.admin", "bleepstore.backup.schedule", "bleepstore.cluster", "bleepstore.console",
    "bleepstore.core.identities",
    "bleepstore.domain.policy", "bleepstore.events", "bleepstore.grpc_api", "bleepstore.healing", "bleepstore.iam",
    "bleepstore.jobs", "bleepstore.keys", "bleepstore.replication", "bleepstore.select", "bleepstore.tiering",
}  # fmt: skip
OF_THE_COMMAND_LINE = {"commands", "entry", "invocation", "serve", "settings"}
# The checksum library is imported on demand, because only some clients need it. Gunicorn seeds `random` with the other.
WITH_REQUESTS = {"isal", "_sha2"}
NEEDS_FLASK = "/.bleepstore/docs/docs.css"
CLIENTS = 8
ASKED_EACH = 20
FORKED = "Booting worker"
# Unlike PYTHONPROFILEIMPORTTIME, this variable also reports the modules that `import_module` loads.
SAYS_WHAT_IT_LOADS = {"PYTHONVERBOSE": "1"}
IMPORT_LINE = re.compile(r"import '([\w.]+)' # ")


def test_default_server_imports_no_unneeded_modules(start_server: StartServer) -> None:
    server = start_server(environ=SAYS_WHAT_IT_LOADS)
    use(server)
    loaded = {name for module in modules(server.log()) for name in with_parents(module)}
    assert {"bleepstore", "gunicorn", "gevent", "apsw"} <= loaded, "the log does not say what was loaded"
    assert sorted(loaded & (NEVER | NOT_FOR_ORDINARY_USE)) == []
    assert {name.split(".")[2] for name in loaded if name.startswith("bleepstore.cli.")} == OF_THE_COMMAND_LINE


@pytest.mark.full
def test_single_worker_imports_flask_on_first_use(start_server: StartServer) -> None:
    server = start_server(environ=SAYS_WHAT_IT_LOADS)
    use(server)
    assert "flask" not in modules(server.log())
    with Caller(server) as caller:
        assert caller.call("GET", NEEDS_FLASK).status == 200
    assert "flask" in modules(server.log().partition(FORKED)[2])


@pytest.mark.full
def test_modules_are_imported_before_the_fork_with_several_workers(start_server: StartServer) -> None:
    server = start_server(environ=SAYS_WHAT_IT_LOADS, workers=2)
    use(server)
    before, _, after = server.log().partition(FORKED)
    assert "flask" in modules(before)
    assert {module.partition(".")[0] for module in modules(after)} <= WITH_REQUESTS


@pytest.mark.full
def test_concurrent_requests_are_served_while_flask_is_first_imported(start_server: StartServer) -> None:
    """The first requests that need Flask arrive together, while fast path requests continue."""
    server = start_server()
    together = threading.Barrier(2 * CLIENTS)

    def ask(number: int) -> list[int]:
        with Caller(server) as caller:
            together.wait()
            path = NEEDS_FLASK if number % 2 else "/no-such-bucket/key"
            return [caller.call("GET", path).status for _ in range(ASKED_EACH)]

    with ThreadPoolExecutor(2 * CLIENTS) as clients:
        statuses = list(clients.map(ask, range(2 * CLIENTS)))
    assert statuses == [[404] * ASKED_EACH, [200] * ASKED_EACH] * CLIENTS


def modules(log: str) -> set[str]:
    return set(IMPORT_LINE.findall(log))


def with_parents(module: str) -> list[str]:
    """Return a module's name with those of its parents: a.b.c gives a, a.b and a.b.c."""
    parts = module.split(".")
    return [".".join(parts[:count]) for count in range(1, len(parts) + 1)]
