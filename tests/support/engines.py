"""Selects the metadata engine for the servers of a test run: `BLEEPSTORE_TEST_METADATA=redis pytest tests/api/s3`.

Without the variable, servers use the default engine. A database server is started once per session, and each BleepStore
server gets its own namespace in it.
"""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

from tests.support import databases, emulators, servers
from tests.support.servers import METADATA_PREFIX

VARIABLE = "BLEEPSTORE_TEST_METADATA"

Place = str | Callable[[str], str]  # a function maps a server's name to a value for that server alone
Running = contextlib.AbstractContextManager[Mapping[str, Place]]


@contextlib.contextmanager
def running(name: str, directory: Path) -> Iterator[Mapping[str, str]]:
    """Run the engine `name` until the context ends, and yield the environment variables that make a server use it."""
    chosen = {f"{METADATA_PREFIX}ENGINE": name}
    if name not in SERVICES:
        yield chosen  # the engine stores its data in the server's data directory
        return
    with SERVICES[name](directory) as places:
        servers.OWN.update({variable: place for variable, place in places.items() if callable(place)})
        try:
            yield chosen | {variable: place for variable, place in places.items() if isinstance(place, str)}
        finally:
            servers.OWN.clear()


@contextlib.contextmanager
def _redis(directory: Path) -> Iterator[Mapping[str, Place]]:
    with databases.Redis.running(directory) as redis:
        yield {**redis.environ, f"{METADATA_PREFIX}REDIS_PREFIX": "{}/".format}


@contextlib.contextmanager
def _postgres(directory: Path) -> Iterator[Mapping[str, Place]]:
    with databases.Postgres.running(directory) as postgres:
        yield {**postgres.environ, f"{METADATA_PREFIX}POSTGRES_SCHEMA": str}


@contextlib.contextmanager
def _raft(directory: Path) -> Iterator[Mapping[str, Place]]:
    with contextlib.ExitStack() as nodes:
        # A cluster holds only one store, so each BleepStore server gets its own node.
        own = functools.cache(lambda name: nodes.enter_context(databases.Rqlite.running(directory / name)).url)
        yield {f"{METADATA_PREFIX}RAFT_URLS": own}


@contextlib.contextmanager
def _dynamodb(directory: Path) -> Iterator[Mapping[str, Place]]:
    with emulators.dynamodb() as endpoint:
        prefix = f"{METADATA_PREFIX}DYNAMODB"
        any_keys: dict[str, Place] = {"AWS_ACCESS_KEY_ID": lambda _: "any", "AWS_SECRET_ACCESS_KEY": lambda _: "any"}
        yield any_keys | {f"{prefix}_ENDPOINT_URL": endpoint, f"{prefix}_REGION": "us-east-1", f"{prefix}_TABLE": str}


@contextlib.contextmanager
def _firestore(directory: Path) -> Iterator[Mapping[str, Place]]:
    with emulators.firestore() as endpoint:
        prefix = f"{METADATA_PREFIX}FIRESTORE"
        yield {f"{prefix}_ENDPOINT_URL": endpoint, f"{prefix}_PROJECT": "project", f"{prefix}_COLLECTION": str}


@contextlib.contextmanager
def _cosmos(directory: Path) -> Iterator[Mapping[str, Place]]:
    with emulators.cosmos() as connection_string:
        yield {
            f"{METADATA_PREFIX}COSMOS_CONNECTION_STRING": connection_string,
            f"{METADATA_PREFIX}COSMOS_CONTAINER": str,
        }


SERVICES: dict[str, Callable[[Path], Running]] = {
    "redis": _redis,
    "postgres": _postgres,
    "raft": _raft,
    "dynamodb": _dynamodb,
    "firestore": _firestore,
    "cosmos": _cosmos,
}
