"""Drives a sender and its watcher step by step, with the test's own clock, against a service behind a faulty proxy."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import ExitStack, closing

import pytest

from bleepstore import runtime
from bleepstore.core.replication_progress import Scan
from bleepstore.domain.replication_state import COMPLETED, FAILED, PENDING, Copy
from bleepstore.domain.types import Version
from bleepstore.replication import targets
from bleepstore.replication.sender import Sender
from bleepstore.replication.watcher import CHECK_EVERY_S, EXPIRY_MIN_MS, REFILL_PAUSE_MS, Watcher
from bleepstore.s3_client.errors import Unavailable
from bleepstore.util.xml_reader import parse
from tests.support.fault_proxy import ALWAYS, Action, Exchange, Fault, FaultProxy, answer, receive_body
from tests.support.replication import ON, Service, Site, listing, rule, settings, versioned
from tests.support.servers import boto_client
from tests.support.workspaces import declare_bucket, in_memory

pytestmark = pytest.mark.full

SOURCE, KEY = "source", "key"
ENCRYPTION = "x-amz-server-side-encryption"
CHECK_EVERY_MS = int(CHECK_EVERY_S * 1_000)


class Scene:
    def __init__(self, stack: ExitStack, service: Service) -> None:
        self.far, self.proxy = boto_client(*service), stack.enter_context(FaultProxy(service.endpoint))
        self.replica, self.now_ms = versioned(self.far), runtime.now_ms()
        self.space = stack.enter_context(
            in_memory(settings(), now_ms=lambda: self.now_ms, monotonic=lambda: self.now_ms // 1_000)
        )
        store = self.space.store
        declare_bucket(self.space, SOURCE, versioning=True)
        target = targets.Target(self.proxy.url, self.replica, "us-east-1", service.access_key)
        target = targets.register(store, SOURCE, target, service.secret_key)
        declare_bucket(self.space, SOURCE, replication={"Role": "", "Rules": [rule(target.arn)]})
        self.sender = stack.enter_context(closing(Sender(store, store.metadata.bucket(SOURCE), target.id)))
        self.sender.destination.confirm()
        self.rule, self.watcher = self.sender.rules.enabled[target.id][0], Watcher(store, self.sender)

    @property
    def version(self) -> Version:
        found = self.sender.find(KEY, None)
        assert found is not None
        return found

    def write(self, *headers: tuple[str, str]) -> None:
        self.space.s3("PUT", SOURCE, body=b"data", headers=headers, key=KEY)

    def send(self) -> Copy | None:
        self.sender.send(self.version, self.rule)
        return self.sender.copy_of(self.version)

    def repair(self) -> Copy | None:
        self.sender.repair(self.version, self.rule, is_forced=True)
        return self.sender.copy_of(self.version)

    def watch(self, after_ms: int = CHECK_EVERY_MS) -> Scan | None:
        self.now_ms += after_ms
        return self.watcher.step(None)

    def only_copy(self) -> str:
        (copy,) = listing(self.far, self.replica)
        return str(copy["VersionId"])

    def lose_copy(self) -> None:
        self.far.delete_object(Bucket=self.replica, Key=KEY, VersionId=self.only_copy())


@pytest.fixture
def scene(minio: Service) -> Iterator[Scene]:
    with ExitStack() as stack:
        yield Scene(stack, minio)


def with_header(name: str, value: str | None) -> Action:
    """Return an action that replaces or removes a header of the response."""

    def act(exchange: Exchange) -> None:
        line = "" if value is None else f"{name}: {value}\r\n"
        with exchange.forward(exchange.body()) as upstream:
            head, rest = exchange.answer_head(upstream)
            body = rest + b"".join(receive_body(upstream, head, rest))
        exchange.client.sendall(re.sub(rf"(?im)^{name}:.*\n".encode(), line.encode(), head) + body)

    return act


def test_the_pause_between_failing_retries_doubles(scene: Scene) -> None:
    refusal, retried = scene.proxy.add(Fault(answer(403), "PUT", times=ALWAYS)), []
    scene.write()
    scene.send()
    for check in range(8):
        before = refusal.met
        scene.watch()
        if refusal.met > before:
            retried.append(check)
    assert retried == [0, 2, 6]


def test_a_lost_replica_starts_one_comparison_an_hour(scene: Scene) -> None:
    scene.write()
    scene.send()
    scene.lose_copy()
    assert scene.watch()
    assert not scene.watch(REFILL_PAUSE_MS - CHECK_EVERY_MS)
    assert "lost a replica again" in scene.sender.last_failure
    assert scene.watch()


@pytest.mark.parametrize(
    ("kind", "is_old", "is_lost"),
    [("expiring", True, False), ("noncurrent", True, False), ("expiring", False, True), ("lasting", True, True)],
)
def test_a_replica_that_may_have_expired_is_not_lost(scene: Scene, kind: str, is_old: bool, is_lost: bool) -> None:
    if kind == "expiring":
        rules = [{"ID": "all", "Filter": {}, "Expiration": {"Days": 1}, **ON}]
        scene.far.put_bucket_lifecycle_configuration(Bucket=scene.replica, LifecycleConfiguration={"Rules": rules})
    scene.write()
    scene.send()
    assert not scene.watch()
    if kind == "noncurrent":
        scene.write()
    scene.lose_copy()
    assert bool(scene.watch(2 * EXPIRY_MIN_MS if is_old else CHECK_EVERY_MS)) == is_lost


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_versioning_that_is_suspended_during_a_batch_is_an_outage(scene: Scene, method: str) -> None:
    scene.write()
    scene.send()
    scene.space.s3(method, SOURCE, key=KEY)
    scene.far.put_bucket_versioning(Bucket=scene.replica, VersioningConfiguration={"Status": "Suspended"})
    with pytest.raises(Unavailable, match="versioning"):
        scene.send()
    assert scene.sender.copy_of(scene.version) == Copy(PENDING)


def test_a_key_that_may_only_write_delivers_but_confirms_nothing(there: Site) -> None:
    """Only a destination that keeps ids can be asked for a version that is PENDING."""
    with ExitStack() as stack:
        scene = Scene(stack, Service(there.server.endpoint, there.server.access_key, there.server.secret_key))
        scene.proxy.add(Fault(answer(403), "HEAD", times=ALWAYS))
        scene.write()
        assert [scene.repair(), scene.repair()] == [Copy(COMPLETED), Copy(FAILED)]
        assert scene.only_copy() == scene.version.version_id


def test_a_key_that_may_not_read_the_current_version_fails_nothing(scene: Scene) -> None:
    scene.write()
    scene.send()
    scene.proxy.add(Fault(answer(403), "HEAD"))
    scene.sender.compare_current(KEY, is_forced=True)
    assert scene.sender.copy_of(scene.version) == Copy(COMPLETED, scene.only_copy())
    assert "lacks s3:GetObject" in scene.sender.last_failure


def test_a_replica_with_the_same_size_and_another_md5_fails(scene: Scene) -> None:
    scene.write()
    scene.send()
    scene.proxy.add(Fault(with_header("etag", f'"{"0" * 32}"'), "HEAD"))
    assert scene.repair() == Copy(FAILED, scene.only_copy())
    assert "differs in its bytes" in scene.sender.last_failure


def test_an_unencrypted_copy_that_cannot_be_deleted_fails_and_is_not_sent_again(scene: Scene) -> None:
    scene.proxy.add(Fault(with_header(ENCRYPTION, None), "PUT|HEAD", times=ALWAYS))
    scene.proxy.add(Fault(answer(403), "DELETE", ("versionId",), ALWAYS))
    scene.write((ENCRYPTION, "AES256"))
    for attempt in (scene.send, scene.repair):
        assert attempt() == Copy(FAILED, scene.only_copy())


@pytest.mark.parametrize("is_overwritten", [False, True])
def test_the_id_that_a_multipart_response_lacks_is_looked_up(scene: Scene, is_overwritten: bool) -> None:
    completion = scene.proxy.add(Fault(with_header("x-amz-version-id", None), "POST", ("uploadId",)))
    if is_overwritten:
        scene.proxy.add(Fault(with_header("etag", '"another"'), "HEAD"))
    upload_id = parse(scene.space.s3("POST", SOURCE, [("uploads", "")], key=KEY)[1]).findtext("UploadId", "")
    part, _ = scene.space.s3("PUT", SOURCE, [("uploadId", upload_id), ("partNumber", "1")], b"data", key=KEY)
    parts = f"<Part><PartNumber>1</PartNumber><ETag>{part['etag']}</ETag></Part>"
    body = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
    scene.space.s3("POST", SOURCE, [("uploadId", upload_id)], body, key=KEY)
    assert scene.send() == (Copy(FAILED) if is_overwritten else Copy(COMPLETED, scene.only_copy()))
    assert completion.met
