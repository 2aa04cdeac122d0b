"""Fixtures for the S3 tests: shared servers, or the running store that BLEEPSTORE_ENDPOINT names.

The variable applies only if all paths on the command line are in this directory. A test then runs if it gets its server
from the `server` or `crowd` fixture and uses none of LOCAL_FIXTURES. endpoint.py describes when such a test is still
skipped.
"""

from __future__ import annotations

import base64
import hashlib
import json
import os
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from bleepstore.domain.names import canonical_id
from tests.api.s3 import on_cluster, on_gateway, raw
from tests.api.s3.endpoint import FIRST_REGION, URL, Endpoint, Unusable
from tests.api.s3.naming import fresh_name
from tests.conftest import StartServer
from tests.support.servers import RunningServer, boto_client

ENDPOINT = pytest.StashKey[Endpoint]()
LOCAL_FIXTURES = {"start_server", "shared_server", "tmp_path"}


@dataclass(frozen=True)
class Person:
    """A user's canonical id and keys, with a boto3 client that signs with those keys."""

    id: str
    keys: tuple[str, str]
    s3: Any


@dataclass(frozen=True)
class Crowd:
    """The users of a server. An external endpoint has a single user, who acts as both root and alice."""

    server: RunningServer
    root: Person
    alice: Person
    _bob: Person | None = field(default=None, repr=False)

    @property
    def bob(self) -> Person:
        return self._bob or pytest.skip("needs a second user")

    def request(
        self, method: str, target: str, body: bytes = b"", *, by: Person | None = None, **options: Any
    ) -> raw.Reply:
        """Send a raw request. It is anonymous unless `by` is given."""
        keys = None if by is None else by.keys
        return raw.request(self.server, method, target, body, keys=keys, is_anonymous=by is None, **options)

    def signer(self, person: Person) -> Any:
        """Return a client that presigns with Signature Version 4."""
        region = raw.region_of(self.server)
        return boto_client(self.server.endpoint, *person.keys, signature_version="s3v4", region=region)


def ring(*names: str) -> str:
    """Return a value for BLEEPSTORE_ENCRYPTION_KEYS."""
    return ",".join(f"{name}:{base64.b64encode(hashlib.sha256(name.encode()).digest()).decode()}" for name in names)


def customer_key(letter: bytes) -> dict[str, str]:
    """Return the parameters for SSE-C. They are encoded here, because boto3 does that for only some operations."""
    key = letter * 32
    return {
        "SSECustomerAlgorithm": "AES256",
        "SSECustomerKey": base64.b64encode(key).decode(),
        "SSECustomerKeyMD5": base64.b64encode(hashlib.md5(key).digest()).decode(),
    }


def pytest_configure(config: pytest.Config) -> None:
    if on_gateway.VARIABLE in os.environ:
        config.pluginmanager.register(on_gateway.Refusals())
    paths = [(config.invocation_params.dir / each.partition("::")[0]).resolve() for each in config.args]
    if os.environ.get(URL) and paths and all(path.is_relative_to(Path(__file__).resolve().parent) for path in paths):
        try:
            config.stash[ENDPOINT] = Endpoint.from_environment()
            config.stash[ENDPOINT].probe()
        except Unusable as error:
            raise pytest.UsageError(str(error)) from None


def pytest_report_header(config: pytest.Config) -> list[str]:
    found = config.stash.get(ENDPOINT, None)
    return [f"endpoint: {found.endpoint}, region {found.region}, buckets {found.prefix}*"] if found else []


def pytest_collection_modifyitems(config: pytest.Config, items: list[Any]) -> None:
    def is_local(item: Any) -> bool:
        return "endpoint" not in item.fixturenames or not LOCAL_FIXTURES.isdisjoint(item.fixturenames)

    def is_omitted(item: Any) -> bool:
        if ENDPOINT in config.stash:
            return is_local(item)
        if on_gateway.VARIABLE in os.environ:
            return not on_gateway.runs_there(item.fixturenames)
        return on_cluster.VARIABLE in os.environ and not on_cluster.runs_there(item.fixturenames)

    config.hook.pytest_deselected(items=[item for item in items if is_omitted(item)])
    items[:] = [item for item in items if not is_omitted(item)]


