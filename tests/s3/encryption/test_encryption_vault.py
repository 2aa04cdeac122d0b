"""Tests master keys in Vault's transit engine."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import requests
from botocore.exceptions import ClientError

from tests.support.emulators import vault
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import PATIENCE_S

pytestmark = pytest.mark.full

KMS = {"ServerSideEncryption": "aws:kms"}
POLICY = "".join(
    f'path "{mount}/{action}/*" {{ capabilities = ["update"] }}\n'
    for mount in ("transit", "elsewhere")
    for action in ("encrypt", "decrypt")
)

Ask = Callable[..., Any]


@pytest.fixture(scope="module")
def service() -> Iterator[tuple[str, Ask]]:
    """The address of a Vault with two engines and a policy for their keys, and a function that calls it as root."""
    with vault() as (address, token):

        def ask(path: str, **document: Any) -> Any:
            answer = requests.post(
                f"{address}/v1/{path}", json=document, headers={"X-Vault-Token": token}, timeout=PATIENCE_S
            )
            assert answer.ok, answer.text
            return answer.json() if answer.content else None

        ask("sys/mounts/transit", type="transit")
        ask("sys/mounts/elsewhere", type="transit")
        ask("transit/keys/main")
        ask("elsewhere/keys/own")
        ask("sys/policies/acl/objects", policy=POLICY)
        yield address, ask


def new_token(ask: Ask) -> str:
    return str(ask("auth/token/create", policies=["objects"])["auth"]["client_token"])


def test_vault_wraps_the_data_keys(service: tuple[str, Ask], tmp_path: Path) -> None:
    address, ask = service
    token_file = tmp_path / "token"
    token_file.write_text(new_token(ask) + "\n")
    environ = {
        "BLEEPSTORE_ENCRYPTION_KMS": "vault",
        "BLEEPSTORE_ENCRYPTION_KMS_KEY_ID": "main",
        "BLEEPSTORE_ENCRYPTION_KMS_ENDPOINT_URL": address,
        "BLEEPSTORE_ENCRYPTION_KMS_TOKEN_FILE": str(token_file),
    }
    server = RunningServer(tmp_path / "data", environ=environ).start()
    try:
        s3 = boto_client(server.endpoint, server.access_key, server.secret_key)
        s3.create_bucket(Bucket="b-ucket")
        assert s3.put_object(Bucket="b-ucket", Key="default", Body=b"d", **KMS)["SSEKMSKeyId"] == "main"
        context = {"SSEKMSEncryptionContext": "eyJ3aG8iOiAibWUifQ=="}
        s3.put_object(Bucket="b-ucket", Key="own", Body=b"o" * 100_000, SSEKMSKeyId="elsewhere/own", **context, **KMS)
        ask("transit/keys/main/rotate")
        old = token_file.read_text().strip()
        token_file.write_text(new_token(ask))
        ask("auth/token/revoke", token=old)
        server.restart()  # the restart clears the cached data keys
        assert s3.get_object(Bucket="b-ucket", Key="default")["Body"].read() == b"d"
        assert s3.get_object(Bucket="b-ucket", Key="own")["Body"].read() == b"o" * 100_000
        for name in ("mistyped", "../transit/main", "elsewhere//own", "a?b"):
            with pytest.raises(ClientError, match=r"KMS\.NotFoundException"):
                s3.put_object(Bucket="b-ucket", Key="k", Body=b"k", SSEKMSKeyId=name, **KMS)
        for token in ("", "wrong", old):
            token_file.write_text(token)
            with pytest.raises(ClientError, match=r"ServiceUnavailable.*token is wrong or has expired"):
                s3.put_object(Bucket="b-ucket", Key="k", Body=b"k", **KMS)
        assert "kms.credentials_refused" in server.log()
    finally:
        server.kill9()
