"""Tests for quotas under load, with 64 writers, two workers and server kills."""

from __future__ import annotations

import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from botocore.exceptions import ClientError, HTTPClientError

from bleepstore.domain import quotas
from bleepstore.domain.names import canonical_id, new_op_id
from bleepstore.domain.quotas import Limits, Quota
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.conftest import StartServer
from tests.support.servers import RunningServer, boto_client

WRITERS = 64
SIZES = (1_000, 100_000)  # inline, and as a blob
ANN = {"name": "ann", "access_key": "ann-access-key", "secret_key": "ann-secret-key"}
FULL = "QuotaExceeded"


@pytest.mark.parametrize("size_bytes", SIZES)
def test_concurrent_writers_fill_bucket_and_user_quotas_exactly(start_server: StartServer, size_bytes: int) -> None:
    """R-21: of 64 concurrent writers, exactly as many succeed as the quota has room for, even after kills."""
    server = start_server(workers=2, environ={"BLEEPSTORE_AUTH_USERS": json.dumps([ANN])})
    ann = boto_client(server.endpoint, ANN["access_key"], ANN["secret_key"], max_pool_connections=WRITERS)
    root = server.client(max_pool_connections=WRITERS)
    root.create_bucket(Bucket="limited")
    for name in ("ann-1", "ann-2"):
        ann.create_bucket(Bucket=name)
    room = 40
    _set(server, "limited", canonical_id("ann"), Limits(room * size_bytes + size_bytes - 1))

    _storm(lambda number: _put(root, "limited", f"early/{number}", size_bytes), server.kill9)
    server.start()
    _storm(lambda number: _put(ann, f"ann-{number % 2 + 1}", f"early/{number}", size_bytes), server.kill9)
    server.start()
    for client, buckets in ((root, ["limited"]), (ann, ["ann-1", "ann-2"])):
        there = sum(_count(client, bucket) for bucket in buckets)
        assert there <= room
        with ThreadPoolExecutor(WRITERS) as pool:
            jobs = [(client, buckets[number % len(buckets)], f"late/{number}", size_bytes) for number in range(WRITERS)]
            outcomes = list(pool.map(lambda job: _put(*job), jobs))
        assert outcomes.count("") == room - there
        assert outcomes.count(FULL) == WRITERS - (room - there)
        assert sum(_count(client, bucket) for bucket in buckets) == room
        client.delete_object(Bucket=buckets[0], Key=client.list_objects_v2(Bucket=buckets[0])["Contents"][0]["Key"])
        assert _put(client, buckets[-1], "again", size_bytes) == ""
        assert _put(client, buckets[-1], "one more", size_bytes) == FULL
    server.kill9()
    for quota in _read(server, "limited", canonical_id("ann")):
        assert (quota.size_bytes, quota.objects) == (room * size_bytes, room)


def _storm(write: Callable[[int], str], kill: Callable[[], None]) -> None:
    """Start the writers, and kill the server once a few of them have a response."""
    with ThreadPoolExecutor(WRITERS) as pool:
        running = [pool.submit(write, number) for number in range(WRITERS)]
        for each in running[:5]:
            each.result()
        kill()


def _put(s3: Any, bucket: str, key: str, size_bytes: int) -> str:
    """Upload an object, and return the error code, or "" on success."""
    try:
        s3.put_object(Bucket=bucket, Key=key, Body=b"x" * size_bytes)
    except ClientError as error:
        return str(error.response["Error"]["Code"])
    except HTTPClientError as error:
        return type(error).__name__
    return ""


def _count(s3: Any, bucket: str) -> int:
    return int(s3.list_objects_v2(Bucket=bucket)["KeyCount"])


def _metadata(server: RunningServer) -> SqliteStore:
    metadata = SqliteStore.from_path(server.data_dir / "metadata.db")
    metadata.open()
    return metadata


def _set(server: RunningServer, bucket: str, user_id: str, limits: Limits) -> None:
    metadata = _metadata(server)
    metadata.put_document(bucket, quotas.DOCUMENT, quotas.dump(limits), new_op_id())
    metadata.limit_user(user_id, limits)
    metadata.close()


def _read(server: RunningServer, bucket: str, user_id: str) -> list[Quota]:
    metadata = _metadata(server)
    try:
        assert list(metadata.verify()) == []
        return [metadata.bucket_quota(metadata.bucket(bucket)), metadata.user_quota(user_id)]
    finally:
        metadata.close()
