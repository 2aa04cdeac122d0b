"""Fills a server with many users, faster than the IAM API could."""

from __future__ import annotations

from typing import Any

from bleepstore import build_store
from bleepstore.config import load_config
from bleepstore.domain.identities import Kind, User, new_id
from bleepstore.metadata.features.identities import IDENTITY_EDITS_MAX, IdentityEdit
from tests.api.iam.conftest import Account
from tests.support.servers import RunningServer

USERS = 10_000


def with_users(server: RunningServer) -> Any:
    """Write users directly to the metadata, and return the root user's IAM client.

    Creating each user with a request would take minutes.
    """
    environ = {name: value for name, value in server.environment().items() if name.startswith("BLEEPSTORE_AUTH")}
    store = build_store(load_config({"data_dir": str(server.data_dir)}, environ))
    store.metadata.open()
    try:
        for at in range(0, USERS, IDENTITY_EDITS_MAX):
            users = [User(name=f"u{n:05d}", id=new_id(Kind.USER)) for n in range(at, at + IDENTITY_EDITS_MAX)]
            edits = [IdentityEdit(Kind.USER, user.name, None, user.dump()) for user in users]
            assert store.metadata.change_identities(edits)
    finally:
        store.metadata.close()
    return Account(server, None).client(server.access_key, server.secret_key)
