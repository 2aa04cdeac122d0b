"""A dedicated server for the security tests, so that no other test changes the state that they compare."""

from __future__ import annotations

import json
import secrets
from typing import Any

import pytest

from bleepstore.domain.names import canonical_id
from tests.api.security.auth_matrix import Scene
from tests.conftest import StartServer
from tests.support.servers import RunningServer
from tests.support.signing import Keys

USERS = ("alice", "bob")


def user_keys(name: str) -> Keys:
    return Keys(f"{name}-access-key", f"{name}-secret-key")


def users_setting() -> str:
    users = [(name, user_keys(name)) for name in USERS]
    return json.dumps([
        {"name": name, "id": canonical_id(name), "access_key": keys.access_key, "secret_key": keys.secret_key}
        for name, keys in users
    ])  # fmt: skip


@pytest.fixture(scope="session")
def guarded(shared_server: StartServer) -> RunningServer:
    """A server with two workers and the users root, alice and bob."""
    # The long grace period stops the sweep from deleting files that tests count before and after a request.
    environ = {"BLEEPSTORE_AUTH_USERS": users_setting(), "BLEEPSTORE_STORAGE_GARBAGE_GRACE_S": "86400"}
    return shared_server(workers=2, environ=environ)


@pytest.fixture(scope="session")
def root(guarded: RunningServer) -> Keys:
    return Keys(guarded.access_key, guarded.secret_key)


@pytest.fixture(scope="session")
def client(guarded: RunningServer) -> Any:
    return guarded.client()


@pytest.fixture
def scene(guarded: RunningServer, client: Any) -> Scene:
    return make_scene(guarded, client)


def make_scene(server: RunningServer, client: Any) -> Scene:
    """Create a bucket with an object and an open upload that has one part."""
    bucket = f"scene-{secrets.token_hex(8)}"
    client.create_bucket(Bucket=bucket)
    client.put_object(Bucket=bucket, Key="there", Body=b"as it was")
    upload_id = client.create_multipart_upload(Bucket=bucket, Key="there")["UploadId"]
    client.upload_part(Bucket=bucket, Key="there", UploadId=upload_id, PartNumber=1, Body=b"a part as it was")
    return Scene(server.port, Keys(server.access_key, server.secret_key), bucket, "there", upload_id)
