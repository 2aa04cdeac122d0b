"""A user's quota also limits what the user has written that is now in a trash."""

import pytest

from bleepstore.core.buckets import quotas
from bleepstore.core.trash import entries
from bleepstore.domain.errors import UserQuotaExceeded
from bleepstore.domain.quotas import Limits
from tests.unit.core.world import OWNER

BODY = bytes(40)


@pytest.fixture(autouse=True)
def limited(bench):
    bench.metadata.limit_user(OWNER, Limits(max_bytes=100))


def test_uploads_are_refused_while_the_entries_of_all_buckets_exceed_the_quota(bench):
    first = bench.bucket
    for _ in range(3):
        bench.put("k", BODY)
    bench.create(is_versioned=False)
    for _ in range(2):
        bench.put("k", BODY)
    for upload in (bench.put, bench.append, bench.upload):
        with pytest.raises(UserQuotaExceeded, match="trash holds 120 B that this user has written"):
            upload("k", b"x")
    with pytest.raises(UserQuotaExceeded):
        quotas.require_room(bench.store, bench.pair.bucket, "k", OWNER, 1)
    quotas.require_room(bench.store, bench.pair.bucket, "k", "b" * 64, 1)
    bench.delete("k")
    assert (bench.lost(), bench.metadata.user_quota(OWNER).size_bytes) == ([("k", BODY)] * 2, len(BODY))
    bench.bucket = first
    entries.empty(bench.store, bench.pair, entries.Selection(), list, is_dry_run=False)
    bench.put("k", BODY)


def test_renames_do_not_use_up_the_writers_quota(bench):
    bench.put("0", BODY)
    for number in range(5):
        bench.rename(str(number), str(number + 1))
    bench.put("k", BODY)
    assert len(bench.lost()) == 5
