"""Tests that objects stay readable when a key management service is added, changed or removed next to a key ring."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from bleepstore.core.encryption.data_keys import Keys
from bleepstore.domain.encryption import SSE_KMS, SSE_S3, EncryptionSpec
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.keys.base import KeyUnavailable, MasterKeys, Wrapped
from bleepstore.keys.ring import KeyRing
from bleepstore.keys.vault import Transit
from tests.api.s3.conftest import ring
from tests.api.s3.encryption.key_services import IDENTITY, Ask, kms, new_token, service
from tests.support import nowhere
from tests.support.servers import RunningServer

__all__ = ["kms", "service"]  # fixtures


class PlugIn(MasterKeys):
    """A third-party key service that implements only the required methods."""

    is_remote = True

    def __init__(self) -> None:
        self.failure: Exception | None = None
        self._kept: dict[str, bytes] = {}

    def wrap(self, data_key: bytes, key_id: str, context: str) -> Wrapped:
        text = f"{id(self)}-{len(self._kept)}"
        self._kept[text] = data_key
        return Wrapped(text, "main")

    def unwrap(self, wrapped: Wrapped, context: str) -> bytes:
        if self.failure is not None:
            raise self.failure
        if wrapped.text not in self._kept:
            raise KeyUnavailable
        return self._kept[wrapped.text]


@pytest.mark.parametrize("kind", [SSE_S3, SSE_KMS])
def test_data_key_is_unwrapped_by_the_provider_that_wrapped_the_key(kind: str) -> None:
    """This test fails if the key provider is chosen by the kind of encryption."""
    own, former, present = KeyRing({"main": bytes(32)}), PlugIn(), PlugIn()
    made = [keys.make(EncryptionSpec(kind)) for keys in (Keys(own), Keys(None, former), Keys(None, present))]
    assert [Keys(own, present, former_kms=former).unwrap(each.encryption) for each in made] == [
        each.key for each in made
    ]
    former.failure = ServiceUnavailable()
    keys = Keys(own, present, former_kms=former)
    assert keys.unwrap(made[0].encryption) == made[0].key
    with pytest.raises(ServiceUnavailable):
        keys.unwrap(made[1].encryption)


def test_plug_in_key_service_timeout_becomes_service_unavailable() -> None:
    plug_in = PlugIn()
    made = Keys(None, plug_in).make(EncryptionSpec(SSE_KMS))
    plug_in.failure = TimeoutError()
    with pytest.raises(ServiceUnavailable):
        Keys(None, plug_in).unwrap(made.encryption)


def test_log_gives_the_reason_why_vault_was_unreachable(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    """Clients get the same error for a wrong address and for a missing token, so the log must give the cause."""
    address, token = f"http://{nowhere.ADDRESS}", tmp_path / "token"
    for reason in ("FileNotFoundError", "ConnectionError"):
        with pytest.raises(ServiceUnavailable):
            Transit("main", address, str(token)).wrap(bytes(32), "", "")
        logged = vars(caplog.records[-1])
        assert (logged["msg"], logged["url"], logged["reason"]) == ("kms.unreachable", address, reason)
        token.write_text("token")


@pytest.mark.full
def test_objects_stay_readable_when_moving_from_key_ring_to_aws_to_vault_and_back(
    kms: Any,
    service: tuple[str, Ask],
    tmp_path: Path,
) -> None:
    address, ask = service
    aws = {"KMS": "aws", "KMS_ENDPOINT_URL": kms.meta.endpoint_url}
    vault = {"KMS": "vault", "KMS_ENDPOINT_URL": address}

    def former(settings: dict[str, str]) -> dict[str, str]:
        return {f"FORMER_{name}": value for name, value in settings.items()}

    stages = [
        ("ring", {}, ()),
        ("aws", aws | {"KMS_KEY_ID": kms.create_key()["KeyMetadata"]["Arn"]}, ("ring",)),
        ("vault", vault | {"KMS_KEY_ID": "main"} | former(aws), ("ring", "aws")),
        ("ring again", former(vault), ("ring", "vault")),
    ]
    server = RunningServer(tmp_path / "data")
    s3 = server.client()
    try:
        for name, settings, readable in stages:
            server.kill9()
            given = {"KEYS": ring("main"), "KMS_REGION": "eu-west-1", **settings}
            given["LOST_KEYS"] = "" if "aws" in readable or name == "ring" else "kms:aws"
            named = {f"BLEEPSTORE_ENCRYPTION_{each}": value for each, value in given.items()}
            server.environ = {**IDENTITY, "VAULT_TOKEN": new_token(ask), **named}
            server.start()
            s3.create_bucket(Bucket="b-ucket")
            s3.put_object(Bucket="b-ucket", Key=name, Body=name.encode(), ServerSideEncryption=SSE_KMS)
            for key in readable:
                assert s3.get_object(Bucket="b-ucket", Key=key)["Body"].read() == key.encode()
        with pytest.raises(ClientError, match=r"encryption\.former_kms"):
            s3.get_object(Bucket="b-ucket", Key="aws")
    finally:
        server.kill9()
