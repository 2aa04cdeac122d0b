"""The pytest plugin. Each process of pytest-xdist starts its own server, when a test first needs one."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from bleepstore.testing.server import Server


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("bleepstore_state", "BleepStore's state file, relative to this configuration file")


@pytest.fixture(scope="session")
def bleepstore_settings() -> Mapping[str, object]:
    """The server's settings, such as {"server.region": "eu-west-1"}. Override this fixture to give some."""
    return {}


@pytest.fixture(scope="session")
def bleepstore_session(pytestconfig: pytest.Config, bleepstore_settings: Mapping[str, object]) -> Iterator[Server]:
    """The server, for fixtures with a wider scope than one test. It sets no variables and cleans up nothing."""
    from bleepstore.testing.server import Server

    folder = pytestconfig.inipath.parent if pytestconfig.inipath else pytestconfig.rootpath
    state = pytestconfig.getini("bleepstore_state")
    with Server(folder / state if state else None, bleepstore_settings, sets_environ=False) as server:
        yield server


@pytest.fixture
def bleepstore_server(bleepstore_session: Server) -> Iterator[Server]:
    """The server, with the AWS_ variables pointing to it. The test's buckets, faults and time end with the test."""
    with bleepstore_session.isolated():
        yield bleepstore_session


@pytest.fixture
def s3(bleepstore_server: Server) -> Any:
    """A boto3 client with the root user's keys."""
    return bleepstore_server.s3


@pytest.fixture
def s3_bucket(bleepstore_server: Server) -> str:
    """The name of a new, empty bucket."""
    return bleepstore_server.create_bucket(f"test-{os.urandom(8).hex()}")
