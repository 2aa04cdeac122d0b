"""A real server or cluster with a cold tier that fails, and with kills (T-02 to T-04, T-07)."""

from __future__ import annotations

import os
import random
import re
import shutil
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from urllib.error import HTTPError
from urllib.request import Request, urlopen

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import BotoCoreError, ClientError

from bleepstore import runtime
from bleepstore.bootstrap.store_factory import build_store
from bleepstore.config import load_config
from bleepstore.domain.errors import S3Error
from bleepstore.tiering.history import route
from bleepstore.tiering.shipper import Shipper
from bleepstore.tiering.tier import Tier
from tests.support import fault_proxy, tiers
from tests.support.damage import flip
from tests.support.fault_proxy import ALWAYS, Fault
from tests.support.jobs import client
from tests.support.origins import Attached, with_origins, write_files
from tests.support.process_tree import pidfd_open, tree
from tests.support.waiting import PATIENCE_S, wait_until
from tests.system.reliability import aftermath
from tests.system.reliability.crashes.storm import Plan, Storm
from tests.system.tiering.conftest import BUCKET, in_both_modes, on_both_colds, on_every_site
from tests.system.tiering.kill_points import FIRST_RUN, KILL_POINTS, MIB, body, put_unless_stuck

pytestmark = pytest.mark.full


@pytest.mark.parametrize("seed", [0, *(pytest.param(each, marks=pytest.mark.nightly) for each in range(1, 20))])
def test_a_kill_at_any_request_of_the_shipper_loses_nothing(site, seed):
    """T-02."""
    site.start(environ={})  # a store with an object accepts writes before it has read its cold tier
    written = {"first": body("first")}
    site.put("first", written["first"])
    site.server.kill9()
    site.server.environ = tiers.tiered(site.gateway, hot_max_bytes=2 * MIB)
    for number, (method, target) in enumerate(KILL_POINTS):
        if number >= FIRST_RUN:
            site.server.start()
            site.settle()
        fault = site.proxy.add(Fault(fault_proxy.swallow_and_hang, method, (target,), ALWAYS))
        if number <= FIRST_RUN:
            site.server.restart()
        for key in (f"{seed}-{number}-{each}" for each in range(3)):
            if put_unless_stuck(site, key, fault):
                written[key] = body(key)
        wait_until(lambda: fault.met, f"{method} {target}")  # noqa: B023 - called at once
        site.server.kill9()
        site.proxy.clear()
    site.assert_rebuilds_exactly()
    assert site.contents() == written


@on_both_colds
def test_a_kill_storm_loses_nothing(site):
    """T-02, at random moments."""
    site.start(workers=2)
    storm = Storm(site.server, Plan(uptime_s=(2.0, 3.0), cycles_min=4, writes_min=400))
    assert storm.run().tally.complaints == []
    site.run("sweep", *aftermath.NO_GRACE)
    site.assert_rebuilds_exactly()
    assert aftermath.complaints_of_listing(site.server, storm.history) == []
    assert "errors 0" in site.run("fsck")


@on_every_site
def test_writes_go_on_during_an_outage_until_the_lag_is_at_its_limit(site):
    """T-03."""
    site.start(hot_max_bytes=30 * MIB, lag_max_bytes=19 * MIB)
    written = {str(number): body(number, MIB) for number in range(29)}
    for number, (key, data) in enumerate(written.items()):
        if number == 10:
            site.settle()
            site.proxy.go_away()
        site.put(key, data)
    assert site.metrics()["lag_bytes"] >= 19 * MIB
    for data in (bytes(MIB), b"inline"):
        with pytest.raises(ClientError, match="SlowDown.*cold tier"):
            site.put("refused", data)
    assert site.get("28") == written.pop("28")
    site.s3.delete_object(Bucket=BUCKET, Key="28")
    site.run("healthcheck", "--port", str(site.server.port))
    assert "lag at its limit" in site.run("tier", "status", code=1)
    assert "are not shipped" in site.run("tier", "flush", "--timeout", "0", code=1)
    site.proxy.come_back()
    site.settle()
    site.put("28", written.setdefault("28", b"again"))
    assert site.contents() == written


