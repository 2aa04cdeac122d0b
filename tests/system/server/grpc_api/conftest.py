"""Servers with a gRPC port. `server`, `s3` and `bucket` refer to a shared one."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from queue import SimpleQueue
from typing import Any

import pytest

from tests.conftest import StartServer
from tests.support.components import require_python
from tests.support.grpc_client import MIB, Client, connect, grpc, pb
from tests.support.ports import free_port
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer
from tests.support.waiting import NEVER_S, wait_until

BIND = "BLEEPSTORE_SERVER_GRPC_BIND"
BOB = ("bob-key", "bob-secret-of-a-test")
ENVIRON = {
    "BLEEPSTORE_AUTH_USERS": json.dumps([{"name": "bob", "access_key": BOB[0], "secret_key": BOB[1]}]),
    "BLEEPSTORE_SERVER_LOG_LEVEL": "debug",  # every log is scanned for secrets
    "BLEEPSTORE_SERVER_LOG_FORMAT": "json",
    "BLEEPSTORE_SERVER_LIMITS_BODY_STALL_TIMEOUT_S": str(NEVER_S),
    "BLEEPSTORE_SERVER_SHUTDOWN_TIMEOUT_S": str(NEVER_S),
}

Start = Callable[..., tuple[RunningServer, Client]]


@pytest.fixture(scope="session", autouse=True)
def grpcio() -> None:
    require_python("grpc_reflection", "bleepstore[grpc]")


@pytest.fixture(scope="session")
def server(shared_server: StartServer) -> RunningServer:
    return shared_server(workers=2, environ=with_grpc())


@pytest.fixture(scope="session")
def s3(server: RunningServer) -> Any:
    return server.client()


@pytest.fixture
def client(server: RunningServer) -> Iterator[Client]:
    with connect(port_of(server), ACCESS_KEY, SECRET_KEY) as connected:
        yield connected


@pytest.fixture
def start(start_server: StartServer) -> Iterator[Start]:
    """Provide a function that starts a private server with the bucket "photos", and connects to it."""

    def started(*args: str, certificate: Path | None = None, **environ: str) -> tuple[RunningServer, Client]:
        if certificate:
            args += ("--server.tls.cert_file", str(certificate), "--server.tls.key_file", str(certificate))
        server = start_server(*args, environ=with_grpc() | environ, scheme="https" if certificate else "http")
        client = stack.enter_context(connect(port_of(server), ACCESS_KEY, SECRET_KEY, certificate))
        client.call("CreateBucket", bucket="photos")
        return server, client

    with ExitStack() as stack:
        yield started


def with_grpc() -> dict[str, str]:
    return ENVIRON | {BIND: f"127.0.0.1:{free_port()}"}


def port_of(server: RunningServer) -> int:
    return int(server.environ[BIND].rpartition(":")[2])


@contextmanager
def fails(status: str, code: str, text: str = "") -> Iterator[None]:
    """Expect a gRPC status, an S3 error code, and a text in the details."""
    with pytest.raises(grpc.RpcError) as caught:
        yield
    error = caught.value
    assert (error.code().name, dict(error.trailing_metadata()).get("x-error-code")) == (status, code), error.details()
    assert error.details().startswith(f"{code}: ")
    assert text in error.details()


def status_of(action: Callable[[], object]) -> str:
    try:
        action()
    except grpc.RpcError as error:
        return str(error.code().name)
    return "OK"


def logged(server: RunningServer, event: str, **fields: object) -> dict[str, Any]:
    """Wait for a log event that has these fields, and return it."""

    def find() -> dict[str, Any] | None:
        events = (json.loads(line) for line in server.log().split("\n")[:-1] if f'"{event}"' in line)
        return next((each for each in events if fields.items() <= each.items()), None)

    return wait_until(find, f"{event} with {fields}")


UNFINISHED_BYTES = 16 * MIB  # more than all buffers between the client and the worker


@contextmanager
def unfinished_upload(client: Client, bucket: str, key: str) -> Iterator[tuple[Any, Callable[[], None]]]:
    """Send all of an object's declared bytes, but not `finish`. Yield the call, and a function that finishes it."""
    messages: SimpleQueue[Any] = SimpleQueue()
    messages.put(pb.PutObjectRequest(header={"bucket": bucket, "key": key, "size_bytes": UNFINISHED_BYTES}))
    for _ in range(UNFINISHED_BYTES // MIB):
        messages.put(pb.PutObjectRequest(data=bytes(MIB)))
    call = client.method("PutObject", future=True)(iter(messages.get, None))
    try:
        wait_until(lambda: messages.empty() or call.done(), "the worker to read the upload")
        yield call, lambda: messages.put(pb.PutObjectRequest(finish=True))
    finally:
        messages.put(None)
