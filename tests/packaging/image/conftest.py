"""Fixtures that build the image from this tree with the available container engine, and run containers per test.

Containers use the host's network, because every engine supports that, including nested ones. Those that need
MinIO's usual ports use the fixture `network`.
"""

from __future__ import annotations

import contextlib
import shutil
import subprocess
import urllib.request
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from tests import ROOT
from tests.support.components import require, require_engine, require_mc
from tests.support.namespaces import network_of
from tests.support.ports import free_port
from tests.support.servers import ServerDied, boto_client
from tests.support.waiting import LONG_PATIENCE_S, PATIENCE_S, attempts

TAG = "bleepstore:tested"
BUILD_TIMEOUT_S = 3_000  # only ends a build that hangs
ACCESS_KEY, SECRET_KEY = "image-access-key", "image-secret-key-0123"
BODY = bytes(range(256)) * 1_000  # above the inline limit, so that both metadata and blob files are used


def docker(*arguments: str, timeout_s: float = 120, check: bool = True) -> str:
    done = subprocess.run(
        [require_engine(), *arguments], capture_output=True, text=True, timeout=timeout_s, check=False
    )
    if check and done.returncode:
        raise AssertionError(f"docker {' '.join(arguments)}: {done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout.strip()


@dataclass
class Container:
    id: str
    port: int
    environ: dict[str, str] = field(default_factory=dict)
    access_key = ACCESS_KEY
    secret_key = SECRET_KEY

    @property
    def endpoint(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def client(self) -> Any:
        return boto_client(self.endpoint, ACCESS_KEY, SECRET_KEY)

    def inspect(self, template: str) -> str:
        return docker("inspect", "--format", template, self.id)

    def logs(self) -> str:
        done = subprocess.run([require_engine(), "logs", self.id], capture_output=True, text=True, check=False)
        return done.stdout + done.stderr


Run = Callable[..., Container]


@pytest.fixture(scope="session")
def image() -> str:
    """Build the default image, and return its tag. Naming the target keeps old builders from compiling rqlited."""
    return build("server", TAG)


@pytest.fixture(scope="session")
def slim_image() -> str:
    """Build the image without the large extras, and return its tag."""
    return build("slim", f"{TAG}-slim")


@pytest.fixture(scope="session")
def cluster_image() -> str:
    """Build the image that has rqlited, and return its tag."""
    return build("cluster", f"{TAG}-cluster")


@pytest.fixture(scope="session")
def minio_image(tmp_path_factory: pytest.TempPathFactory) -> str:
    """Build a substitute for MinIO's withdrawn images, with the real server and client, and return its tag."""
    context = tmp_path_factory.mktemp("minio")
    for program in (require("minio"), require_mc(), Path(__file__).parent / "minio/Dockerfile"):
        shutil.copy(program, context)
    docker("build", "--network=host", "-t", "bleepstore-tested-minio", str(context), timeout_s=BUILD_TIMEOUT_S)
    return "bleepstore-tested-minio"


@pytest.fixture
def network(image: str) -> Iterator[str]:
    """Move the test into a network that has only loopback, also named `minio`. Yield its name for `--network`."""
    options = ("--network=none", "--add-host=minio:127.0.0.1", "--no-healthcheck", "--entrypoint=sleep")
    holder = docker("run", "-d", *options, image, "infinity")
    try:
        with network_of(int(docker("inspect", "--format", "{{.State.Pid}}", holder))):
            yield f"container:{holder}"
    finally:
        docker("rm", "-f", "-v", holder)


def build(target: str, tag: str, *more: str) -> str:
    options = ("--network=host", "--target", target, "-t", tag, "--build-arg", "VERSION=1.2.3")
    docker("build", *options, *more, str(ROOT), timeout_s=BUILD_TIMEOUT_S)
    return tag


@pytest.fixture
def run(image: str) -> Iterator[Run]:
    with containers_of(image) as start:
        yield start


@contextlib.contextmanager
def containers_of(image: str) -> Iterator[Run]:
    """Yield a function that starts a container: `run("--read-only", command=("serve",), VARIABLE="value")`.

    All containers are removed when the block ends.
    """
    started: list[str] = []

    def start(
        *options: str, command: tuple[str, ...] = (), tag: str = image, network: str = "host", **environ: str
    ) -> Container:
        port = free_port()
        variables = {
            "BLEEPSTORE_SERVER_PORT": str(port), "BLEEPSTORE_AUTH_ACCESS_KEY": ACCESS_KEY,
            "BLEEPSTORE_AUTH_SECRET_KEY": SECRET_KEY, **environ,
        }  # fmt: skip
        flags = [flag for name, value in variables.items() if value for flag in ("-e", f"{name}={value}")]
        made = docker("run", "-d", f"--network={network}", *flags, *options, tag, *command)
        started.append(made)
        return Container(made, port, variables)

    try:
        yield start
    finally:
        for each in started:
            docker("rm", "-f", "-v", each, check=False)


def wait_until_answered(container: Container) -> None:
    for _ in attempts():
        with contextlib.suppress(OSError):
            urllib.request.urlopen(f"{container.endpoint}/healthz", timeout=PATIENCE_S).close()
            return
    raise ServerDied(container.logs()[-4000:])


def wait_until_ready(container: Container) -> None:
    """Wait for MinIO or BleepStore. Unlike the check for life, this one fails while a server reads its drive."""
    for _ in attempts(LONG_PATIENCE_S, pause_s=0.1):
        with contextlib.suppress(OSError):
            urllib.request.urlopen(f"{container.endpoint}/minio/health/cluster", timeout=PATIENCE_S).close()
            return
        if container.inspect("{{.State.Running}}") != "true":
            break
    raise ServerDied(container.logs()[-4000:])


def wait_until_healthy(container: Container) -> None:
    for _ in attempts(2 * LONG_PATIENCE_S, pause_s=0.5):
        if container.inspect("{{.State.Health.Status}}") == "healthy":
            return
    raise AssertionError(container.inspect("{{json .State.Health}}"))


def put_and_get(container: Container, key: str = "k") -> None:
    s3 = container.client()
    if "in-a-container" not in [each["Name"] for each in s3.list_buckets()["Buckets"]]:
        s3.create_bucket(Bucket="in-a-container")
    s3.put_object(Bucket="in-a-container", Key=key, Body=BODY)
    assert s3.get_object(Bucket="in-a-container", Key=key)["Body"].read() == BODY


def writable_by_all(directory: Path) -> Path:
    directory.mkdir()
    directory.chmod(0o777)
    return directory