@on_both_colds
def test_with_ack_cold_a_write_that_is_not_shipped_is_not_acknowledged(site):
    site.start()
    site.proxy.go_away()
    site.server.environ = tiers.tiered(site.gateway, ack="cold", ack_timeout_s=1)
    site.server.restart()
    with pytest.raises(ClientError, match="ServiceUnavailable.*has not confirmed"):
        site.put("key", b"data")
    assert site.get("key") == b"data"
    request = AWSRequest("GET", f"{site.server.endpoint}/?Action=CreateUser&UserName=ann&Version=2010-05-08")
    SigV4Auth(Credentials(site.server.access_key, site.server.secret_key), "iam", "us-east-1").add_auth(request)
    with pytest.raises(HTTPError, match="503"):
        urlopen(Request(request.url, headers=dict(request.headers)))
    assert [user["UserName"] for user in client(site.server, "iam").list_users()["Users"]] == ["ann"]


def test_with_ack_cold_a_detach_waits_until_the_cold_tier_has_the_copies(site, tmp_path):
    files = {key: body(key) for key in "abcd"}
    origins = with_origins(nas=write_files(tmp_path / "nas", files))
    site.start(environ=tiers.tiered(site.gateway, ack="cold", ack_timeout_s=3_600) | origins)
    scans = Attached(site.server, "scans").attach("nas")
    scans.run("take-over")
    released = threading.Event()
    held = Fault(lambda each: (released.wait(), fault_proxy.passing(each)), "PUT", times=ALWAYS)
    held.least_bytes = min(map(len, files.values()))
    site.proxy.add(held)
    with ThreadPoolExecutor() as pool:
        try:
            detach = pool.submit(scans.run, "detach")
            scans.wait_for(lambda status: status["activity"] == "waiting for the cold tier")
        finally:
            released.set()
    assert detach.result()["state"] == "detached"

    shutil.rmtree(tmp_path / "nas")
    site.lose_machine()
    Attached(site.server, "scans").assert_serves(files)


def test_with_ack_cold_no_write_that_needs_a_lost_blob_is_acknowledged(site):
    site.start(ack="cold", ack_timeout_s=3_600)
    upload = {"Bucket": BUCKET, "Key": "parts"}
    upload["UploadId"] = site.s3.create_multipart_upload(**upload)["UploadId"]
    released = threading.Event()
    slow = site.proxy.add(Fault(lambda each: (released.wait(), fault_proxy.passing(each)), "PUT", (".segment",)))
    with ThreadPoolExecutor(3) as pool:
        try:
            pool.submit(site.put, "earlier", b"")
            wait_until(lambda: slow.met, "the shipper")
            put = pool.submit(site.put, "key", body("key"))
            part = pool.submit(site.s3.upload_part, **upload, PartNumber=1, Body=body("part"))
            (listed,) = wait_until(lambda: site.s3.list_parts(**upload).get("Parts"), "the part")
            wait_until(lambda: "key" in site.contents(), "the object")
            for path in site.hot_files():
                flip(path)
        finally:
            released.set()
    parts = {"Parts": [{"PartNumber": 1, "ETag": listed["ETag"]}]}
    for write in (
        put.result,
        part.result,
        lambda: site.s3.complete_multipart_upload(**upload, MultipartUpload=parts),
        lambda: site.s3.copy_object(Bucket=BUCKET, Key="copy", CopySource=f"{BUCKET}/key"),
    ):
        with pytest.raises(ClientError, match="stored data was lost"):
            write()
    site.put("key", body("key"))
    site.s3.delete_object(Bucket=BUCKET, Key="copy")


