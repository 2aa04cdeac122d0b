"""gRPC calls are authenticated, authorised, limited and recorded as S3 requests of the same caller."""

from __future__ import annotations

import base64
import hashlib
import select
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import boto3
import pytest

from bleepstore.domain.errors import AccessDenied
from tests.api.security.policies import policy, statement
from tests.support.audit_log import audit_records
from tests.support.grpc_client import MIB, Client, connect, credentials
from tests.support.ports import free_port
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer
from tests.support.waiting import wait_until
from tests.system.server.certificates import LOOPBACK, self_signed
from tests.system.server.grpc_api.conftest import BOB, Start, fails, logged, port_of, status_of, unfinished_upload

pytestmark = pytest.mark.ci

ELSEWHERE = "127.0.0.7"
NEEDS = {
    "GetObject": {"GetObject"},
    "HeadObject": {"GetObject"},
    "BatchGet": {"GetObject"},
    "PutObject": {"PutObject"},
    "CopyObject": {"GetObject", "PutObject"},
    "DeleteObject": {"DeleteObject"},
    "ListObjects": {"ListBucket"},
    "DeleteBucket": {"DeleteBucket"},
}
ACTIONS = sorted(set().union(*NEEDS.values()))


def permitted(client: Client, bucket: str) -> set[str]:
    source = {"source_bucket": bucket, "source_key": "k"}
    calls = {
        "GetObject": lambda: client.get(bucket, "k"),
        "HeadObject": lambda: client.call("HeadObject", bucket=bucket, key="k"),
        "BatchGet": lambda: client.batch(bucket, ["k"]),
        "PutObject": lambda: client.upload({"header": {"bucket": bucket, "key": "new"}}, {"finish": True}),
        "CopyObject": lambda: client.call("CopyObject", bucket=bucket, key="new", **source),
        "DeleteObject": lambda: client.call("DeleteObject", bucket=bucket, key="new"),
        "ListObjects": lambda: client.call("ListObjects", bucket=bucket),
        "DeleteBucket": lambda: client.call("DeleteBucket", bucket=bucket),
    }
    statuses = {name: status_of(call) for name, call in calls.items()}
    assert set(statuses.values()) <= {"OK", "PERMISSION_DENIED", "FAILED_PRECONDITION"}  # the bucket is not empty
    return {name for name, status in statuses.items() if status != "PERMISSION_DENIED"}


@contextmanager
def client_elsewhere(server: RunningServer) -> Iterator[Client]:
    """Connect from the address ELSEWHERE. grpcio cannot choose its source address, so a thread copies the bytes."""

    def copy() -> None:
        target = ("127.0.0.1", port_of(server))
        with listener.accept()[0] as near, socket.create_connection(target, source_address=(ELSEWHERE, 0)) as far:
            other = {near: far, far: near}
            with suppress(ConnectionError):
                while data := (ready := select.select(list(other), [], [])[0][0]).recv(MIB):
                    other[ready].sendall(data)

    with socket.create_server(("127.0.0.1", free_port())) as listener:
        threading.Thread(target=copy, daemon=True).start()
        with connect(listener.getsockname()[1], ACCESS_KEY, SECRET_KEY) as client:
            yield client


def test_each_method_needs_exactly_the_permissions_of_its_s3_operation(client: Client, s3: Any, bucket: str) -> None:
    """S-09."""
    bob = client.using(credentials(*BOB))
    client.put(bucket, "k")
    assert permitted(bob, bucket) == permitted(client.anonymous, bucket) == set()
    for actions in (*({each} for each in ACTIONS), set(ACTIONS)):
        s3.put_bucket_policy(Bucket=bucket, Policy=policy(statement(bucket, *actions)))
        expected = {name for name, needs in NEEDS.items() if needs <= actions}
        assert permitted(bob, bucket) == expected
        assert permitted(client.anonymous, bucket) == expected - {"CopyObject"}
        s3.put_bucket_policy(Bucket=bucket, Policy=policy(statement(bucket, *actions, effect="Deny")))
        assert permitted(client, bucket) == {name for name, needs in NEEDS.items() if not needs & actions}
    assert not bob.call("ListBuckets", prefix=bucket).buckets
    with fails("ALREADY_EXISTS", "BucketAlreadyExists"):
        bob.call("CreateBucket", bucket=bucket)
    with fails("PERMISSION_DENIED", "AccessDenied"):
        client.anonymous.call("CreateBucket", bucket="anonymous")
    with fails("PERMISSION_DENIED", "AccessDenied"):
        client.anonymous.call("ListBuckets")


