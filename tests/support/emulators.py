"""Runs emulators of AWS, Google and Azure services, each in its own process on a free port of 127.0.0.1."""

from __future__ import annotations

import contextlib
import json
import secrets
import socket
import subprocess
import sys
import urllib.request
from collections.abc import Iterator

from tests import ROOT
from tests.support.components import (
    require,
    require_azurite,
    require_fake_gcs,
    require_firestore,
    require_python,
    require_vault,
)
from tests.support.ports import free_port
from tests.support.waiting import PATIENCE_S, attempts, wait_until

AZURITE_ACCOUNT = "devstoreaccount1"
# The well-known key from Azurite's documentation.
AZURITE_KEY = "Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw=="


@contextlib.contextmanager
def moto() -> Iterator[str]:
    """Run moto, an in-memory AWS emulator that accepts any credentials, and yield its URL."""
    port = free_port()
    require_python("moto.server", "moto[server]")
    with running([sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", str(port)], port):
        yield f"http://127.0.0.1:{port}"


@contextlib.contextmanager
def dynamodb() -> Iterator[str]:
    """Run an in-memory DynamoDB emulator and yield its URL."""
    port = free_port()
    require_python("moto.server", "moto[server]")
    with running([sys.executable, "-m", "tests.support.dynamodb_emulator", str(port)], port):
        yield f"http://127.0.0.1:{port}"


@contextlib.contextmanager
def cosmos(consistency: str = "Strong") -> Iterator[str]:
    """Run an in-memory test double of Cosmos DB and yield its connection string. No emulator runs stored procedures."""
    port = free_port()
    double = ROOT / "tests/support/cosmos/double.js"
    with running([require("node"), str(double), str(port), consistency], port):
        yield f"AccountEndpoint=http://127.0.0.1:{port}/;AccountKey=a2V5;"


def control(url: str, command: str) -> bool:
    """Send a control command to the DynamoDB or Cosmos DB double. Their source files list the commands."""
    with urllib.request.urlopen(f"{url}/{command}", timeout=PATIENCE_S) as answer:
        return bool(json.load(answer))


@contextlib.contextmanager
def firestore() -> Iterator[str]:
    """Run an in-memory Firestore emulator and yield its URL."""
    port = free_port()
    command = [
        require("java"), "-Xmx1g", "-Duser.language=en", "-cp", require_firestore(),
        "com.google.cloud.datastore.emulator.firestore.CloudFirestore", "start", "--host=127.0.0.1", f"--port={port}",
    ]  # fmt: skip
    with running(command, port):
        yield f"http://127.0.0.1:{port}"


@contextlib.contextmanager
def fake_gcs(scheme: str = "http") -> Iterator[str]:
    """Run an in-memory Google Cloud Storage emulator and yield its URL."""
    port = free_port()
    command = [
        require_fake_gcs(), "-scheme", scheme, "-host", "127.0.0.1", "-port", str(port), "-backend", "memory",
        "-public-host", f"127.0.0.1:{port}", "-log-level", "error",
    ]  # fmt: skip
    with running(command, port):
        yield f"{scheme}://127.0.0.1:{port}"


@contextlib.contextmanager
def azurite(*options: str, scheme: str = "http") -> Iterator[str]:
    """Run Azurite in memory and yield the account's URL. `azure_connection` converts it to a connection string."""
    port = free_port()
    command = [
        require_azurite(), "--blobHost", "127.0.0.1", "--blobPort", str(port), "--inMemoryPersistence",
        "--skipApiVersionCheck", "--silent", "--disableTelemetry", *options,
    ]  # fmt: skip
    with running(command, port):
        yield f"{scheme}://127.0.0.1:{port}/{AZURITE_ACCOUNT}"


@contextlib.contextmanager
def vault() -> Iterator[tuple[str, str]]:
    """Run an in-memory Vault server, and yield its address and root token."""
    program, requests = require_vault(), require_python("requests")
    port, token = free_port(), secrets.token_hex(16)
    command = [program, "server", "-dev", f"-dev-listen-address=127.0.0.1:{port}", f"-dev-root-token-id={token}"]
    with running([*command, "-dev-no-store-token"], port):
        address, headers = f"http://127.0.0.1:{port}", {"X-Vault-Token": token}
        lookup = f"{address}/v1/auth/token/lookup-self"  # Vault opens its port before its store is ready.
        wait_until(lambda: requests.get(lookup, headers=headers, timeout=PATIENCE_S).ok, "Vault to know its root token")
        yield address, token


def create_gcs_bucket(endpoint: str, name: str) -> None:
    """Create a bucket unless it already exists."""
    requests = require_python("requests")
    requests.post(f"{endpoint}/storage/v1/b", json={"name": name}, timeout=PATIENCE_S)


def create_azure_container(endpoint: str, name: str) -> None:
    """Create a container unless it already exists."""
    blobs = require_python("azure.storage.blob", "azure-storage-blob")
    with blobs.ContainerClient.from_connection_string(azure_connection(endpoint), name) as client:
        if not client.exists():
            client.create_container()


def azure_connection(endpoint: str) -> str:
    protocol = endpoint.partition(":")[0]
    return (
        f"DefaultEndpointsProtocol={protocol};AccountName={AZURITE_ACCOUNT};AccountKey={AZURITE_KEY};"
        f"BlobEndpoint={endpoint};"
    )


@contextlib.contextmanager
def running(command: list[str], port: int) -> Iterator[None]:
    process = subprocess.Popen(
        command,
        cwd=ROOT,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    )
    try:
        wait_for(process, command[0], port)
        yield
    finally:
        process.kill()
        process.wait()


def wait_for(process: subprocess.Popen[bytes], program: str, port: int) -> None:
    for _ in attempts():
        if process.poll() is not None:
            break
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), PATIENCE_S):
            return
    raise AssertionError(f"{program} does not answer (exit code {process.poll()})")
