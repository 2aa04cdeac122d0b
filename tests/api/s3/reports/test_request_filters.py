"""Metrics configurations count the requests that their filters select. Source: specs/reports.md."""

from __future__ import annotations

from collections import Counter
from typing import Any

import pytest

from tests.api.s3.endpoint import own_server_only
from tests.api.s3.naming import refusal
from tests.api.s3.report_files import put_metrics
from tests.conftest import StartServer
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import eventually
from tests.system.reliability.counting import samples, scrape
from tests.system.server.wire import Wire, get

pytestmark = own_server_only  # another store need not serve /metrics


def counted(server: RunningServer, family: str, bucket: str) -> dict[str, float]:
    """Return a bucket's samples, keyed by their other label values: "FILTER STATUS TYPE"."""
    found = samples(scrape(server), f"bleepstore_filter_{family}").items()
    return {" ".join(value for _, value in labels[1:]): number for labels, number in found if labels[0][1] == bucket}


def test_each_filter_counts_its_own_requests(server: RunningServer, s3: Any, bucket: str) -> None:
    tag = {"Key": "team", "Value": "a"}
    put_metrics(s3, bucket, "prefix", Filter={"Prefix": "in/"})
    put_metrics(s3, bucket, "both", Filter={"And": {"Prefix": "in/", "Tags": [tag]}})
    put_metrics(s3, bucket, "whole")
    for key, tags in (("in/tagged", "team=a&b=c"), ("in/other", "team=b"), ("out", "team=a")):
        s3.put_object(Bucket=bucket, Key=key, Body=b"12345", Tagging=tags)
        s3.get_object(Bucket=bucket, Key=key)["Body"].read()
    s3.list_objects_v2(Bucket=bucket, Prefix="in/")
    refusal(s3.head_object, Bucket=bucket, Key="in/missing")
    refusal(boto_client(server.endpoint, server.access_key, "wrong").delete_object, Bucket=bucket, Key="in/other")
    assert counted(server, "requests_total", bucket) == {
        "both 2xx put": 1, "both 2xx get": 1,
        "prefix 2xx put": 2, "prefix 2xx get": 2, "prefix 4xx head": 1, "prefix 4xx delete": 1,
        "whole 2xx put": 3, "whole 2xx get": 3, "whole 4xx head": 1, "whole 4xx delete": 1, "whole 2xx list": 1,
    }  # fmt: skip
    assert counted(server, "received_bytes_total", bucket)["both"] == 5
    assert eventually(lambda: counted(server, "duration_seconds_count", bucket)["both"] == 2)
    assert counted(server, "sent_bytes_total", bucket)["both"] == 5


def test_reads_are_counted_although_their_response_was_cached(server: RunningServer, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="key", Body=b"1", ACL="public-read")
    with Wire(server.port) as wire:

        def read_often() -> None:
            for _ in range(5):
                wire.send(get(f"/{bucket}/key"))
                assert wire.answer().status == 200

        read_often()
        put_metrics(s3, bucket, "k", Filter={"Prefix": "k"})
        read_often()
        s3.delete_bucket_metrics_configuration(Bucket=bucket, Id="k")
        read_often()
    assert counted(server, "requests_total", bucket) == {"k 2xx get": 5}


@pytest.mark.each_path
@pytest.mark.full
def test_filters_beyond_the_limit_share_one_series(start_server: StartServer) -> None:
    server = start_server("--observability.bucket_labels_max", "2", workers=2)
    s3 = server.client()
    s3.create_bucket(Bucket="box")
    for id_ in "abcd":
        put_metrics(s3, "box", id_, Filter={"Prefix": "k"})
    for _ in range(6):
        server.client().put_object(Bucket="box", Key="k", Body=b"")
    totals: Counter[tuple[str, str]] = Counter()
    for labels, number in samples(scrape(server), "bleepstore_filter_requests_total").items():
        totals[labels[0][1], labels[1][1]] += int(number)
    assert totals == {("box", "a"): 6, ("box", "b"): 6, ("__other__", "__other__"): 6}
