"""Reads get the same bytes, access decisions, log events and metrics as from release 0.28.1, on the same data.

Only the explanations of denials differ.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from itertools import product
from random import Random

import pytest

from tests.api.s3.conftest import ring
from tests.support.iam_users import ALLOW_ALL, iam_of, new_user, policy
from tests.support.releases import BEFORE_BLOCKS, unpack_release
from tests.support.servers import RunningServer
from tests.support.signing import Keys, anonymous, presign, sign
from tests.system.server.fast_path.way_checks import FLAGS, assert_no_differences, check_repeated
from tests.system.server.fast_path.ways import Case, Ways, both_ways, events
from tests.system.server.fast_path.ways_callers import cases_of
from tests.system.server.fast_path.ways_corpus import LARGE, ROOT, SMALL, case, seed

pytestmark = [pytest.mark.full, pytest.mark.needs_sqlite, pytest.mark.timeout(900)]

KEYS = ("ann/a", "ann/secret/a", "bob/a", "ann/absent", "bob/deleted")
RESOURCES = ("*", "*", "${aws:username}/*", "*/secret/*", "b?b/a")
CONDITIONS = (
    {"Bool": {"aws:SecureTransport": "true"}},
    {"Bool": {"aws:SecureTransport": "false"}},
    {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}},
    {"NotIpAddress": {"aws:SourceIp": "10.0.0.0/8"}},
    {"StringLike": {"aws:UserAgent": "sdk*"}},
    {"StringEquals": {"s3:authType": "REST-HEADER"}},
    {"StringEquals": {"s3:ExistingObjectTag/owner": "${aws:username}"}},
    {"StringEquals": {"aws:RequestedRegion": "us-east-1"}},
    {"Null": {"s3:signatureAge": "true"}},
)
HEADERS = ("User-Agent: sdk/1", "X-Forwarded-For: 192.0.2.9", "X-Forwarded-Proto: https", "Range: bytes=1-2")
CUSTOMER = "x-amz-server-side-encryption-customer-"
CUSTOMER_KEY = (
    f"{CUSTOMER}algorithm: AES256",
    f"{CUSTOMER}key: {base64.b64encode(b'k' * 32).decode()}",
    f"{CUSTOMER}key-MD5: {base64.b64encode(hashlib.md5(b'k' * 32).digest()).decode()}",
)
FEATURES = {
    "plain": {"Tagging": "a=b"},
    "locked": {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": datetime.now(UTC) + timedelta(days=9)},
    "sse-s3": {"ServerSideEncryption": "AES256"},
    "sse-kms": {"ServerSideEncryption": "aws:kms"},
    "sse-c": {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32},
}
OPTIONS = (
    (), ("Range: bytes=3-9",), ("Range: bytes=999999-",), ("If-None-Match: *",), ('If-Match: "x"',), CUSTOMER_KEY,
    ("x-amz-checksum-mode: ENABLED",), ("x-amz-checksum-mode: ENABLED", "Range: bytes=0-"), ("Content-Length: 0",),
    ("x-amz-api-version: 2006-03-01", "x-amz-te: append-md5"), ("x-amz-tagging-directive: ACCESS",),
    ("Origin: https://example.com",), ("x-amz-write-offset-bytes: 0",), ("x-amz-server-side-encryption: AES256",),
)  # fmt: skip

users: dict[str, Keys] = {}


def seed_more(server: RunningServer) -> None:
    seed(server)
    s3, iam = server.client(), iam_of(server)
    narrow = {"Effect": "Deny", "Action": ["s3:ListBucket", "s3:GetObjectRetention", "kms:Decrypt"], "Resource": "*"}
    users.update(ann=new_user(iam, "ann", ALLOW_ALL), narrow=new_user(iam, "narrow", ALLOW_ALL, narrow))
    for bucket in ("featured", "guarded"):
        s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
    for (name, options), body in product(FEATURES.items(), (SMALL, LARGE)):
        s3.put_object(Bucket="featured", Key=f"{name}/{len(body)}", Body=body, **options)
    rule = {"ID": "old", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1_000}}
    s3.put_bucket_lifecycle_configuration(Bucket="featured", LifecycleConfiguration={"Rules": [rule]})
    cors = {"CORSRules": [{"AllowedOrigins": ["*"], "AllowedMethods": ["GET"]}]}
    s3.put_bucket_cors(Bucket="featured", CORSConfiguration=cors)
    logging = {"LoggingEnabled": {"TargetBucket": "open", "TargetPrefix": "logs/"}}
    s3.put_bucket_logging(Bucket="featured", BucketLoggingStatus=logging)
    for key in KEYS[:3]:
        s3.put_object(Bucket="guarded", Key=key, Body=key.encode(), Tagging=f"owner={key[:3]}")
    s3.delete_object(Bucket="guarded", Key="bob/deleted")


@pytest.fixture(scope="module")
def ways(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Ways]:
    home = tmp_path_factory.mktemp("released-reads")
    flags = *FLAGS, "--encryption.keys", ring("first"), "--server.trusted_proxies", "127.0.0.1"
    flags += "--encryption.by_default", "false"
    with both_ways(home, seed_more, *flags, release=unpack_release(BEFORE_BLOCKS, home / "release")) as both:
        yield both


def check_twice(ways: Ways, cases: list[Case]) -> None:
    """The second read of an object finds it in the cache."""
    found = [difference for each in cases if (difference := ways.replies_differ(each, 2))]
    assert_no_differences(found + ways.differences_in_log() + ways.differences_in_metrics())


@pytest.mark.parametrize("group", ["reads", "callers"])
def test_reads_are_as_released(ways: Ways, group: str) -> None:
    cases = [each for each in cases_of(group) if each.method in ("GET", "HEAD")]
    assert_no_differences(ways.differences(cases))
    check_repeated(ways, [each for each in cases if len(each.steps) == 1 and not each.ends])


@pytest.mark.parametrize("feature", [*FEATURES, "absent"])
def test_locks_encryption_lifecycle_and_cors_are_as_released(ways: Ways, feature: str) -> None:
    every = product(("GET", "HEAD"), (SMALL, LARGE), OPTIONS, (ROOT, users["narrow"]))
    cases = [
        case(None, method, f"/featured/{feature}/{len(body)}", *headers, by=sign, keys=keys)
        for method, body, headers, keys in every
    ]
    check_twice(ways, cases)


def test_generated_policies_decide_as_released(ways: Ways) -> None:
    random = Random(1)
    clients = [(each.client(), iam_of(each)) for each in ways.servers]
    for _ in range(50):
        own, of_bucket = random_policy(random), random_policy(random, Principal="*")
        for s3, iam in clients:
            iam.put_user_policy(UserName="ann", PolicyName="own", PolicyDocument=own)
            s3.put_bucket_policy(Bucket="guarded", Policy=of_bucket)
        cases = []
        for _ in range(20):
            by, keys = random.choice(((sign, users["ann"]), (presign, users["ann"]), (sign, ROOT), (anonymous, ROOT)))
            headers = random.sample(HEADERS, random.randrange(len(HEADERS)))
            target = f"/guarded/{random.choice(KEYS)}"
            cases.append(case(None, random.choice(("GET", "HEAD")), target, *headers, by=by, keys=keys))
        check_twice(ways, cases)
    statuses = {each["status"] for each in events(ways.short) if each.get("bucket") == "guarded"}
    assert statuses >= {200, 206, 403, 404}


def random_policy(random: Random, **more: str) -> str:
    statements = [
        {"Effect": effect, "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::guarded/{random.choice(RESOURCES)}"}
        for effect in ("Allow", random.choice(("Allow", "Deny")))
    ]
    statements.append(
        {"Effect": random.choice(("Allow", "Deny")), "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::guarded"}
    )
    conditions = ({"Condition": random.choice(CONDITIONS)} if random.random() < 0.8 else {} for _ in statements)
    return policy(*(each | condition | more for each, condition in zip(statements, conditions, strict=True)))
