"""A server shared by the tests in this directory, and clients that validate each response against AWS's model."""

from __future__ import annotations

import json
import secrets
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from typing import Any

import boto3
import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from botocore.exceptions import ClientError
from botocore.validate import ParamValidator

from bleepstore.domain.names import canonical_id
from tests.api.s3 import raw
from tests.support.servers import RunningServer, boto_client

ANSWERED: set[str] = set()  # actions whose responses matched AWS's model in this pytest session
_making_clients = threading.Lock()
OTHER_SECRET_KEY = "another-secret-key-0123456789"


@dataclass(frozen=True)
class Account:
    server: RunningServer
    root: Any = field(repr=False)  # the root user's IAM client

    def client(self, access_key: str, secret_key: str, service: str = "iam", token: str | None = None) -> Any:
        """Return an IAM or STS client that fails if a response lacks a required field or has a wrong type."""
        with _making_clients:
            client = boto3.client(
                service, endpoint_url=self.server.endpoint, region_name="us-east-1", aws_access_key_id=access_key,
                aws_secret_access_key=secret_key, aws_session_token=token, config=Config(retries={"total_max_attempts": 1}),
            )  # fmt: skip
        client.meta.events.register_first(f"after-call.{service}", _compare)
        return client

    def ask(self, form: bytes, keys: tuple[str, str] | None = None) -> raw.Reply:
        """Send a form unmodified, signed with `keys` or with the root user's keys."""
        headers = {"content-type": "application/x-www-form-urlencoded"}
        request = AWSRequest("POST", f"{self.server.endpoint}/", headers, form)
        SigV4Auth(
            Credentials(*(keys or (self.server.access_key, self.server.secret_key))), "iam", "us-east-1"
        ).add_auth(request)
        return raw.request(self.server, "POST", "/", form, dict(request.headers.items()), is_anonymous=True)

    def user(self, *policies: str, **parameters: Any) -> User:
        """Return a new user with an access key and these managed policies."""
        name = f"user-{secrets.token_hex(6)}"
        self.root.create_user(UserName=name, **parameters)
        for policy in policies:
            self.root.attach_user_policy(UserName=name, PolicyArn=f"arn:aws:iam::aws:policy/{policy}")
        key = self.root.create_access_key(UserName=name)["AccessKey"]
        return User(name, (key["AccessKeyId"], key["SecretAccessKey"]), self)


@dataclass(frozen=True)
class User:
    name: str
    keys: tuple[str, str] = field(repr=False)
    account: Account = field(repr=False)

    @cached_property
    def iam(self) -> Any:
        return self.account.client(*self.keys)

    @cached_property
    def s3(self) -> Any:
        return boto_client(self.account.server.endpoint, *self.keys)

    def allow(self, account: Account, *actions: str, resource: str = "*", effect: str = "Allow", **more: Any) -> None:
        """Give the user an inline policy with one statement."""
        account.root.put_user_policy(
            UserName=self.name,
            PolicyName=secrets.token_hex(6),
            PolicyDocument=policy(*actions, resource=resource, effect=effect, **more),
        )


def policy(*actions: str, resource: str = "*", effect: str = "Allow", **more: Any) -> str:
    statement = {"Effect": effect, "Action": list(actions), "Resource": resource, **more}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def code_of(call: Any, **parameters: Any) -> str:
    """Make a call that must fail, and return its error code."""
    with pytest.raises(ClientError) as refused:
        call(**parameters)
    return str(refused.value.response["Error"]["Code"])


def _compare(parsed: dict[str, Any], model: Any, **_: Any) -> None:
    if "Error" in parsed:
        return
    answer = {name: value for name, value in parsed.items() if name != "ResponseMetadata"}
    assert parsed["ResponseMetadata"]["RequestId"]
    if model.output_shape is None:
        assert not answer, f"{model.name} has no result, but answers {answer}"
    else:
        report = ParamValidator().validate(answer, model.output_shape)
        # Keys from the configuration may be shorter than AWS allows.
        wrong = [each for each in report.generate_report().splitlines() if not each.startswith("Invalid length")]
        assert not wrong, f"{model.name}: {wrong}"
    ANSWERED.add(model.name)


@pytest.fixture(scope="session")
def account(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Account]:
    """Run a server with two workers and the configured user `alice`.

    Tests share the server, so they must use unique names and leave it running.
    """
    with running(tmp_path_factory.mktemp("account")) as found:
        yield found


@contextmanager
def running(folder: Path) -> Iterator[Account]:
    alice = {
        "name": "alice",
        "id": canonical_id("alice"),
        "access_key": "alice-access-key",
        "secret_key": "alice-secret-key",
    }
    server = RunningServer(
        folder / "data",
        workers=2,
        access_key="root-access-key-1",
        environ={"BLEEPSTORE_AUTH_USERS": json.dumps([alice])},
    )
    try:
        server.start()
        yield Account(server, Account(server, None).client(server.access_key, server.secret_key))
    finally:
        server.kill9()


@pytest.fixture
def name() -> str:
    """Return a name that is not yet used in the account."""
    return f"test-{secrets.token_hex(6)}"
