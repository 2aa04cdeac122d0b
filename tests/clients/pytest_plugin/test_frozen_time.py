"""`bleepstore.testing.Server` in tests that freeze their own clock."""

from __future__ import annotations

import socket
import struct
import time
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest
import requests
from botocore.config import Config
from botocore.exceptions import ClientError

from bleepstore.testing import Server, client_clock
from tests.support.components import require_python

pytestmark = pytest.mark.full

PAST, FUTURE = datetime(2012, 1, 14, tzinfo=UTC), datetime(2090, 1, 1, tzinfo=UTC)
KEY = {"Bucket": "abc", "Key": "k"}


def freeze_time(moment, **options):
    return require_python("freezegun").freeze_time(moment, **options)


def travel(moment):
    return require_python("time_machine", "time-machine").travel(moment, tick=False)


freezers = pytest.mark.parametrize("freeze", [freeze_time, travel], ids=["freezegun", "time-machine"])
moments = pytest.mark.parametrize("moment", [PAST, FUTURE], ids=["past", "future"])


@pytest.fixture(scope="module")
def shared():
    with Server(sets_environ=False) as server:
        yield server


@pytest.fixture
def server(shared):
    with shared.isolated():
        shared.s3.put_object(Bucket=shared.create_bucket("abc"), Key="k")
        yield shared


@freezers
@moments
def test_signatures_of_any_date_are_verified(server, freeze, moment):
    with freeze(moment):
        for _ in range(4):  # repeated requests take other paths
            server.s3.put_object(**KEY, Body=b"x")
            assert server.s3.get_object(**KEY)["Body"].read() == b"x"
        assert server.client("sts").get_caller_identity()["Arn"]
        with pytest.raises(ClientError, match="SignatureDoesNotMatch"):
            server.client(aws_access_key_id=server.access_key, aws_secret_access_key="wrong").list_buckets()


@freezers
@moments
@pytest.mark.parametrize("version", ["s3", "s3v4"])
@pytest.mark.parametrize("kind", ["url", "form"])
def test_presigned_requests_expire_by_the_clock_of_the_test(server, freeze, moment, version, kind):
    s3 = server.client(config=Config(signature_version=version))
    with freeze(moment) as clock:
        if kind == "url":
            send = partial(requests.get, s3.generate_presigned_url("get_object", KEY, ExpiresIn=60))
        else:
            form = s3.generate_presigned_post(**KEY, ExpiresIn=60)
            send = partial(requests.post, form["url"], form["fields"], files={"file": b"x"})
        for passed_s in (-86_400, 0, 59):
            clock.move_to(moment + timedelta(seconds=passed_s))
            assert send().ok
        clock.move_to(moment + timedelta(seconds=61))
        assert "expired" in send().text
    assert send().ok == (moment is FUTURE)


@pytest.mark.parametrize("hours", [-5, 5])
@pytest.mark.parametrize("version", ["s3", "s3v4"])
def test_a_frozen_time_zone_does_not_expire_a_url(server, version, hours):
    s3 = server.client(config=Config(signature_version=version))
    with freeze_time(PAST, tz_offset=hours):
        assert requests.get(s3.generate_presigned_url("get_object", KEY)).ok


@freezers
@moments
def test_a_server_starts_waits_and_advances_while_the_time_is_frozen(freeze, moment):
    rule = {"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 30}}
    with freeze(moment), Server() as server, server.isolated():
        s3, bucket = server.s3, server.create_bucket("abc")
        s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})
        fault = server.fail("PutObject", delay_s=0.01)
        s3.put_object(**KEY)
        assert fault.hits == 1
        assert PAST < s3.head_object(**KEY)["LastModified"] <= server.now < FUTURE
        url = s3.generate_presigned_url("get_object", KEY)
        server.advance(days=29)
        assert requests.get(url).status_code == 200
        server.advance(days=2)
        assert requests.get(url).status_code == 404


def test_the_real_time_applies_while_the_process_of_the_test_is_suspended(monkeypatch):
    monkeypatch.setattr(client_clock, "REPLY_MAX_S", 0.01)
    of_server, of_test = socket.socketpair()
    with of_server, of_test, travel(PAST):
        clock = client_clock.ClientClock(of_server)
        assert clock.now_s() == clock.now_s() == time.time()
        assert of_test.recv(10) == b"?"
        of_test.sendall(struct.pack("dd", 1, 2))  # the overdue reply, and the next one
        assert clock.now_s() == 2
