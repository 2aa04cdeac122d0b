"""Tests for an AWS backend whose credentials come from a provider: slow responses, expiry and bad token files."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.conftest import StartServer
from tests.support.credential_service import AwsCredentials, of_container, of_machine
from tests.support.fault_proxy import ALWAYS, Exchange, Fault, FaultProxy, answer, late, passing
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer, boto_client
from tests.system.reliability.caller import Caller
from tests.system.reliability.outages.cold_backend import BLOB, IN_COLD, is_unavailable, repeat_until_200

BUCKET = "bytes-with-a-role"
LARGE = os.urandom(20 << 20)  # uploaded in several parts
EXPIRED = b"<Error><Code>ExpiredToken</Code><Message>The provided token has expired.</Message></Error>"
MOVED = b"<Error><Code>TemporaryRedirect</Code><Message>Please re-send this request.</Message></Error>"

Start = Callable[[dict[str, str]], RunningServer]


@pytest.fixture
def aws(moto: str) -> Iterator[FaultProxy]:
    """Create the bucket in moto, and yield a fault proxy in front of moto."""
    boto_client(moto, ACCESS_KEY, SECRET_KEY).create_bucket(Bucket=BUCKET)
    with FaultProxy(moto) as proxy:
        yield proxy


@pytest.fixture
def service() -> Iterator[AwsCredentials]:
    with AwsCredentials() as service:
        yield service


@pytest.fixture
def start(start_server: StartServer, aws: FaultProxy) -> Start:
    """Return a function that starts a server with the AWS backend "cold" and the given credential variables."""

    def start(environ: dict[str, str]) -> RunningServer:
        place = {"bucket": BUCKET, "region": "us-east-1", "endpoint_url": aws.url, "use_path_style": True}
        cold = {"backend": "aws", "location": "cold", "aws": {**place, "prefix": f"{time.time_ns()}/"}}
        return start_server("--storage.backends", json.dumps({"cold": cold}), environ=environ)

    return start


def test_backend_recovers_from_a_slow_instance_metadata_service(
    start: Start, service: AwsCredentials, tmp_path: Path
) -> None:
    with FaultProxy(service.url) as source, Caller(start(of_machine(source.url, tmp_path))) as caller:
        assert caller.call("PUT", "/far", IN_COLD).status == 200
        source.add(Fault(late(1.2), times=2))
        repeat_until_200(caller, "/far/blob", BLOB)


def test_credentials_that_expire_are_replaced_in_the_middle_of_an_upload(
    start: Start, service: AwsCredentials, aws: FaultProxy, tmp_path: Path
) -> None:
    def refuse_the_first(exchange: Exchange) -> None:
        is_first = exchange.header("x-amz-security-token") == "first-session"
        (answer(400, EXPIRED) if is_first else passing)(exchange)

    with Caller(start(of_container(service.url, tmp_path))) as caller:
        assert caller.call("PUT", "/far", IN_COLD).status == 200
        assert caller.call("PUT", "/far/blob", BLOB).status == 200
        service.token = "second-session"
        expiry = aws.add(Fault(refuse_the_first, contains=("partNumber=2",), times=ALWAYS))
        assert caller.call("PUT", "/far/large", LARGE).status == 200
        assert expiry.met == 2
        assert caller.call("GET", "/far/large").body == LARGE


@pytest.mark.parametrize("content", [None, "two\nlines"], ids=["no file", "no token"])
def test_missing_or_invalid_token_file_is_logged_and_the_backend_recovers(
    start: Start, service: AwsCredentials, tmp_path: Path, content: str | None
) -> None:
    token = tmp_path / "pod-identity-token"
    if content is not None:
        token.write_text(content)
    server = start({**of_container(service.url, tmp_path), "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": str(token)})
    with Caller(server) as caller:
        assert caller.call("PUT", "/far", IN_COLD).status == 200
        assert is_unavailable(caller.call("PUT", "/far/blob", BLOB))
        told = "the credentials in boto3's provider chain" if content else f"FileNotFoundError {token}"
        assert told in server.log()
        token.write_text("a-token")
        repeat_until_200(caller, "/far/blob", BLOB)


def test_temporary_redirect_from_a_new_bucket_is_retried(
    start: Start, service: AwsCredentials, aws: FaultProxy, tmp_path: Path
) -> None:
    with Caller(start(of_container(service.url, tmp_path))) as caller:
        assert caller.call("PUT", "/far", IN_COLD).status == 200
        redirect = aws.add(Fault(answer(307, MOVED), "PUT", times=2))  # botocore follows one redirect itself
        assert caller.call("PUT", "/far/blob", BLOB).status == 200
        assert redirect.met == 2
