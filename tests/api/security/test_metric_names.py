"""S-19: The metrics name buckets and targets only to scrapers whom the operator has chosen."""

from __future__ import annotations

import pytest
import requests

from tests.api.security.open_paths import METRICS
from tests.support.metrics import WITH_NAMES, scrape_token, scraped
from tests.support.ports import free_port
from tests.support.waiting import PATIENCE_S, wait_until

pytestmark = pytest.mark.ci

NAME = "customer"  # part of every name that must stay private


def filled(server):
    s3 = server.client()
    for bucket in ("customer-a", "customer-b"):
        s3.create_bucket(Bucket=bucket)
        s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
        s3.put_bucket_metrics_configuration(Bucket=bucket, Id=NAME, MetricsConfiguration={"Id": NAME})
        s3.put_object(Bucket=bucket, Key=NAME, Body=b"12345")
    return server


def page(url, token="", **headers):
    headers |= {"Authorization": f"Bearer {token}"} if token else {}
    answer = requests.get(url, headers=headers, timeout=PATIENCE_S)
    assert answer.status_code == 200
    return answer.text


def test_a_stranger_gets_sums_without_names_on_every_path(start_server):
    server = filled(start_server())
    rule = {"Status": "Enabled", "Prefix": "", "Destination": {"Bucket": "arn:aws:s3:::customer-b"}}
    server.client().put_bucket_replication(Bucket="customer-a", ReplicationConfiguration={"Role": "", "Rules": [rule]})
    token = scrape_token(server.access_key, server.secret_key)
    wait_until(lambda: 'lag_objects{bucket="customer-a"' in page(f"{server.endpoint}/metrics", token), "replication")
    for path in METRICS:
        for given in ("", "wrong", scrape_token(server.access_key, "a wrong secret")):
            for accept in ("text/plain", "application/openmetrics-text; version=1.0.0"):
                assert NAME not in page(server.endpoint + path, given, Accept=accept), path
    samples, other = scraped(server), ("bucket", "__other__")
    assert samples["bucket_bytes", (other,)] == 10
    assert samples["s3_requests_total", (other, ("code", "200"), ("operation", "PutObject"))] == 2
    assert samples["filter_received_bytes_total", (other, ("filter", "__other__"))] >= 10
    assert ("replication_lag_objects", (other, ("destination", "__other__"))) in samples
    assert NAME in page(f"{server.endpoint}/minio/v2/metrics/bucket", token)


@pytest.mark.full
@pytest.mark.parametrize("way", ["token", "listener", "public", "minio"])
def test_names_are_shown_where_the_operator_has_asked_for_them(start_server, way):
    port = free_port()
    flags = {
        "token": ("--observability.metrics_token", "the-token"),
        "listener": ("--observability.metrics_bind", f"127.0.0.1:{port}"),
        "public": WITH_NAMES,
    }.get(way, ())
    server = filled(start_server(*flags, environ={"MINIO_PROMETHEUS_AUTH_TYPE": "public"} if way == "minio" else {}))
    url = f"http://127.0.0.1:{port if way == 'listener' else server.port}"
    for path in ("/metrics", "/minio/v2/metrics/bucket"):
        assert 'bucket="customer-a"' in page(url + path, "the-token" if way == "token" else "")


@pytest.mark.full
def test_public_metrics_still_need_a_configured_token(start_server):
    server = start_server(*WITH_NAMES, "--observability.metrics_token", "the-token")
    assert requests.get(f"{server.endpoint}/metrics", timeout=PATIENCE_S).status_code == 401
