"""S-22: a server that throttles clients after a few wrong keys, and requests that guess keys."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import boto3
import pytest

from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, sign
from tests.system.server.clocked import Clock

PER_MIN = 30
WRONG = "no secret of anybody"


@pytest.fixture(scope="module")
def strict(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    environ = {"BLEEPSTORE_SERVER_LIMITS_ADDRESS_FAILURES_PER_MIN": str(PER_MIN)}
    place = tmp_path_factory.mktemp("strict")
    args = ("--server.trusted_proxies", "127.0.0.1", "--observability.audit_file", str(place / "audit.log"))
    # The rate limiter's clock is frozen, so an exhausted allowance is never refilled.
    server = RunningServer(place / "data", args=args, workers=2, **Clock(place).with_environ(environ))
    try:
        yield server.start()
    finally:
        server.kill9()


@pytest.fixture(scope="module")
def stored(strict: RunningServer) -> Keys:
    """The access key of a user that is kept in the store."""
    iam = boto3.client(
        "iam", endpoint_url=strict.endpoint, region_name="us-east-1", aws_access_key_id=strict.access_key,
        aws_secret_access_key=strict.secret_key,
    )  # fmt: skip
    iam.create_user(UserName="stored")
    iam.attach_user_policy(UserName="stored", PolicyArn="arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess")
    key = iam.create_access_key(UserName="stored")["AccessKey"]
    return Keys(key["AccessKeyId"], key["SecretAccessKey"])


def requests_of(keys: Keys, address: str, count: int, signing: Any = sign) -> list[tuple[str, bytes]]:
    return [("GET", signing(Draft("GET", "/", [("X-Forwarded-For", address)]), keys).wire())] * count
