"""One server with many directories, so that each test can have its own origin."""

import json
import re
from urllib.parse import quote, unquote

import pytest

from tests.support.fault_proxy import passing
from tests.support.origins import FILES, Attached, with_origins, write_files


@pytest.fixture(scope="module")
def unused(shared_server, tmp_path_factory):
    roots = {f"origin-{number}": tmp_path_factory.mktemp("origin") for number in range(40)}
    server = shared_server(environ=with_origins(**roots))
    return ((Attached(server, name), root) for name, root in roots.items())


@pytest.fixture
def attach(unused):
    def attach(files=FILES, **options):
        bucket, root = next(unused)
        write_files(root, files)
        return bucket.attach(bucket.bucket, **options), root

    return attach


def behind(proxy, server, bucket):
    keys = {"access_key_id": server.access_key, "secret_access_key": server.secret_key}
    return {"backend": "aws", "aws": {"bucket": bucket, "endpoint_url": proxy.url, "use_path_style": True, **keys}}


def merging(s3, bucket, fold):
    """Return a proxy's action with which a bucket takes names for one object if `fold` makes them equal."""
    public = {"Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": f"arn:aws:s3:::{bucket}/*"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": [public]}))  # a changed request is not signed

    def act(exchange):
        path = exchange.target.partition("?")[0]
        names = (f"/{bucket}/{each['Key']}" for each in s3.list_objects_v2(Bucket=bucket).get("Contents", ()))
        stored = next((each for each in names if fold(each) == fold(unquote(path))), None)
        if stored not in (None, unquote(path)):
            head = exchange.head.replace(path.encode(), quote(stored).encode(), 1)
            exchange.head = re.sub(rb"(?i)\r\nauthorization:[^\r]*", b"", head)
        passing(exchange)

    return act
