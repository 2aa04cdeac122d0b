"""Runs the metadata contract on Redis."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.contract.keyed import KeyedContract, Make
from tests.contract.patience import lift
from tests.contract.suites import full_or_nightly
from tests.support import databases

pytestmark = pytest.mark.full


@pytest.fixture(scope="session")
def redis_server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with databases.Redis.running(tmp_path_factory.mktemp("redis")) as server:
        yield server.url


class TestRedis(KeyedContract):
    suite_of = staticmethod(full_or_nightly)

    @pytest.fixture
    def make(self, redis_server: str, monkeypatch: pytest.MonkeyPatch) -> Make:
        import redis

        from bleepstore.metadata.engines import redis as engine
        from bleepstore.metadata.engines.redis import INLINE_MAX_BYTES, RedisKeyspace, RedisStore

        lift(monkeypatch, engine, "REPLY_MAX_S", "CHECK_MAX_S")
        redis.Redis.from_url(redis_server).flushdb()
        return lambda: RedisStore(RedisKeyspace(redis_server), inline_max_bytes=INLINE_MAX_BYTES)
