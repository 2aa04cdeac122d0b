"""Reads that need no view get the access decisions and the responses that their views would give."""

from __future__ import annotations

import hashlib
import json
import os
import signal
from collections.abc import Iterator
from contextlib import ExitStack, closing
from random import Random
from typing import Any

import boto3
import pytest

from bleepstore import create_app
from bleepstore.config import load_config
from bleepstore.s3.fast_path import FastPath
from bleepstore.s3.response import BlobResponse
from bleepstore.s3.routing.routed import Incoming
from bleepstore.server.http.body import NO_BODY
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.http.lockstep import JOBS_MAX
from bleepstore.server.http.parser import parse_head
from tests.s3.conftest import ring
from tests.server.test_exchange import iam_of
from tests.server.wire import Wire
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer
from tests.support.signing import Draft, Keys, Signed, anonymous, presign, sign

pytestmark = [pytest.mark.ci, pytest.mark.needs_sqlite]

ROOT = Keys(ACCESS_KEY, SECRET_KEY)
PROXY = "10.0.0.1"
BODIES = {size: hashlib.shake_128(b"body").digest(size) for size in (0, 4_096, 60_000, 200_000, 1_500_000)}
KEYS = ("ann/a", "ann/secret/a", "bob/a")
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
HEADERS = (("User-Agent", "sdk/1"), ("X-Forwarded-For", "192.0.2.9"), ("X-Forwarded-Proto", "https"))
ALLOW_ALL = {"Effect": "Allow", "Action": "s3:*", "Resource": "*"}

Reply = tuple[list[str], bytes]  # the header lines before the request id, and the body


