from __future__ import annotations

import pytest

from tests.support.origins import with_origins, write_files
from tests.support.ports import free_port
from tests.support.replication import settings
from tests.system.migration.slashes.stores import DOMAIN, SITES, Administered, new_bucket


@pytest.fixture(scope="module")
def ours(tmp_path_factory):
    """A new store of `bleepstore server`, with every listener and with the origin `files`."""
    folder = tmp_path_factory.mktemp("slashes")
    environ = settings() | with_origins(files=write_files(folder / "files", {"a/b": b"from the origin"}))
    environ |= {
        "MINIO_BROWSER": "on",
        "BLEEPSTORE_SERVER_CONSOLE_BIND": f"127.0.0.1:{free_port()}",
        "MINIO_DOMAIN": DOMAIN,
        "BLEEPSTORE_SERVER_WEBSITE_DOMAIN": SITES,
        "BLEEPSTORE_SERVER_GRPC_BIND": f"127.0.0.1:{free_port()}",
    }
    with Administered(folder / "data", environ=environ).running() as server:
        yield server


@pytest.fixture
def s3(ours):
    return ours.client()


@pytest.fixture
def bucket(s3):
    """A bucket with the object a/b."""
    return new_bucket(s3, "a/b")