@pytest.fixture(scope="session")
def shared_server(shared_server: StartServer, tmp_path_factory: pytest.TempPathFactory) -> Iterator[StartServer]:
    """The fixture of tests/conftest.py, unless the run uses gateways or clusters."""
    if on_gateway.VARIABLE in os.environ:
        yield on_gateway.sharing(shared_server, lambda: tmp_path_factory.mktemp("root"))
        return
    condition = os.environ.get(on_cluster.VARIABLE)
    if condition is None:
        yield shared_server
        return
    with on_cluster.SharedClusters(condition, lambda: tmp_path_factory.mktemp("cluster")) as clusters:
        yield clusters.share


@pytest.fixture(scope="session")
def endpoint(pytestconfig: pytest.Config) -> Iterator[Endpoint | None]:
    """The store that BLEEPSTORE_ENDPOINT names, or None if the tests start their own servers."""
    found = pytestconfig.stash.get(ENDPOINT, None)
    if found is None:
        yield None
        return
    with found.guarded():
        yield found
        if left := found.remove(found.client(), found.created):
            pytest.fail("\n".join(["These buckets are left. Please remove them:", *left]), pytrace=False)


@pytest.fixture(autouse=True)
def _remove_buckets(request: pytest.FixtureRequest) -> Iterator[None]:
    """Remove a test's buckets from an endpoint when it ends: some are public, and a store may limit their number."""
    found = request.config.stash.get(ENDPOINT, None)
    before = set(found.created) if found else set()
    yield
    if found and (new := found.created - before):
        found.remove(found.client(), new)


@pytest.fixture(scope="session")
def server(request: pytest.FixtureRequest, endpoint: Endpoint | None) -> Any:
    """The shared server with the default settings and two workers, or the endpoint."""
    return endpoint or request.getfixturevalue("shared_server")(workers=2)


@pytest.fixture(scope="session")
def s3(server: RunningServer) -> Any:
    return server.client()


@pytest.fixture
def bucket(s3: Any) -> str:
    name = fresh_name()
    s3.create_bucket(Bucket=name)
    return name


@pytest.fixture
def first_region(endpoint: Endpoint | None) -> None:
    """Skip a test of behaviour specific to us-east-1 if the endpoint is in another region."""
    if endpoint and endpoint.region != FIRST_REGION:
        pytest.skip(f"needs the region {FIRST_REGION}")


@pytest.fixture(scope="session")
def crowd(request: pytest.FixtureRequest, endpoint: Any) -> Crowd:
    """root, alice and bob on a dedicated shared server, or the endpoint's user. Tests must use unique bucket names."""
    if endpoint:
        user = Person(endpoint.owner_id, (endpoint.access_key, endpoint.secret_key), endpoint.client())
        return Crowd(endpoint, user, user)
    users = [
        {"name": name, "id": canonical_id(name), "access_key": f"{name}-access-key", "secret_key": f"{name}-secret-key"}
        for name in ("alice", "bob")
    ]
    server = request.getfixturevalue("shared_server")(environ={"BLEEPSTORE_AUTH_USERS": json.dumps(users)})
    people = [_person(server, user["id"], user["access_key"], user["secret_key"]) for user in users]
    return Crowd(server, _person(server, canonical_id("root"), server.access_key, server.secret_key), *people)


@pytest.fixture(scope="session")
def encrypting(shared_server: StartServer) -> RunningServer:
    """A shared server with the master keys "first" and "second". It encrypts only on request."""
    return shared_server(
        environ={"BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false", "BLEEPSTORE_ENCRYPTION_KEYS": ring("first", "second")}
    )


def _person(server: RunningServer, id_: str, access_key: str, secret_key: str) -> Person:
    return Person(id_, (access_key, secret_key), boto_client(server.endpoint, access_key, secret_key))
