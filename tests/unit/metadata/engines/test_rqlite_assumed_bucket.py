"""A small encrypted PUT skips the read of its bucket, but behaves as if it had read it. Another server changes the bucket."""

# ruff: noqa: F811 - tests take the imported fixtures as parameters

from __future__ import annotations

import json
import secrets
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from botocore.exceptions import ClientError

from bleepstore.metadata.rqlite.client import RqliteClient
from bleepstore.metadata.rqlite.store import RqliteStore
from tests.support.cases import full_except
from tests.support.databases import Rqlite
from tests.support.fault_proxy import ALWAYS, Exchange, Fault, FaultProxy, answer, passing
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, anonymous, aws_chunked, sign
from tests.system.server.wire import Wire
from tests.unit.metadata.engines.rqlite_scenes import QUERY, node  # noqa: F401 - a fixture

pytestmark = pytest.mark.ci

BODY = b"0123456789" * 400


class Pair(NamedTuple):
    writer: RunningServer
    other: Any  # a client of the other server
    look_ups: list[bytes]  # the writer's


@pytest.fixture(scope="module", params=full_except(["16384", "0"], "16384"), ids=["inline", "blobs"])
def pair(node: Rqlite, tmp_path_factory: pytest.TempPathFactory, request: pytest.FixtureRequest) -> Iterator[Pair]:
    look_ups: list[bytes] = []

    def record(exchange: Exchange) -> None:
        exchange.rest = exchange.body()
        look_ups.extend([exchange.rest] * (b":wanted" in exchange.rest))
        passing(exchange)

    root, blobs = tmp_path_factory.mktemp("servers"), tmp_path_factory.getbasetemp() / "shared-blobs"
    blobs.mkdir(exist_ok=True)  # both runs share the node's metadata
    for name in ("writer", "other"):
        (root / name).mkdir()
        (root / name / "objects").symlink_to(blobs)
    environ = node.environ | {
        "BLEEPSTORE_STORAGE_INLINE_MAX_BYTES": request.param,
        "BLEEPSTORE_ENCRYPTION_KEYS": f"key:{'A' * 43}=",
    }
    with FaultProxy(node.url) as proxy:
        proxy.add(Fault(answer(503), contains=("/nodes",), times=ALWAYS))  # or the server would bypass the proxy
        proxy.add(Fault(record, contains=(QUERY,), times=ALWAYS))
        writer = RunningServer(root / "writer", environ=environ | {"BLEEPSTORE_METADATA_RAFT_URLS": proxy.url})
        other = RunningServer(root / "other", environ=environ)
        try:
            yield Pair(writer.start(), other.start().client(), look_ups)
        finally:
            writer.kill9()
            other.kill9()


@pytest.fixture
def bucket(pair: Pair) -> str:
    """A bucket that the writer has seen, and in which anybody may write."""
    name = f"bucket-{secrets.token_hex(4)}"
    pair.other.create_bucket(Bucket=name)
    set_policy(pair, name, "Allow")
    assert put(pair, name, "first") == (200, "")
    return name


def set_policy(pair: Pair, bucket: str, effect: str) -> None:
    statement = {"Effect": effect, "Principal": "*", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    pair.other.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))


def put(pair: Pair, bucket: str, key: str, *headers: tuple[str, str]) -> tuple[int, str]:
    with Wire(pair.writer.port) as wire:
        wire.send(anonymous(Draft("PUT", f"/{bucket}/{key}", list(headers), BODY)).wire())
        reply = wire.answer("PUT")
    return reply.status, reply.code if reply.status >= 400 else ""


def keys(pair: Pair, bucket: str) -> list[str]:
    return [each["Key"] for each in pair.other.list_object_versions(Bucket=bucket).get("Versions", [])]


def test_small_encrypted_puts_do_not_read_their_bucket(pair: Pair, bucket: str) -> None:
    pair.look_ups.clear()
    assert put(pair, bucket, "raw") == (200, "")
    pair.writer.client().put_object(Bucket=bucket, Key="sdk", Body=BODY)
    assert [each for each in pair.look_ups if bucket.encode() in each] == []
    assert keys(pair, bucket) == ["first", "raw", "sdk"]


