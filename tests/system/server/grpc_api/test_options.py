"""Mistakes in a call's options are reported, and never ignored."""

from __future__ import annotations

from typing import Any

import pytest

from tests.support.grpc_client import Client
from tests.system.server.grpc_api.conftest import fails

pytestmark = pytest.mark.full


@pytest.mark.parametrize(
    "name",
    [
        "x-amz-object-lock-legalhold", "x-amz-server-side-encryption-kms-key-id", "x-amz-grant-reed",
        "content-md5", "content-encoding", "range",
    ],
)  # fmt: skip
def test_an_option_without_effect_is_rejected(client: Client, bucket: str, name: str) -> None:
    with fails("INVALID_ARGUMENT", "InvalidArgument", name):
        client.using({name: "ON"}).put(bucket, "k", b"data")


def test_every_header_for_locks_encryption_and_grants_is_an_option(s3: Any) -> None:
    from bleepstore.grpc_api.call import _is_forwarded

    names = {
        member.serialization.get("name", "").lower()
        for operation in ("CreateBucket", "PutObject", "CopyObject")
        for member in s3.meta.service_model.operation_model(operation).input_shape.members.values()
    }
    options = {name for name in names if any(word in name for word in ("-lock-", "-encryption", "-grant-"))}
    assert options
    assert set(filter(_is_forwarded, options)) == options


def test_a_copy_without_a_source_bucket_names_the_field(client: Client, bucket: str) -> None:
    with fails("INVALID_ARGUMENT", "InvalidArgument", "source_bucket"):
        client.call("CopyObject", bucket=bucket, key="copy", source_key="k")
