"""Fixtures that run key management services: an emulator of AWS KMS, and Vault."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import boto3
import pytest
import requests

from tests.support.emulators import moto, vault
from tests.support.waiting import PATIENCE_S

IDENTITY = {"AWS_ACCESS_KEY_ID": "kms", "AWS_SECRET_ACCESS_KEY": "kms"}  # for the local emulator
KMS = {"ServerSideEncryption": "aws:kms"}
POLICY = "".join(
    f'path "{mount}/{action}/*" {{ capabilities = ["update"] }}\n'
    for mount in ("transit", "elsewhere")
    for action in ("encrypt", "decrypt")
)
Ask = Callable[..., Any]


@pytest.fixture(scope="module")
def kms() -> Iterator[Any]:
    with moto() as endpoint:
        yield boto3.client(
            "kms", endpoint_url=endpoint, region_name="eu-west-1", aws_access_key_id="kms", aws_secret_access_key="kms"
        )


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