def test_an_anonymous_stream_is_rejected_early_or_stored_intact(client: Client, s3: Any, bucket: str) -> None:
    with unfinished_upload(client.anonymous, bucket, "k") as (call, _), fails("PERMISSION_DENIED", "AccessDenied"):
        call.result()
    s3.put_bucket_policy(Bucket=bucket, Policy=policy(statement(bucket, "PutObject")))
    assert client.anonymous.put(bucket, "k", bytes(MIB + 1)).etag == hashlib.md5(bytes(MIB + 1)).hexdigest()


@pytest.mark.parametrize(
    ("metadata", "code"),
    [
        (credentials(ACCESS_KEY, "wrong"), "SignatureDoesNotMatch"),
        (credentials(SECRET_KEY, ACCESS_KEY), "InvalidAccessKeyId"),
        (credentials("a//s3/aws4_request", SECRET_KEY), "InvalidAccessKeyId"),
        ({"x-access-key": ACCESS_KEY}, "MissingSecurityHeader"),
        ({"authorization": "Bearer x"}, "MissingSecurityHeader"),
    ],
)
def test_wrong_credentials_are_not_anonymous(client: Client, bucket: str, metadata: dict[str, str], code: str) -> None:
    with fails("UNAUTHENTICATED", code):
        client.anonymous.using(metadata).call("HeadObject", bucket=bucket, key="k")


def test_credentials_from_another_machine_need_tls() -> None:
    from bleepstore.grpc_api.call import credential_in

    assert credential_in(credentials(*BOB), "192.0.2.1", is_secure=True)
    with pytest.raises(AccessDenied, match="only over TLS"):
        credential_in(credentials(*BOB), "192.0.2.1", is_secure=False)


def test_temporary_credentials_need_their_token(client: Client, server: RunningServer) -> None:
    sts = boto3.Session(*BOB, region_name="us-east-1").client("sts", endpoint_url=server.endpoint)
    issued = sts.get_session_token()["Credentials"]
    session = client.using(credentials(issued["AccessKeyId"], issued["SecretAccessKey"]))
    session.using({"x-session-token": issued["SessionToken"]}).call("ListBuckets")
    assert status_of(lambda: session.call("ListBuckets")) == "UNAUTHENTICATED"
    assert status_of(lambda: session.using({"x-session-token": "wrong"}).call("ListBuckets")) == "UNAUTHENTICATED"


def test_names_and_metadata_cannot_select_another_route(client: Client, bucket: str) -> None:
    for name in (
        "",
        "..",
        ".bleepstore",
        f"{bucket}/k",
        f"{bucket}?policy",
        f"{bucket}%2Fk",
        "?Action=ListUsers",
        "a\n",
    ):
        with fails("INVALID_ARGUMENT", "InvalidBucketName"):
            client.call("DeleteBucket", bucket=name)
    for name in ("metrics", "healthz", "docs"):
        with fails("NOT_FOUND", "NoSuchBucket"):
            client.anonymous.call("ListObjects", bucket=name)
    for caller, key in ((client.anonymous, "v2/metrics/cluster"), (client, "admin/v3/info")):
        with fails("NOT_FOUND", "NoSuchBucket"):
            caller.get("minio", key)
    for name in ("x-amz-copy-source", "x-amz-account-id", "x-amz-content-sha256", "x-amz-grant-bin", "if-match"):
        with fails("INVALID_ARGUMENT", "InvalidArgument", name):
            client.using({name: b"x"}).put(bucket, "k")


def test_policies_see_the_callers_address(client: Client, server: RunningServer, s3: Any, bucket: str) -> None:
    client.put(bucket, "k")
    condition = {"IpAddress": {"aws:SourceIp": ELSEWHERE}, "Bool": {"aws:SecureTransport": "false"}}
    s3.put_bucket_policy(Bucket=bucket, Policy=policy(statement(bucket, "GetObject", condition=condition)))
    with client_elsewhere(server) as other:
        assert other.anonymous.using({"x-forwarded-proto": "https"}).get(bucket, "k") == b"data"
    with fails("PERMISSION_DENIED", "AccessDenied"):
        client.anonymous.using({"x-forwarded-for": ELSEWHERE}).get(bucket, "k")


def test_object_lock_applies(client: Client, bucket: str) -> None:
    locked = f"{bucket}-locked"
    client.using({"x-amz-bucket-object-lock-enabled": "true"}).call("CreateBucket", bucket=locked)
    header = {"bucket": locked, "key": "k", "checksum_algorithm": "CRC32"}
    holder = client.using({"x-amz-object-lock-legal-hold": "ON"})
    stored = holder.upload({"header": header, "finish": True, "checksum_digest": bytes(4)})
    with fails("PERMISSION_DENIED", "AccessDenied"):
        client.call("DeleteObject", bucket=locked, key="k", version_id=stored.version_id)


