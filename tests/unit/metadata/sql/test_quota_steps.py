"""The SQL form of the quota rule must decide like the Python rule in domain/quotas.py."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product
from pathlib import Path

import apsw
import pytest

from bleepstore.domain import quotas
from bleepstore.domain.errors import QuotaExceeded
from bleepstore.domain.quotas import LIMIT_MAX, NO_LIMITS, Limits
from bleepstore.metadata.sql.execution import PublishRequest, Request
from bleepstore.metadata.sql.quota_steps import exceeds
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.unit.metadata.sqlite.scenarios import BUCKET, OWNER, made_store, new_version, put

LIMITS = (None, 0, 2, LIMIT_MAX)
USED = (0, 1, 2, 3)
CHANGES = (-1, 0, 1, 2)


@pytest.fixture
def store(tmp_path: Path) -> Iterator[SqliteStore]:
    store = made_store(tmp_path)
    store.open()
    yield store
    store.close()


def test_the_sql_condition_is_the_negation_of_the_python_rule() -> None:
    """Try every combination of usage below, at and above a limit with a change that shrinks, keeps or grows it."""
    query = f"""
    SELECT count(*) FROM (SELECT ?3 AS size_bytes, ?4 AS objects) AS used, (SELECT ?5 AS size_bytes, ?6 AS objects) AS more
    WHERE {exceeds("used", "?1", "?2")}
    """
    connection = apsw.Connection(":memory:")
    for case in product(LIMITS, LIMITS, USED, USED, CHANGES, CHANGES):
        is_exceeded = connection.execute(query, case).get == 1
        assert is_exceeded is not quotas.admits(Limits(*case[:2]), case[2:4], case[4:]), case
    connection.close()


@pytest.mark.parametrize("is_simple", [False, True], ids=["mutation", "simple write"])
@pytest.mark.parametrize(
    ("bucket_limits", "user_limits", "blamed"),
    [
        (Limits(max_bytes=3), NO_LIMITS, None),
        (Limits(max_objects=0), NO_LIMITS, None),
        (NO_LIMITS, Limits(max_bytes=3), OWNER),
        (Limits(4, 1), Limits(max_objects=0), OWNER),
        (Limits(max_objects=0), Limits(max_bytes=3), None),
    ],
    ids=["bucket bytes", "bucket objects", "user bytes", "user objects", "both"],
)
def test_a_rejected_write_raises_the_same_error_as_the_python_rule(
    store: SqliteStore, bucket_limits: Limits, user_limits: Limits, blamed: str | None, is_simple: bool
) -> None:
    store.put_document(BUCKET, quotas.DOCUMENT, quotas.dump(bucket_limits), "op")
    store.limit_user(OWNER, user_limits)
    request: Request = PublishRequest(new_version("k", b"four"), None, "op") if is_simple else put("k", b"four")
    with pytest.raises(QuotaExceeded) as raised:
        store.submit(request)
    assert raised.type is type(quotas.error_for(blamed))
