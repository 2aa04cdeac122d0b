"""Tests a real server with variables in its configuration, a users file, and a configuration read from a pipe."""

from __future__ import annotations

import os
import threading
from collections.abc import Iterator
from pathlib import Path

import boto3
import pytest

from tests.support.launchers import Configured, answer_to
from tests.support.servers import ACCESS_KEY, SECRET_KEY, ServerDied, boto_client

pytestmark = pytest.mark.full


class WithVariable(Configured):
    def environment(self) -> dict[str, str]:
        environ = {name: value for name, value in super().environment().items() if name != "BLEEPSTORE_AUTH_SECRET_KEY"}
        return environ | {"S3_SECRET": SECRET_KEY}


@pytest.fixture
def own(tmp_path: Path) -> Iterator[Configured]:
    server = WithVariable(tmp_path / "data", workers=1)
    yield server
    server.kill9()


def test_a_formerly_literal_secret_must_be_given_once_as_the_former_key(own: Configured) -> None:
    own.file.write_text("auth:\n  secret_key: $${S3_SECRET}")
    own.start()
    assert "config.secret_not_expanded" in own.log()
    iam = boto3.Session(ACCESS_KEY, "${S3_SECRET}", region_name="us-east-1").client("iam", endpoint_url=own.endpoint)
    iam.create_user(UserName="ann")
    iam.attach_user_policy(UserName="ann", PolicyArn="arn:aws:iam::aws:policy/AmazonS3FullAccess")
    key = iam.create_access_key(UserName="ann")["AccessKey"]
    own.kill9()
    own.file.write_text("auth:\n  secret_key: ${S3_SECRET}")
    with pytest.raises(ServerDied, match=r"former_identity_key .* write that value as \$\$\{NAME\}"):
        own.start()
    own.file.write_text("auth:\n  secret_key: ${S3_SECRET}\n  former_identity_key: $${S3_SECRET}")
    own.start()
    assert answer_to(boto_client(own.endpoint, key["AccessKeyId"], key["SecretAccessKey"])) == ""
    assert answer_to(boto_client(own.endpoint, ACCESS_KEY, SECRET_KEY)) == ""
    assert answer_to(boto_client(own.endpoint, ACCESS_KEY, "${S3_SECRET}")) == "SignatureDoesNotMatch"


def test_reload_rereads_the_users_file_and_keeps_configuration_read_from_a_pipe(
    own: Configured, tmp_path: Path
) -> None:
    os.mkfifo(own.file)
    text = f"auth:\n  secret_key: ${{S3_SECRET}}\n  users_file: {tmp_path}/users"
    threading.Thread(target=own.file.write_text, args=[text], daemon=True).start()
    (tmp_path / "users").write_text("ann-key:ann-secret-0123456789\n")
    own.start()
    assert (own.answer("ann"), own.answer("bob")) == ("", "InvalidAccessKeyId")
    (tmp_path / "users").write_text("bob-key:bob-secret-0123456789\n")
    own.reload()
    assert (own.answer("ann"), own.answer("bob")) == ("InvalidAccessKeyId", "")
