"""Tests that `make compare` measures what it claims: the setups, the requests of an SDK, and the floor."""

from __future__ import annotations

import hashlib
import http.client
import io
import random
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from loadtests.support import cases, checks, peers, results, sdk, setups
from loadtests.support.prepare import Signer
from loadtests.support.stage import Stage
from tests.support import components
from tests.support.servers import ACCESS_KEY, SECRET_KEY, boto_client
from tests.support.waiting import PATIENCE_S
from tests.system.server.benchmarks.short_run import compared

pytestmark = [pytest.mark.full, pytest.mark.timeout(1_800)]


def test_every_default_case_runs_with_all_features_and_on_the_floor(tmp_path: Path) -> None:
    components.require("wrk")
    compared(tmp_path, "--setup=deployed,sse", "--peers=floor")
    comparison = results.read(tmp_path / "all.json")
    assert comparison.cases() == list(cases.DEPLOYED)
    assert all("TLSv1.3, TLS_" in server.description for server in comparison.servers)


def test_minio_runs_in_every_default_setup(tmp_path: Path) -> None:
    components.require_root()
    for each in ("ip", "iptables"):
        components.require(each)
    program = components.require("minio")
    compared(tmp_path, "--only=minio", "--cases=PUT-4KiB-4-sdk", MINIO_BIN=program)
    measured = {results.read(path).setup for path in tmp_path.glob("all-*.json")}
    assert measured == {each.name for each in setups.DEFAULT}


def test_a_feature_that_is_not_in_force_and_a_wrong_body_are_noticed(tmp_path: Path) -> None:
    with peers.floor(tmp_path, tls=False) as server:
        complaints = {"policy": "denies", "versions": "a version", "lifecycle": "no lifecycle", "sse": "not encrypted"}
        for feature, complaint in complaints.items():
            with pytest.raises(checks.StageFailed, match=complaint):
                Stage(replace(server, setup=setups.setup(feature))).few_requests()
        with pytest.raises(checks.StageFailed, match="what was written"):
            checks.check_object(server, checks.Answer(200, http.client.HTTPMessage(), b"other"), b"written")


@pytest.mark.parametrize("tls", [False, True])
def test_the_floor_computes_the_md5_and_checks_the_trailer(tmp_path: Path, tls: bool) -> None:
    with peers.floor(tmp_path, tls=tls) as server:
        for size in (100, 3_000_001):
            body = random.Random(size).randbytes(size)
            request = b"".join([sdk.put(server.signer, "/b/k", size), *sdk.chunks(body)])
            assert checks.ask(server.target, request).headers["ETag"] == f'"{hashlib.md5(body).hexdigest()}"'
            with pytest.raises(ConnectionError):
                checks.ask(server.target, request.replace(body[:16], bytes(16)))
            assert checks.ask(server.target, sdk.get(server.signer, "/b/k")).content == body


@pytest.mark.parametrize("size", [None, 4_096, 2 << 20])
def test_sdk_requests_have_the_headers_and_the_body_that_boto3_sends(tmp_path: Path, size: int | None) -> None:
    public, private = setups.certificate(tmp_path)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(public, private)
    listener = context.wrap_socket(socket.create_server(("127.0.0.1", 0)), server_side=True)
    listener.settimeout(PATIENCE_S)
    signer = Signer(f"https://127.0.0.1:{listener.getsockname()[1]}", ACCESS_KEY, SECRET_KEY, peers.REGION)
    s3 = boto_client(signer.endpoint, ACCESS_KEY, SECRET_KEY, verify=str(public))
    with ThreadPoolExecutor() as pool, listener:
        if size is None:
            pool.submit(s3.get_object, Bucket="bucket", Key="k")
            head, body = sdk.get(signer, "/bucket/k"), b""
        else:
            pool.submit(s3.put_object, Bucket="bucket", Key="k", Body=bytes(size))
            head, body = sdk.put(signer, "/bucket/k", size), b"".join(sdk.chunks(bytes(size)))
        with listener.accept()[0] as sock, sock.makefile("rb") as received:
            assert constant_part(received) == constant_part(io.BytesIO(head))
            sock.sendall(b"HTTP/1.1 100 Continue\r\n\r\n")
            assert received.read(len(body)) == body


def constant_part(request: io.BufferedIOBase) -> tuple[bytes, dict[str, str]]:
    """Return the request line and the headers, without the values that differ from one request or client to the next."""
    line = request.readline()
    headers = {name.lower(): value for name, value in http.client.parse_headers(request).items()}
    headers["authorization"] = headers["authorization"].split(", ")[1]  # the names of the signed headers
    varying = ("user-agent", "x-amz-date", "amz-sdk-invocation-id", "amz-sdk-request")
    return line, {name: "" if name in varying else value for name, value in headers.items()}
