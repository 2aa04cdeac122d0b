"""Redis ACL users: the commands listed in the manual are sufficient for the engine."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from bleepstore.metadata.kv.keyspace import Batch, Keyspace
from tests import ROOT
from tests.contract.patience import lift
from tests.support.components import require_python
from tests.support.databases import Redis
from tests.support.ports import free_port

pytestmark = pytest.mark.full

S = b"scope"


@pytest.fixture
def admin(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    package = require_python(Redis.package)
    from bleepstore.metadata.engines import redis as engine

    lift(monkeypatch, engine, "REPLY_MAX_S", "CHECK_MAX_S")
    with Redis.running(tmp_path) as server, package.from_url(server.url) as client:
        yield client


def as_user(admin: Any, *further_rules: str) -> Keyspace:
    """Return a keyspace whose user has the manual's ACL."""
    from bleepstore.metadata.engines.redis import RedisKeyspace

    listed = re.search(r"needs the keys `(.+?)`.+? commands:\s+`(.+?)`", (ROOT / "docs/operate/redis.md").read_text())
    assert listed
    admin.execute_command("ACL", "SETUSER", "app", "on", ">secret", listed[1], *listed[2].split(), *further_rules)
    return RedisKeyspace(f"redis://app:secret@127.0.0.1:{admin.info()['tcp_port']}/1", "bleepstore:")


def keys_of(keyspace: Keyspace) -> list[bytes]:
    return [key for key, _ in keyspace.scan(S, b"a", b"z", 10)]


def test_the_documented_acl_is_sufficient_even_after_a_script_flush(admin: Any) -> None:
    with closing(as_user(admin)) as keyspace:
        keyspace.prepare()
        keyspace.commit(S, Batch({b"a": None}, {b"a": b"1", b"b": b"2"}))
        assert keys_of(keyspace) == [b"a", b"b"]
        admin.script_flush()
        keyspace.commit(S, Batch({}, {b"a": None}))
        assert keys_of(keyspace) == [b"b"]
        assert keyspace.get_many(S, [b"a", b"b"]) == [None, keyspace.get(S, b"b")]
        assert keyspace.check().ok


def test_a_read_only_user_can_read_from_a_replica(admin: Any) -> None:
    with closing(as_user(admin)) as keyspace:
        keyspace.commit(S, Batch({}, {b"a": b"1"}))
    admin.replicaof("127.0.0.1", free_port())
    with closing(as_user(admin, "-@write")) as keyspace:
        assert keys_of(keyspace) == [b"a"]
