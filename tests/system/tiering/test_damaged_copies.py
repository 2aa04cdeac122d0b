"""The cold copy takes the place of a damaged hot copy."""

from __future__ import annotations

import random

import pytest

from bleepstore.core.integrity.readers import STEP_BYTES
from tests.api.s3.kinds import CUSTOMER
from tests.support import gateways
from tests.support.damage import download, flip, put_damaged
from tests.support.waiting import wait_until
from tests.system.tiering.conftest import BUCKET, on_both_colds

pytestmark = pytest.mark.full

LONG = random.Random(1).randbytes(2 * STEP_BYTES)
SHORT = LONG[:100_000]


def shipped(site, key, data, **more):
    before = set(site.hot_files())
    site.s3.put_object(Bucket=BUCKET, Key=key, Body=data, **more)
    site.settle()
    (path,) = set(site.hot_files()) - before
    return path


@on_both_colds
def test_reads_the_scrub_and_a_backup_repair_the_hot_copy(site):
    site.start()
    for data in (LONG, SHORT):
        for more in ({}, CUSTOMER):
            path = shipped(site, f"{len(data)}-{len(more)}", data, **more)
            stored = path.read_bytes()
            flip(path)
            assert site.get(f"{len(data)}-{len(more)}", **more) == data
            assert path.read_bytes() == stored
    shipped(site, "truncated", SHORT).write_bytes(b"")
    assert site.get("truncated") == SHORT
    (evicted := shipped(site, "evicted", SHORT)).unlink()
    for words in (["scrub"], ["backup", str(site.folder / "backups")]):
        flip(path)
        site.run(*words)
        assert (path.read_bytes(), evicted.exists()) == (stored, False)


def test_a_damaged_blob_without_a_cold_copy_is_kept_and_not_shipped(site):
    site.start(environ={})
    path = put_damaged(site.s3, site.server.data_dir, Bucket=BUCKET, Key="key", Body=SHORT)
    site.server.terminate()
    site.start()
    wait_until(lambda: "tier.blob_lost" in site.server.log(), "the shipper")
    assert download(site.s3, BUCKET, "key") is None
    assert f"damaged: {BUCKET}/key" in site.run("scrub", code=3)
    assert path.exists()
    assert path.name not in str(site.cold.list_objects_v2(Bucket=gateways.BUCKET, Prefix=site.prefix))
