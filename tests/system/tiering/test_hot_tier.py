"""The size of the hot tier of a real server (T-05), and how reads refill it."""

from __future__ import annotations

import random
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import cycle

import pytest

from bleepstore.tiering.refills import REFILL_WAIT_MAX_BYTES
from tests.support.disks import mount_tmpfs, unmount
from tests.support.waiting import wait_until
from tests.system.tiering.conftest import BUCKET, on_both_colds, on_every_site

pytestmark = pytest.mark.full

MIB = 1 << 20


@on_every_site
@pytest.mark.parametrize("total_mib", [192, pytest.param(1_024, marks=pytest.mark.nightly)])
def test_a_hot_tier_of_64_mib_keeps_its_size_while_far_more_passes_through(site, total_mib):
    """T-05. Each node of a cluster has a copy of the hot tier, and takes a share of the requests."""
    site.start(workers=2, hot_max_bytes="64MiB")
    # The writers are faster than the service.
    clients = cycle([each.client(retries={"total_max_attempts": 100}) for each in site.servers])
    block = random.Random(1).randbytes(2 * MIB)

    def hot_bytes():
        total = 0
        for path in site.hot_files():  # the files that still exist after the listing have all existed at once
            with suppress(FileNotFoundError):
                total += path.stat().st_size
        return total / len(site.servers)

    def write(number):
        next(clients).put_object(Bucket=BUCKET, Key=str(number), Body=block[number : number + MIB])
        return hot_bytes() if number % 8 == 0 else 0

    def read(number):
        assert next(clients).get_object(Bucket=BUCKET, Key=str(number))["Body"].read() == block[number : number + MIB]
        return hot_bytes() if number % 8 == 0 else 0

    # The limit omits the four requests in progress and a blob that is being evicted. Each worker may also admit one
    # upload before it learns that the tier is full.
    allowed_mib = 64 + 4 + 1 + 2 * len(site.servers)
    with ThreadPoolExecutor(4) as pool:
        for action in (write, read):
            assert 32 * MIB < max(pool.map(action, range(total_mib))) <= allowed_mib * MIB


def test_an_upload_that_does_not_fit_on_the_disk_causes_evictions(site):
    (disk := site.folder / "hot").mkdir()
    mount_tmpfs(disk, "64m")
    try:
        site.gateway["BLEEPSTORE_STORAGE_LOCAL_ROOT_DIR"] = str(disk)
        site.start()
        site.s3 = site.server.client(retries={"total_max_attempts": 12})
        for number in range(30):
            site.put(str(number), bytes(MIB))
        site.settle()
        site.put("large", bytes(30 * MIB))
        assert site.get("0") == bytes(MIB)
    finally:
        site.server.kill9()
        unmount(disk)


def test_many_readers_in_several_workers_cause_one_download(site):
    data = random.Random(1).randbytes(8 * MIB)
    site.start(workers=2)
    site.put("key", data)
    site.settle()
    site.hot_files()[0].unlink()
    site.proxy.clear()
    with ThreadPoolExecutor(10) as pool:
        ranges = pool.map(lambda at: site.get("key", Range=f"bytes={at}-{at + 9}"), range(0, 200, 10))
        assert b"".join(ranges) == data[:200]
    assert site.proxy.count("GET", "/blobs/") == 1


@on_both_colds
def test_a_large_blob_is_refilled_in_the_background_but_not_by_fsck(site):
    data = bytes(range(256)) * (REFILL_WAIT_MAX_BYTES // 256 + 1)
    site.start()
    site.put("key", data)
    site.settle()
    site.hot_files()[0].unlink()
    assert "errors 0" in site.run("fsck")
    assert site.hot_files() == []
    assert site.get("key", Range="bytes=-3") == data[-3:]
    assert wait_until(site.hot_files, "the refill")[0].read_bytes() == data
