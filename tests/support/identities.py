"""Changes a running server's identities from the test process, in the same way as another worker would."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from bleepstore.core.identities.sessions import Ties
from bleepstore.domain.identities import Actor, Role
from tests.support.servers import RunningServer

if TYPE_CHECKING:
    from bleepstore.core.identities.directory import Identities

BY = Actor("root")


@contextmanager
def identities_of(server: RunningServer) -> Iterator[Identities]:
    """Yield the server's identities. Its metadata store stays open until the block ends."""
    from bleepstore import build_store
    from bleepstore.config import load_config

    keys = {"BLEEPSTORE_AUTH_ACCESS_KEY": server.access_key, "BLEEPSTORE_AUTH_SECRET_KEY": server.secret_key}
    store = build_store(load_config({"data_dir": str(server.data_dir)}, {**keys, **server.environ}))
    store.metadata.open()
    try:
        yield store.identities()
    finally:
        store.metadata.close()


def ties_to(role: Role | None) -> Ties:
    """Return the ties of a session that no user has started."""
    return Ties("", "", "", None, may_call_iam=False, role_id=role.id if role else "", inherited=0)