@pytest.fixture(scope="module")
def sealing(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    environ = {"BLEEPSTORE_ENCRYPTION_KEYS": ring("first"), "BLEEPSTORE_SERVER_TRUSTED_PROXIES": PROXY}
    server = RunningServer(tmp_path_factory.mktemp("plain-reads") / "data", environ=environ).start()
    s3 = server.client()
    for bucket in ("sealed", "guarded"):
        s3.create_bucket(Bucket=bucket)
    s3.put_bucket_versioning(Bucket="sealed", VersioningConfiguration={"Status": "Enabled"})
    for size, body in BODIES.items():
        s3.put_object(Bucket="sealed", Key=str(size), Body=body, ServerSideEncryption="AES256")
    for key in KEYS:
        s3.put_object(Bucket="guarded", Key=key, Body=key.encode(), Tagging=f"owner={key[:3]}")
    yield server
    server.kill9()


@pytest.fixture(scope="module")
def fast_path(sealing: RunningServer) -> Iterator[FastPath]:
    """The fast path in this process, which shares the server's data as a second worker would."""
    options = {"data_dir": str(sealing.data_dir), "observability.metrics": "false"}
    with closing(create_app(load_config(options, sealing.environment())).lifecycle) as lifecycle:
        lifecycle.store.metadata.open()
        lifecycle.store.storage.open()
        yield lifecycle.short_way


def both_replies(
    fast_path: FastPath, request: Signed, peer: str = "127.0.0.1", is_secure: bool = False
) -> tuple[Reply | None, Reply | None]:
    """Return the reply without the view, and the view's. None stands for anything but a success."""
    head = parse_head(request.head()[:-4], WireLimits())
    routed = fast_path.route(head.method, head.target, head.fields)
    assert routed is not None
    found, short = fast_path.look_up(routed), None
    assert found is not None
    if (cached := fast_path.repeat(found, head.fields, peer, is_secure)) is not None:
        lines = cached.described.before.decode().split("\r\n")[1:-1]
        if isinstance(cached, BlobResponse):
            with closing(cached.body):
                short = lines, b"".join(cached.body)
        else:
            short = lines, cached.body
    started: list[Any] = []
    incoming = Incoming(head.method, head.target, head.fields, NO_BODY, peer, is_secure)
    with closing(fast_path.respond(incoming, lambda *start: started.extend(start), routed)) as body:
        status, headers = started
        return short, ([": ".join(each) for each in headers[:-3]], b"".join(body)) if status == "200 OK" else None


def policy(*statements: dict[str, Any]) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def random_policy(random: Random, **more: str) -> str:
    statements = (
        {"Effect": effect, "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::guarded/{random.choice(RESOURCES)}"}
        | ({"Condition": random.choice(CONDITIONS)} if random.random() < 0.8 else {})
        | more
        for effect in ("Allow", random.choice(("Allow", "Deny")))
    )
    return policy(*statements)


def new_user(iam: Any, name: str) -> Keys:
    iam.create_user(UserName=name)
    iam.put_user_policy(UserName=name, PolicyName="own", PolicyDocument=policy(ALLOW_ALL))
    key = iam.create_access_key(UserName=name)["AccessKey"]
    return Keys(key["AccessKeyId"], key["SecretAccessKey"])


def test_generated_policies_decide_alike_with_and_without_the_view(sealing: RunningServer, fast_path: FastPath) -> None:
    random, s3, iam, seen = Random(1), sealing.client(), iam_of(sealing), set()
    ann = new_user(iam, "ann")
    for _ in range(50):
        own, of_bucket = random_policy(random), random_policy(random, Principal="*")
        iam.put_user_policy(UserName="ann", PolicyName="own", PolicyDocument=own)
        s3.put_bucket_policy(Bucket="guarded", Policy=of_bucket)
        for _ in range(20):
            headers = random.sample(HEADERS, random.randrange(len(HEADERS)))
            draft = Draft(random.choice(("GET", "HEAD")), f"/guarded/{random.choice(KEYS)}", headers)
            request = random.choice((sign(draft, ann), presign(draft, ann), sign(draft, ROOT), anonymous(draft)))
            connection = random.choice((PROXY, "10.0.0.2", "192.0.2.1")), random.random() < 0.5
            short, of_view = both_replies(fast_path, request, *connection)
            assert short == of_view, (own, of_bucket, request, connection)
            seen.add(short is None)
    assert seen == {False, True}


@pytest.mark.parametrize("size", BODIES)
@pytest.mark.parametrize("method", ["GET", "HEAD"])
def test_sse_s3_objects_need_no_view(fast_path: FastPath, method: str, size: int) -> None:
    for headers in ([], [("x-amz-checksum-mode", "ENABLED")]) * 2:
        short, of_view = both_replies(fast_path, sign(Draft(method, f"/sealed/{size}", headers), ROOT))
        assert of_view is not None
        assert of_view[1] == (BODIES[size] if method == "GET" else b"")
        assert short == of_view or (short is None and size > 65_536)  # a file's path may not be in the kernel's cache


@pytest.mark.parametrize(
    "encryption", [{"ServerSideEncryption": "aws:kms"}, {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}]
)
def test_other_kinds_of_encryption_need_the_view(
    sealing: RunningServer, fast_path: FastPath, encryption: dict[str, str]
) -> None:
    sealing.client().put_object(Bucket="sealed", Key="other", Body=b"other", **encryption)
    for method in ("GET", "HEAD") * 2:
        assert both_replies(fast_path, sign(Draft(method, "/sealed/other"), ROOT))[0] is None


def test_a_change_in_another_process_applies_to_the_next_read(sealing: RunningServer, fast_path: FastPath) -> None:
    iam = iam_of(sealing)
    bob = new_user(iam, "bob")
    request = sign(Draft("GET", "/sealed/4096"), bob)
    assert all(both_replies(fast_path, request))
    iam.put_user_policy(UserName="bob", PolicyName="no", PolicyDocument=policy(ALLOW_ALL | {"Effect": "Deny"}))
    assert not any(both_replies(fast_path, request))
    iam.delete_user_policy(UserName="bob", PolicyName="no")
    assert all(both_replies(fast_path, request))
    iam.update_access_key(UserName="bob", AccessKeyId=bob.access_key, Status="Inactive")
    assert not any(both_replies(fast_path, request))


def test_an_sdk_with_a_session_needs_no_view_until_the_user_loses_access(
    sealing: RunningServer, fast_path: FastPath
) -> None:
    iam = iam_of(sealing)
    cem = new_user(iam, "cem")
    sts = boto3.Session(cem.access_key, cem.secret_key).client("sts", "us-east-1", endpoint_url=sealing.endpoint)
    session = sts.get_session_token()["Credentials"]
    headers = [("x-amz-security-token", session["SessionToken"]), ("x-amz-user-agent", "aws-sdk-js/3")]
    draft = Draft("GET", "/sealed/4096?x-id=GetObject", headers)
    request = sign(draft, Keys(session["AccessKeyId"], session["SecretAccessKey"]))
    short, of_view = both_replies(fast_path, request)
    assert short is not None
    assert short == of_view
    iam.delete_user_policy(UserName="cem", PolicyName="own")
    assert not any(both_replies(fast_path, request))


def test_reads_that_arrive_together_each_get_their_own_response(sealing: RunningServer) -> None:
    cases = [(sign(Draft("GET", f"/sealed/{size}"), ROOT).wire(), 200, body) for size, body in BODIES.items()]
    cases += [
        (sign(Draft("GET", "/sealed/absent"), ROOT).wire(), 404, b"NoSuchKey"),
        (anonymous(Draft("GET", "/sealed/4096")).wire(), 403, b"AccessDenied"),
    ]
    cases *= 2 * JOBS_MAX // len(cases) + 1
    (worker,) = sealing.worker_pids()
    with ExitStack() as stack:
        wires = [stack.enter_context(Wire(sealing.port)) for _ in cases]
        for _ in range(3):
            os.kill(worker, signal.SIGSTOP)
            try:
                for wire, (request, _, _) in zip(wires, cases, strict=True):
                    wire.send(request)
            finally:
                os.kill(worker, signal.SIGCONT)
            for wire, (_, status, body) in zip(wires, cases, strict=True):
                answer = wire.answer("GET")
                assert answer.status == status
                assert answer.body == body if status == 200 else body in answer.body
