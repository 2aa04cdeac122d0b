"""Each test gets a new MinIO and a new BleepStore."""

from __future__ import annotations

import subprocess

import pytest

from loadtests.support import peers
from tests.clients.tools.conftest import certificate  # noqa: F401 - a fixture
from tests.support.commands import MASTER_KEY, administered
from tests.support.components import WITH_CONDA, require
from tests.support.fault_proxy import FaultProxy
from tests.support.servers import boto_client


@pytest.fixture
def variables():
    """Further variables of both servers."""
    return {}


@pytest.fixture
def minio(tmp_path_factory, variables):
    environ = {"MINIO_KMS_SECRET_KEY": MASTER_KEY, **variables}
    with peers.minio(tmp_path_factory.mktemp("minio"), require("minio"), environ=environ) as server:
        yield server.signer


@pytest.fixture(scope="module")
def seaweedfs(tmp_path_factory):
    with peers.seaweedfs(tmp_path_factory.mktemp("weed"), require("weed", "seaweedfs/bin", WITH_CONDA)) as server:
        yield server.signer


@pytest.fixture
def old(minio):
    """A client of MinIO, which has the buckets `plain` and `locked`."""
    client = boto_client(minio.endpoint, minio.access_key, minio.secret_key)
    client.create_bucket(Bucket="plain")
    client.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    return client


@pytest.fixture
def proxy(minio):
    with FaultProxy(minio.endpoint) as started:
        yield started


@pytest.fixture
def mc(minio, tmp_path):
    alias = minio.endpoint.replace("//", f"//{minio.access_key}:{minio.secret_key}@")

    def run(*lines):
        for line in lines:
            environ = {"HOME": str(tmp_path), "MC_HOST_old": alias}
            subprocess.run([require("mc"), *line.split()], env=environ, cwd=tmp_path, check=True)

    return run


@pytest.fixture
def here(start_server, variables):
    return start_server(environ=administered(**variables))