@pytest.mark.full
def test_quotas_apply(start: Start) -> None:
    from minio import MinioAdmin
    from minio.credentials import StaticProvider

    server, client = start()
    keys = StaticProvider(ACCESS_KEY, SECRET_KEY)
    MinioAdmin(endpoint=f"127.0.0.1:{server.port}", credentials=keys, secure=False).bucket_quota_set("photos", MIB)
    with fails("RESOURCE_EXHAUSTED", "QuotaExceeded"):
        client.put("photos", "k", bytes(2 * MIB))


@pytest.mark.full
def test_audit_metrics_and_the_failure_limit_see_the_caller(start: Start, tmp_path: Path) -> None:
    audit = tmp_path / "audit.log"
    server, client = start("--observability.audit_file", str(audit), "--server.limits.address_failures_per_min", "1")
    wrong = {"x-secret-key": "wrong"}
    with client_elsewhere(server) as other:
        other.put("photos", "audited")
        assert "RESOURCE_EXHAUSTED" in [status_of(lambda: other.using(wrong).call("ListBuckets")) for _ in range(10)]
    assert status_of(lambda: client.using(wrong).call("ListBuckets")) == "UNAUTHENTICATED"
    (entry,) = wait_until(
        lambda: [each for each in audit_records(audit) if each.get("key") == "audited"], "the audit log"
    )
    assert {ELSEWHERE, ACCESS_KEY, "PutObject"} <= set(map(str, entry.values()))
    call = client.call("GetObject", bucket="photos", key="audited")
    list(call)
    request_id = dict(call.trailing_metadata())["x-request-id"]
    logged(server, "request.finished", request_id=request_id, remote_address="127.0.0.1")
    with urlopen(f"{server.endpoint}/metrics") as scrape:
        counted = [line for line in scrape.read().decode().splitlines() if '"PutObject"' in line]
    assert any(float(line.split()[-1]) == 1 for line in counted)


@pytest.mark.full
@pytest.mark.parametrize("fast_path", ["true", "false"])
def test_tls_counts_for_policies_and_customer_keys(start: Start, tmp_path: Path, fast_path: str) -> None:
    certificate = self_signed(tmp_path, LOOPBACK)
    flags = ("--server.trusted_proxies", "127.0.0.1", "--server.short_way", fast_path)
    server, local = start(*flags, certificate=certificate)
    client = local.using({"x-forwarded-for": "192.0.2.1"})  # a local client may use SSE-C even without TLS
    key, prefix = b"k" * 32, "x-amz-server-side-encryption-customer-"
    encoded, md5 = (base64.b64encode(each).decode() for each in (key, hashlib.md5(key).digest()))
    keyed = client.using({f"{prefix}algorithm": "AES256", f"{prefix}key": encoded, f"{prefix}key-md5": md5})
    assert status_of(lambda: keyed.using({"x-forwarded-proto": "http"}).put("photos", "k")) == "INVALID_ARGUMENT"
    s3 = server.client(verify=str(certificate))
    denial = statement("photos", "*", effect="Deny", condition={"Bool": {"aws:SecureTransport": "false"}})
    s3.put_bucket_policy(Bucket="photos", Policy=policy(denial))
    keyed.put("photos", "k")
    assert keyed.batch("photos", ["k"]) == [("k", b"data")]
    read = s3.get_object(Bucket="photos", Key="k", SSECustomerAlgorithm="AES256", SSECustomerKey=key)
    assert read["Body"].read() == b"data"
    with fails("INVALID_ARGUMENT", "InvalidRequest"):
        client.get("photos", "k")
    assert encoded not in server.log()


@pytest.mark.full
@pytest.mark.parametrize(("proxy", "status"), [("192.0.2.1", "PERMISSION_DENIED"), ("127.0.0.1", "OK")])
def test_policies_see_the_tls_version_of_direct_callers(start: Start, tmp_path: Path, proxy: str, status: str) -> None:
    certificate = self_signed(tmp_path, LOOPBACK)
    server, client = start("--server.trusted_proxies", proxy, certificate=certificate)
    denial = statement("photos", "PutObject", effect="Deny", condition={"NumericEquals": {"s3:TlsVersion": "1.3"}})
    server.client(verify=str(certificate)).put_bucket_policy(Bucket="photos", Policy=policy(denial))
    assert status_of(lambda: client.put("photos", "k")) == status


def test_flask_hooks_see_calls(start: Start) -> None:
    _, client = start("--server.extension", "examples/windows_names.py")
    client.put("photos", "allowed")
    assert status_of(lambda: client.put("photos", "what?")) == "INVALID_ARGUMENT"
