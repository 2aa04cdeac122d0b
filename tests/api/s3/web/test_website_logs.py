"""Tests that website requests appear in the bucket's access log, under AWS's operation names."""

from __future__ import annotations

import http.client
from pathlib import Path

import pytest

from tests.api.s3.access_logs.access_log_records import wait_for
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S


@pytest.mark.each_path
@pytest.mark.full
def test_website_requests_appear_in_the_access_log(tmp_path: Path) -> None:
    args = ("--server.website_domain", "web.test")
    server = RunningServer(tmp_path / "data", args, module="tests.api.s3.access_logs.access_logs_often").start()
    try:
        s3 = server.client()
        for name in ("shop", "logs"):
            s3.create_bucket(Bucket=name, ACL="log-delivery-write" if name == "logs" else "public-read")
        s3.put_object(Bucket="shop", Key="index.html", Body=b"page", ACL="public-read")
        s3.put_bucket_website(Bucket="shop", WebsiteConfiguration={"IndexDocument": {"Suffix": "index.html"}})
        target = {"TargetBucket": "logs", "TargetPrefix": ""}
        s3.put_bucket_logging(Bucket="shop", BucketLoggingStatus={"LoggingEnabled": target})
        connection = http.client.HTTPConnection("127.0.0.1", server.port, timeout=PATIENCE_S)
        for method, path in (("GET", "/"), ("HEAD", "/"), ("GET", "/missing?a=b")):
            connection.request(method, path, headers={"Host": "shop.web.test"})
            connection.getresponse().read()
        connection.close()
        records = wait_for(s3, "logs", "", lambda found: sum("WEBSITE" in each["operation"] for each in found) >= 3)
        visits = [each for each in records if "WEBSITE" in each["operation"]]
        fields = ("operation", "key", "request_uri", "status", "error_code", "object_size", "host_header")
        assert sorted(tuple(each[name] for name in fields) for each in visits) == [
            ("WEBSITE.GET.OBJECT", "index.html", "GET / HTTP/1.1", "200", "-", "4", "shop.web.test"),
            ("WEBSITE.GET.OBJECT", "missing", "GET /missing?a=b HTTP/1.1", "404", "NoSuchKey", "-", "shop.web.test"),
            ("WEBSITE.HEAD.OBJECT", "index.html", "HEAD / HTTP/1.1", "200", "-", "4", "shop.web.test"),
        ]
    finally:
        server.kill9()
