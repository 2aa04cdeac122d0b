"""Tests for the audit log and trusted proxies, on a real server with two workers."""

from __future__ import annotations

import json
import logging
import os
import re
from collections.abc import Iterator
from logging.handlers import BufferingHandler
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, quote, unquote

import boto3
import pytest
import requests
from botocore.config import Config
from botocore.exceptions import ClientError

from bleepstore.observe.audit_file import AuditFile
from tests.api.s3 import raw
from tests.support.audit_log import audit_records
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, eventually, let_pass, wait_until


def wait_for(path: Path, count: int) -> list[dict[str, Any]]:
    wait_until(lambda: len(audit_records(path)) >= count, f"{count} lines in {path.name}")
    return audit_records(path)


@pytest.fixture(scope="module")
def audited(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    folder = tmp_path_factory.mktemp("audited")
    flags = ("--observability.audit_file", str(folder / "audit.log"), "--server.trusted_proxies", "127.0.0.0/8")
    server = RunningServer(folder / "data", flags, workers=2)
    try:
        yield server.start()
    finally:
        server.kill9()


@pytest.fixture
def path(audited: RunningServer) -> Path:
    """Empty the audit log and return its path. Each test waits for all its lines, so none leaks into the next test."""
    found = audited.data_dir.parent / "audit.log"
    found.write_bytes(b"")
    return found


def test_every_request_is_logged_once_with_its_caller_and_operation(audited: RunningServer, path: Path) -> None:
    s3 = audited.client()
    s3.create_bucket(Bucket="audited")
    for number in range(50):
        s3.put_object(Bucket="audited", Key=f'k {number} "é"\n', Body=b"12345")
    for _ in range(3):
        s3.get_object(Bucket="audited", Key='k 0 "é"\n')["Body"].read()
    with pytest.raises(ClientError):
        s3.get_object(Bucket="audited", Key="missing")
    assert raw.request(audited, "GET", "/audited/k?secret=x", is_anonymous=True).status == 403
    found = wait_for(path, 56)
    assert len(found) == 56
    assert len({each["request_id"] for each in found}) == 56
    put = next(each for each in found if each.get("key") == 'k 7 "é"\n')
    assert (put["operation"], put["method"], put["status"], put["bytes_in"]) == ("PutObject", "PUT", 200, 5)
    assert (put["principal"], put["access_key"], put["remote_address"]) == ("root", audited.access_key, "127.0.0.1")
    refused = [each for each in found if each["status"] >= 400]
    assert sorted(each["code"] for each in refused) == ["AccessDenied", "NoSuchKey"]
    assert sum(each["operation"] == "GetObject" and each["status"] == 200 for each in found) == 3
    text = path.read_text()
    for never in (audited.secret_key, "secret=x", "Signature", "AWS4"):
        assert never not in text


def test_successful_and_rejected_identity_changes_are_logged_with_their_caller(
    audited: RunningServer, path: Path
) -> None:
    root = iam(audited, audited.access_key, audited.secret_key)
    root.create_user(UserName="ann")
    key = root.create_access_key(UserName="ann")["AccessKey"]
    with pytest.raises(ClientError, match="EntityAlreadyExists"):
        root.create_user(UserName="ann")
    wait_for(path, 6)  # another worker may serve Ann, and its lines could overtake these
    ann = iam(audited, key["AccessKeyId"], key["SecretAccessKey"])
    with pytest.raises(ClientError, match="AccessDenied"):
        ann.delete_user(UserName="ann")
    found = wait_for(path, 8)
    events = [each for each in found if "event" in each]
    assert [(each["event"], each["action"], each["principal"], each.get("code")) for each in events] == [
        ("identity.changed", "CreateUser", "root", None),
        ("identity.changed", "CreateAccessKey", "root", None),
        ("identity.refused", "CreateUser", "root", "EntityAlreadyExists"),
        ("identity.refused", "DeleteUser", "ann", "AccessDenied"),
    ]
    assert [each["target"] for each in events] == ["user/ann", f"user/ann {key['AccessKeyId']}", "user/ann", "user/ann"]
    assert events[0]["access_key"] == audited.access_key
    assert events[3]["access_key"] == key["AccessKeyId"]
    requests = {each["request_id"]: each for each in found if "event" not in each}
    assert [requests[each["request_id"]]["operation"] for each in events] == [each["action"] for each in events]
    assert {each["remote_address"] for each in events} == {"127.0.0.1"}
    assert eventually(
        lambda: "info identity.refused action=DeleteUser target=user/ann code=AccessDenied" in audited.log()
    )
    assert key["SecretAccessKey"] not in path.read_text() + audited.log()


def iam(server: RunningServer, access_key: str, secret_key: str) -> Any:
    return boto3.client(
        "iam", endpoint_url=server.endpoint, region_name="us-east-1", aws_access_key_id=access_key,
        aws_secret_access_key=secret_key, config=Config(retries={"total_max_attempts": 1}),
    )  # fmt: skip


def test_audit_log_is_reopened_after_rotation(audited: RunningServer, path: Path) -> None:
    old = path.with_name("audit.log.1")
    s3 = audited.client()
    s3.create_bucket(Bucket="rotated")
    wait_for(path, 1)
    os.rename(path, old)
    let_pass(1.1)  # a worker may keep the old file for a second
    for number in range(40):
        s3.put_object(Bucket="rotated", Key=f"k{number}", Body=b"x")
    wait_for(path, 40)
    assert len(audit_records(old)) == 1


def test_logged_client_address_is_the_one_added_by_the_trusted_proxy(audited: RunningServer, path: Path) -> None:
    s3 = audited.client()
    s3.create_bucket(Bucket="proxied")
    s3.put_object(Bucket="proxied", Key="k", Body=b"x")
    for forwarded in ("6.6.6.6, 203.0.113.9", "203.0.113.9", "203.0.113.9"):
        raw.request(
            audited,
            "GET",
            "/proxied/k",
            keys=(audited.access_key, audited.secret_key),
            headers={"X-Forwarded-For": forwarded},
        )
    found = wait_for(path, 5)
    assert [each["remote_address"] for each in found if each["operation"] == "GetObject"] == ["203.0.113.9"] * 3
    assert eventually(lambda: "remote_address=203.0.113.9" in audited.log())


def test_no_log_keeps_the_secrets_of_a_url_whose_question_mark_is_escaped(audited: RunningServer, path: Path) -> None:
    s3, secrets = audited.client(), []
    s3.create_bucket(Bucket="escaped")
    token = "T0ken/" * 20
    for version in ("s3", "s3v4"):
        url = audited.client(signature_version=version).generate_presigned_url(
            "get_object", {"Bucket": "escaped", "Key": "k"}
        )
        secrets.append(
            max(re.findall("[A-Za-z0-9]+", unquote(parse_qs(url.replace("X-Amz-", ""))["Signature"][0])), key=len)
        )
        before, _, query = f"{url}&X-Amz-Security-Token={quote(token, safe='')}".partition("?")
        for escaped in (f"{before}%3F{query}", before + quote(f"?{query}"), before + quote(quote(f"?{query}"))):
            assert requests.get(escaped, timeout=PATIENCE_S).status_code == 403
    s3.put_object(Bucket="escaped", Key="signature=missing/a.pdf")
    records = wait_for(path, 8)
    wait_until(lambda: "signature=missing/a.pdf" in audited.log(), "the last request in the server's log")
    assert [each for each in (*secrets, "T0ken") if each in json.dumps(records) + audited.log()] == []
    assert sum("XXXXXXXX" in each.get("key", "") for each in records) == 6
    assert "signature=missing/a.pdf" in [each.get("key") for each in records]


def test_unwritable_audit_log_counts_lost_lines_and_recovers(tmp_path: Path) -> None:
    now_s = 100.0
    audit = AuditFile(str(tmp_path / "missing" / "audit.log"), monotonic=lambda: now_s)
    # Use a separate handler, so that it does not matter how earlier tests configured the parent loggers.
    kept, logger = BufferingHandler(100), logging.getLogger("bleepstore.observe")
    logger.addHandler(kept)
    try:
        for _ in range(3):
            audit(b"line\n")
    finally:
        logger.removeHandler(kept)
    assert audit.lost == 3
    assert [record.getMessage() for record in kept.buffer].count("audit.failed") == 1
    (tmp_path / "missing").mkdir()
    now_s += 2
    audit(b"line\n")
    assert (tmp_path / "missing" / "audit.log").read_bytes() == b"line\n"
