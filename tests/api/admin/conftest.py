"""A server with the administration API enabled. All tests in this directory share it, so use unique names."""

from __future__ import annotations

import io
import json
import secrets
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from bleepstore.cli import main
from tests.api.admin.api import Admin, Keys
from tests.api.admin.callers import Caller
from tests.support import signing
from tests.support.ports import free_port
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer, boto_client

TOKEN = "token-of-the-operator-0123456789"
ROOT = Keys(ACCESS_KEY, SECRET_KEY)
CONFIGURED = Keys("carl-key", "carl-secret-0123456789")


class Done(NamedTuple):
    """The exit status and output of a command."""

    status: int
    out: str
    err: str


Run = Callable[..., Done]


@pytest.fixture(scope="session")
def administered(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    folder: Path = tmp_path_factory.mktemp("administered")
    users = json.dumps([{"name": "carl", "access_key": CONFIGURED.access_key, "secret_key": CONFIGURED.secret_key}])
    environ = {
        "BLEEPSTORE_AUTH_ADMIN_TOKEN": TOKEN,
        "BLEEPSTORE_AUTH_USERS": users,
        "BLEEPSTORE_SERVER_ADMIN_BIND": f"127.0.0.1:{free_port()}",
        "BLEEPSTORE_OBSERVABILITY_AUDIT_FILE": str(folder / "audit.log"),
    }
    server = RunningServer(folder / "data", workers=2, environ=environ)
    try:
        yield server.start()
    finally:
        server.kill9()


@pytest.fixture(scope="session")
def admin(administered: RunningServer) -> Admin:
    return Admin(int(administered.environ["BLEEPSTORE_SERVER_ADMIN_BIND"].rpartition(":")[2]), TOKEN)


@pytest.fixture(scope="session")
def root(administered: RunningServer, admin: Admin) -> Caller:
    return Caller(administered.port, admin.port, "root", signing.Keys(*ROOT))


@pytest.fixture
def name() -> str:
    """Return an unused name."""
    return f"n{secrets.token_hex(6)}"


def user_with(admin: Admin, name: str, *policies: str) -> Keys:
    """Create a user with these policies, and return their access key."""
    assert admin.ask("POST", "/admin/users", {"name": name, "policies": policies}).status == 201
    made = admin.ask("POST", "/admin/credentials", {"user": name}).body
    return Keys(made["access_key"], made["secret_key"])


@pytest.fixture
def run(
    administered: RunningServer, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> Run:
    """Return a function that runs a command with the server's environment, as inside its container.

    The function's `stdin` argument is the command's standard input.
    """
    monkeypatch.chdir(tmp_path)
    for name, value in (administered.environment() | {"BLEEPSTORE_DATA_DIR": str(administered.data_dir)}).items():
        if name.startswith("BLEEPSTORE_"):
            monkeypatch.setenv(name, value)

    def run(*arguments: str, stdin: str | bytes = "") -> Done:
        with monkeypatch.context() as patch:
            data = stdin.encode() if isinstance(stdin, str) else stdin
            patch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(data)))
            try:
                status = main(["admin", *arguments])
            except SystemExit as ended:
                status = int(ended.code or 0)
        return Done(status, *capsys.readouterr())

    return run


def client_of(server: RunningServer, keys: Keys) -> Any:
    return boto_client(server.endpoint, *keys)
