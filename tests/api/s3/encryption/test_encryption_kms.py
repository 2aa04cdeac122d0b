"""Tests master keys in AWS KMS, using an emulator."""

from __future__ import annotations

import base64
from collections.abc import Iterator
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.api.s3.conftest import ring
from tests.api.s3.encryption.key_services import IDENTITY, KMS, kms
from tests.support import nowhere
from tests.support.servers import RunningServer, boto_client

__all__ = ["kms"]  # a fixture

pytestmark = pytest.mark.full


@pytest.fixture
def server(kms: Any, tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    environ = {
        **IDENTITY,
        "BLEEPSTORE_ENCRYPTION_KMS": "aws",
        "BLEEPSTORE_ENCRYPTION_KMS_KEY_ID": kms.create_key()["KeyMetadata"]["Arn"],
        "BLEEPSTORE_ENCRYPTION_KMS_REGION": "eu-west-1",
        "BLEEPSTORE_ENCRYPTION_KMS_ENDPOINT_URL": kms.meta.endpoint_url,
    }
    running = RunningServer(tmp_path_factory.mktemp("kms") / "data", environ=environ)
    try:
        yield running.start()
    finally:
        running.kill9()


def test_aws_kms_wraps_the_data_keys(kms: Any, server: RunningServer) -> None:
    s3 = boto_client(server.endpoint, server.access_key, server.secret_key)
    s3.create_bucket(Bucket="b-ucket")
    default = server.environ["BLEEPSTORE_ENCRYPTION_KMS_KEY_ID"]
    assert s3.put_object(Bucket="b-ucket", Key="default", Body=b"d", **KMS)["SSEKMSKeyId"] == default
    own = kms.create_key()["KeyMetadata"]
    context = base64.b64encode(b'{"who": "me"}').decode()
    put = s3.put_object(
        Bucket="b-ucket",
        Key="own",
        Body=b"o" * 100_000,
        SSEKMSKeyId=own["KeyId"],
        SSEKMSEncryptionContext=context,
        **KMS,
    )
    assert put["SSEKMSKeyId"] == own["Arn"]
    server.kill9()
    server.start()  # the restart clears the cached data keys
    assert s3.get_object(Bucket="b-ucket", Key="own")["Body"].read() == b"o" * 100_000
    s3.copy_object(Bucket="b-ucket", Key="copy", CopySource="b-ucket/own", SSEKMSKeyId=default, **KMS)
    assert s3.get_object(Bucket="b-ucket", Key="copy")["Body"].read() == b"o" * 100_000
    with pytest.raises(ClientError, match="NotFoundException"):
        s3.put_object(Bucket="b-ucket", Key="k", Body=b"k", SSEKMSKeyId="00000000-0000-0000-0000-000000000000", **KMS)


def test_unreachable_kms_is_reported_and_nothing_is_stored_in_plain_instead(server: RunningServer) -> None:
    s3 = boto_client(server.endpoint, server.access_key, server.secret_key)
    s3.create_bucket(Bucket="b-ucket")
    server.kill9()
    server.environ = {**server.environ, "BLEEPSTORE_ENCRYPTION_KMS_ENDPOINT_URL": f"http://{nowhere.ADDRESS}"}
    server.start()
    with pytest.raises(ClientError, match="key management service is not responding"):
        s3.put_object(Bucket="b-ucket", Key="k", Body=b"k", **KMS)
    assert f"kms.unreachable url=http://{nowhere.ADDRESS} reason=EndpointConnectionError" in server.log()
    with pytest.raises(ClientError, match="key management service is not responding"):
        s3.put_object(Bucket="b-ucket", Key="default", Body=b"k")
    server.environ = {**server.environ, "BLEEPSTORE_ENCRYPTION_KEYS": ring("first")}
    server.restart()
    assert s3.put_object(Bucket="b-ucket", Key="default", Body=b"k")["ServerSideEncryption"] == "AES256"
