"""The limit on the number of uploads under a quota, and the room that expired uploads leave."""

from __future__ import annotations

import pytest

from bleepstore.core.buckets import quotas
from bleepstore.core.gc.sweep import Sweeper
from bleepstore.domain.errors import QuotaExceeded
from bleepstore.domain.quotas import Limits
from bleepstore.domain.types import Upload
from tests.unit.core.world import BUCKET, OWNER, World


@pytest.mark.parametrize("whose", ["bucket", "user"])
def test_only_a_limit_on_bytes_limits_the_number_of_uploads(whose: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(quotas, "UPLOADS_MAX", 2)
    world = World()

    def begin_under(limits: Limits) -> None:
        if whose == "bucket":
            quotas.set_bucket_quota(world.store, BUCKET, *limits)
        else:
            world.metadata.limit_user("ann", limits)
        quotas.require_room_for_upload(world.store, world.metadata.bucket(BUCKET), "ann")
        world.metadata.create_upload(Upload(world.op(), BUCKET, "k", OWNER, OWNER, 0, writer="ann"), world.op())

    begin_under(Limits(100))
    begin_under(Limits(100))
    with pytest.raises(QuotaExceeded, match=f"A {whose} with a quota can have at most 2 unfinished"):
        begin_under(Limits(100))
    begin_under(Limits(max_objects=1))


def test_an_expired_upload_frees_its_room() -> None:
    world = World()
    quotas.set_bucket_quota(world.store, BUCKET, 3, None)
    world.upload("k", [b"one"])
    with pytest.raises(QuotaExceeded):
        world.put_inline("object", b"two")
    world.later(8 * 86_400)
    assert Sweeper(world.store, "test").run_once().uploads_expired == 1
    world.put_inline("object", b"two")
