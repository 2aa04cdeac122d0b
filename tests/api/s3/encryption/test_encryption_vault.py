"""Tests master keys in Vault's transit engine."""

from __future__ import annotations

from pathlib import Path

import pytest
from botocore.exceptions import ClientError

from tests.api.s3.encryption.key_services import Ask, new_token, service
from tests.support.servers import RunningServer, boto_client

__all__ = ["service"]  # a fixture

pytestmark = pytest.mark.full

KMS = {"ServerSideEncryption": "aws:kms"}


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
