"""Reads share an object's serialised headers and a loop iteration's greenlet, but nothing that depends on the caller."""

from __future__ import annotations

import hashlib
import os
import signal
from collections.abc import Iterator, Sequence
from contextlib import ExitStack

import pytest

from bleepstore.server.http.lockstep import JOBS_MAX
from tests.api.s3.conftest import ring
from tests.support.iam_users import ALLOW_ALL, iam_of, new_user, policy
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer
from tests.support.signing import Draft, Keys, anonymous, sign
from tests.system.server.wire import Answer, Wire, ask

pytestmark = [pytest.mark.ci, pytest.mark.needs_sqlite]

ROOT = Keys(ACCESS_KEY, SECRET_KEY)
BODIES = {size: hashlib.shake_128(b"body").digest(size) for size in (0, 4_096, 60_000, 200_000, 1_500_000)}
HUGE = bytes(12 << 20)  # more than the kernel queues for a client that does not read
HOLD = "x-amz-object-lock-legal-hold"


@pytest.fixture(scope="module")
def filled(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningServer]:
    environ = {"BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false", "BLEEPSTORE_ENCRYPTION_KEYS": ring("first")}
    server = RunningServer(tmp_path_factory.mktemp("reads") / "data", environ=environ).start()
    s3 = server.client()
    s3.create_bucket(Bucket="sealed")
    s3.create_bucket(Bucket="held", ObjectLockEnabledForBucket=True)
    for size, body in BODIES.items():
        s3.put_object(Bucket="sealed", Key=str(size), Body=body, ServerSideEncryption="AES256")
    s3.put_object(Bucket="sealed", Key="huge", Body=HUGE)
    s3.put_object(Bucket="sealed", Key="kms", Body=b"kms", ServerSideEncryption="aws:kms")
    s3.put_object(Bucket="held", Key="k", Body=b"held", ContentType="a/b", ObjectLockLegalHoldStatus="ON")
    yield server
    server.kill9()


def get(server: RunningServer, target: str, keys: Keys = ROOT, *headers: tuple[str, str]) -> Answer:
    return ask(server.port, sign(Draft("GET", target, list(headers)), keys).wire())


def send_together(server: RunningServer, wires: Sequence[Wire], requests: Sequence[bytes]) -> None:
    """Let the worker find all requests in one loop iteration."""
    (worker,) = server.worker_pids()
    os.kill(worker, signal.SIGSTOP)
    try:
        for wire, request in zip(wires, requests, strict=True):
            wire.send(request)
    finally:
        os.kill(worker, signal.SIGCONT)


def test_one_callers_rights_do_not_reach_the_next_reader(filled: RunningServer) -> None:
    deny = {"Effect": "Deny", "Action": ["s3:GetObjectLegalHold", "kms:Decrypt"], "Resource": "*"}
    ann = new_user(iam_of(filled), "ann", ALLOW_ALL, deny)
    for _ in range(2):
        assert [get(filled, "/held/k", each).header(HOLD) for each in (ROOT, ann)] == ["ON", None]
        assert [get(filled, "/sealed/kms", each).status for each in (ROOT, ann)] == [200, 403]


def test_one_requests_options_do_not_reach_the_next_reader(filled: RunningServer) -> None:
    for _ in range(2):
        changed = get(filled, "/held/k?response-content-type=c%2Fd", ROOT, ("Range", "bytes=1-2"))
        assert (changed.header("content-type"), changed.header("content-range")) == ("c/d", "bytes 1-2/4")
        plain = get(filled, "/held/k")
        assert (plain.header("content-type"), plain.header("content-range"), plain.body) == ("a/b", None, b"held")


def test_a_new_lifecycle_rule_shows_in_the_next_read(filled: RunningServer) -> None:
    assert get(filled, "/held/k").header("x-amz-expiration") is None
    rule = {"ID": "old", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1_000}}
    filled.client().put_bucket_lifecycle_configuration(Bucket="held", LifecycleConfiguration={"Rules": [rule]})
    assert 'rule-id="old"' in (get(filled, "/held/k").header("x-amz-expiration") or "")


def test_a_change_of_rights_applies_to_the_next_identical_read(filled: RunningServer) -> None:
    iam = iam_of(filled)
    bob = new_user(iam, "bob", ALLOW_ALL)
    request = sign(Draft("GET", "/sealed/4096"), bob).wire()
    assert [ask(filled.port, request).status for _ in range(4)] == [200] * 4
    iam.put_user_policy(UserName="bob", PolicyName="no", PolicyDocument=policy(ALLOW_ALL | {"Effect": "Deny"}))
    assert ask(filled.port, request).code == "AccessDenied"
    iam.delete_user_policy(UserName="bob", PolicyName="no")
    assert ask(filled.port, request).status == 200
    iam.update_access_key(UserName="bob", AccessKeyId=bob.access_key, Status="Inactive")
    assert ask(filled.port, request).code == "InvalidAccessKeyId"


def test_reads_that_arrive_together_each_get_their_own_response(filled: RunningServer) -> None:
    cases = [(sign(Draft("GET", f"/sealed/{size}"), ROOT).wire(), 200, body) for size, body in BODIES.items()]
    cases += [
        (sign(Draft("GET", "/sealed/4096", [("Content-Length", "0")]), ROOT).wire(), 200, BODIES[4_096]),
        (sign(Draft("GET", "/sealed/200000", [("Range", "bytes=-9")]), ROOT).wire(), 206, BODIES[200_000][-9:]),
        (sign(Draft("GET", "/held?versioning="), ROOT).wire(), 200, None),
        (sign(Draft("GET", "/sealed/absent"), ROOT).wire(), 404, None),
        (anonymous(Draft("GET", "/sealed/4096")).wire(), 403, None),
    ]
    cases *= 2 * JOBS_MAX // len(cases) + 1
    with ExitStack() as stack:
        wires = [stack.enter_context(Wire(filled.port)) for _ in cases]
        for _ in range(3):
            send_together(filled, wires, [request for request, _, _ in cases])
            for wire, (_, status, body) in zip(wires, cases, strict=True):
                answer = wire.answer("GET")
                assert (answer.status, body in (None, answer.body)) == (status, True)


def test_a_read_that_waits_does_not_hold_up_those_that_arrived_with_it(filled: RunningServer) -> None:
    """Every second client reads nothing until all the others have their response."""
    requests = [sign(Draft("GET", f"/sealed/{key}"), ROOT).wire() for key in ("huge", 4_096) * 3]
    with ExitStack() as stack:
        wires = [stack.enter_context(Wire(filled.port, receive_buffer=1 << 16)) for _ in requests]
        for _ in range(2):  # in the first round, the worker has yet to accept the connections
            send_together(filled, wires, requests)
            assert [wire.answer().body for wire in wires[1::2]] == [BODIES[4_096]] * 3
            assert all(wire.answer().body == HUGE for wire in wires[::2])