def test_a_stop_that_leaves_writes_unshipped_says_so(site):
    site.proxy.add(Fault(fault_proxy.hang, "PUT", times=ALWAYS))
    site.gateway["BLEEPSTORE_SERVER_SHUTDOWN_TIMEOUT_S"] = "3"
    site.start()
    site.server.terminate()
    assert "tier.not_flushed" in site.server.log()


@in_both_modes
def test_reads_from_a_hanging_service_do_not_hold_up_writes(site):
    site.start()
    keys = [str(number) for number in range(runtime.DISK_THREADS + 1)]
    for key in keys:
        site.put(key, body(key))
    site.settle()
    for path in site.hot_files():
        path.unlink()
    released = threading.Event()
    fault = Fault(lambda exchange: (released.wait(), fault_proxy.passing(exchange)), "GET", ("/blobs/",), len(keys))
    site.proxy.add(fault)
    site.s3 = site.server.client(max_pool_connections=50)
    with ThreadPoolExecutor(len(keys)) as pool:
        try:
            reads = pool.map(site.get, keys)
            wait_until(lambda: fault.met == len(keys), "more reads than the disk has threads")
            site.put("new", body("new"))
            assert site.get("new") == body("new")
        finally:
            released.set()
        assert list(reads) == list(map(body, keys))


@in_both_modes
def test_no_wrong_byte_passes_a_service_that_spoils_a_fifth_of_its_transfers(site):
    """T-04."""
    dice = random.Random(1)
    for method, spoil in (("PUT", fault_proxy.spoil_upload), ("GET", fault_proxy.spoil_download)):
        action = fault_proxy.sometimes(0.2, (spoil, fault_proxy.swallow, fault_proxy.answer(500)), dice)
        for target in ("/blobs/", ".segment", ".checkpoint"):
            site.proxy.add(Fault(action, method, (target,), ALWAYS))
    site.start()
    written = {str(number): body(number) for number in range(100)}
    for key, data in written.items():
        site.put(key, data)
    site.settle()
    for path in site.hot_files():
        path.unlink()
    for key, data in written.items():
        with suppress(ClientError, BotoCoreError):  # four faults in a row are an error, but never wrong bytes
            assert site.get(key, Range="bytes=1-") == data[1:]
    site.proxy.clear()
    assert site.contents() == written
    site.assert_rebuilds_exactly()
    assert site.contents() == written


@on_every_site
def test_a_second_shipper_leaves_no_gap(site):
    """T-07. This shipper ignores the lock or the lease that would exclude it."""
    site.start(ack="cold", ack_timeout_s=3_600)
    store = build_store(load_config({"data_dir": str(site.server.data_dir)}, site.server.environment()))
    store.metadata.open()
    store.storage.open()
    try:
        tier, marks = Tier.of(store), []
        written = {str(number): body(number) for number in range(100)}
        with ThreadPoolExecutor(4) as pool:
            writes, shipper = [pool.submit(site.put, *each) for each in written.items()], Shipper(tier)
            while not marks or not all(each.done() for each in writes):
                with suppress(S3Error):
                    shipper.step()
                state = tier.log.state()
                route(tier.cold.files(), state.timeline, state.hwm)
                marks.append(state.hwm)
    finally:
        store.storage.close()
        store.metadata.close()
    assert marks == sorted(marks)
    site.assert_rebuilds_exactly()
    assert site.contents() == written


def test_the_shipper_is_restarted_and_ends_with_the_master(site):
    def shippers():
        return [int(pid) for pid in re.findall(r"shipper.started.*pid=(\d+)", site.server.log())]

    site.start()
    site.settle()
    os.kill(shippers()[0], signal.SIGKILL)
    site.put("key", b"data")
    site.settle()
    assert shippers()[1] in tree(site.server.pid)
    ended = pidfd_open(shippers()[1])
    site.server.process.kill()
    runtime.wait_for_socket(ended, PATIENCE_S, is_write=False)
    os.close(ended)
