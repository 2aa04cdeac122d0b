"""Creates `aws` backends, and adapts the contract for remote backends to them."""

from __future__ import annotations

import functools
import hashlib
from pathlib import Path
from typing import Any

import pytest

from bleepstore.config import Config, load_config
from bleepstore.registry import object_storage
from bleepstore.storage.aws import backend as aws
from bleepstore.storage.aws.backend import AwsStorage
from tests.contract.patience import lift
from tests.contract.remote_contract import SILENCE_S, RemoteContract
from tests.support.components import require_python
from tests.support.servers import ACCESS_KEY, SECRET_KEY, boto_client

BUCKET = "blobs-of-the-contract"


@pytest.fixture(autouse=True)
def patient_client(monkeypatch: pytest.MonkeyPatch) -> None:
    lift(monkeypatch, aws, "CONNECT_TIMEOUT_S", "READ_TIMEOUT_S")


def config_of(endpoint: str, place: Path, **settings: str) -> Config:
    """Return a configuration in which each `place` maps to its own key prefix."""
    flags = {
        "bucket": BUCKET, "prefix": f"{hashlib.md5(str(place).encode()).hexdigest()}/", "region": "us-east-1",
        "endpoint_url": endpoint, "use_path_style": "true", "access_key_id": ACCESS_KEY, "secret_access_key": SECRET_KEY,
        **settings,
    }  # fmt: skip
    return load_config(
        {"storage.backend": "aws", **{f"storage.aws.{name}": value for name, value in flags.items()}}, {}
    )


def make_storage(endpoint: str, place: Path, **settings: str) -> AwsStorage:
    """Create an unopened aws backend through the registry."""
    require_python("botocore", "boto3")
    made = object_storage("aws", config_of(endpoint, place, **settings))
    assert isinstance(made, AwsStorage)
    return made


@functools.cache
def client_of(endpoint: str) -> Any:
    """Return a client for the service, creating the bucket if needed.

    It is cached because clients are slow to create.
    """
    client = boto_client(endpoint, ACCESS_KEY, SECRET_KEY)
    if BUCKET not in {each["Name"] for each in client.list_buckets()["Buckets"]}:
        client.create_bucket(Bucket=BUCKET)
    return client


class AwsThroughFaults(RemoteContract):
    secrets = (SECRET_KEY,)
    url: str

    @pytest.fixture(autouse=True)
    def service(self, endpoint: str) -> None:
        self.url = endpoint
        client_of(endpoint)

    def service_url(self) -> str:
        return self.url

    def make_through(self, url: str, place: Path) -> AwsStorage:
        return make_storage(url, place)

    def make_impatient(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(aws, "READ_TIMEOUT_S", SILENCE_S)