def test_an_unencrypted_put_reads_its_bucket_unless_it_is_empty(pair: Pair, bucket: str, tmp_path: Path) -> None:
    """A rejected commit deletes its blob, so only the look-up shows that no plain blob was written on an assumption."""
    (tmp_path / "plain").mkdir()
    (tmp_path / "plain" / "objects").symlink_to((pair.writer.data_dir / "objects").resolve())
    server = RunningServer(
        tmp_path / "plain", environ={**pair.writer.environ, "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false"}
    )
    try:
        s3 = server.start().client()
        s3.head_bucket(Bucket=bucket)
        for body, options, reads in ((BODY, {}, 1), (b"", {}, 0), (BODY, {"ServerSideEncryption": "AES256"}, 0)):
            pair.look_ups.clear()
            s3.put_object(Bucket=bucket, Key="k", Body=body, **options)
            assert sum(bucket.encode() in each for each in pair.look_ups) == reads
    finally:
        server.kill9()


def test_a_new_policy_applies_to_the_next_put(pair: Pair, bucket: str) -> None:
    set_policy(pair, bucket, "Deny")
    assert put(pair, bucket, "denied") == (403, "AccessDenied")
    set_policy(pair, bucket, "Allow")
    assert put(pair, bucket, "allowed") == (200, "")
    assert keys(pair, bucket) == ["allowed", "first"]


def test_a_denied_caller_learns_nothing_from_a_condition(pair: Pair, bucket: str) -> None:
    assert put(pair, bucket, "first", ("If-None-Match", "*")) == (412, "PreconditionFailed")
    set_policy(pair, bucket, "Deny")
    assert put(pair, bucket, "first", ("If-None-Match", "*")) == (403, "AccessDenied")


def test_a_bucket_that_was_deleted_or_created_again_is_not_the_assumed_one(pair: Pair, bucket: str) -> None:
    pair.other.delete_object(Bucket=bucket, Key="first")
    pair.other.delete_bucket(Bucket=bucket)
    pair.other.create_bucket(Bucket=bucket)
    assert put(pair, bucket, "k") == (403, "AccessDenied")
    pair.other.delete_bucket(Bucket=bucket)
    assert put(pair, bucket, "k") == (404, "NoSuchBucket")


def test_a_repeated_put_has_the_same_signed_chunks_and_the_new_defaults(pair: Pair, bucket: str) -> None:
    other, retention = pair.other, {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}
    other.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    lock = {"ObjectLockEnabled": "Enabled", "Rule": retention}
    other.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=lock)
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    other.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})

    headers = [("x-amz-decoded-content-length", str(len(BODY))), ("Content-Encoding", "aws-chunked")]
    draft = Draft("PUT", f"/{bucket}/k", headers, payload_hash="STREAMING-AWS4-HMAC-SHA256-PAYLOAD")
    signed = sign(draft, Keys(pair.writer.access_key, pair.writer.secret_key))
    with Wire(pair.writer.port) as wire:
        wire.send(signed.wire(aws_chunked([BODY[:100], BODY[100:]], signed.chain)))
        reply = wire.answer("PUT")
    assert reply.status == 200, reply.body
    stored = other.get_object(Bucket=bucket, Key="k")
    assert (stored["Body"].read(), stored["VersionId"]) == (BODY, reply.header("x-amz-version-id"))
    assert (stored["ServerSideEncryption"], stored["ObjectLockMode"]) == ("AES256", "GOVERNANCE")
    assert keys(pair, bucket) == ["first", "k"]


@pytest.mark.parametrize("document", ["encryption", "policy"])
def test_a_server_error_ends_with_the_setting_that_caused_it(
    pair: Pair, bucket: str, node: Rqlite, document: str
) -> None:
    """Such a request fails before its commit, which would have noticed the change."""
    with closing(RqliteStore(RqliteClient([node.url]))) as store:
        before = store.bucket(bucket).documents.get(document)
        store.put_document(bucket, document, "unreadable", secrets.token_hex(16))
        assert [put(pair, bucket, "refused")[0] for _ in range(2)] == [500, 500]
        store.put_document(bucket, document, before, secrets.token_hex(16))
    assert put(pair, bucket, "stored") == (200, "")
    assert keys(pair, bucket) == ["first", "stored"]


def test_an_append_reads_its_bucket(pair: Pair, bucket: str) -> None:
    set_policy(pair, bucket, "Deny")
    with pytest.raises(ClientError, match="AccessDenied"):
        pair.writer.client().put_object(Bucket=bucket, Key="first", Body=b"more", WriteOffsetBytes=len(BODY))
