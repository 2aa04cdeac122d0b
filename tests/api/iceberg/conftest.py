import pytest

from tests.api.admin.callers import Caller
from tests.support.iceberg import Catalog
from tests.support.signing import Keys


@pytest.fixture
def root(server):
    return Caller(server.port, 0, "root", Keys(server.access_key, server.secret_key))


@pytest.fixture
def catalog(root, bucket):
    """Root's catalogue in a new bucket, with the namespace `sales`."""
    found = Catalog(root.port, bucket, root.keys)
    found.create_namespace("sales")
    return found


@pytest.fixture
def keys(s3, bucket):
    """A function that returns the ETag of each key in the bucket."""
    pages = s3.get_paginator("list_objects_v2").paginate
    return lambda: {each["Key"]: each["ETag"] for page in pages(Bucket=bucket) for each in page.get("Contents", ())}
