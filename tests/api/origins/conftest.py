"""One server with many directories, so that each test can have its own origin."""

import pytest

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
