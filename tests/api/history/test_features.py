"""Rewinds and forks, where they meet other features."""

import json
from dataclasses import replace
from itertools import islice
from pathlib import Path

import pytest

from tests.api.admin.callers import done
from tests.api.history.scene import AS_COPIES, KEYS, NEW, OLD, JobsOf, Scene, error_of, moment, serving
from tests.api.s3 import notified, report_files
from tests.api.security import ways_to_write as ways
from tests.support import comparer, replication
from tests.support.commands import MASTER_KEY, command
from tests.support.data_files import blob_files
from tests.support.jobs import Jobs, generated, outcome
from tests.support.replication import ON
from tests.support.waiting import LONG_PATIENCE_S, wait_until
from tests.system.reliability.aftermath import sweep

pytestmark = pytest.mark.full

LARGE = b"large" * 20_000
SSE_S3 = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    folder = tmp_path_factory.mktemp("features")
    local = {"backend": "local", "garbage_grace_s": 0}  # a sweep observes the longest grace of any backend
    backends = {name: local | {"local": {"root_dir": str(folder / name)}} for name in ("cold", "other")}
    backends["cold"]["storage_class"] = "GLACIER"
    with serving(folder, BLEEPSTORE_STORAGE_BACKENDS=json.dumps(backends), BLEEPSTORE_LIFECYCLE_DAY_SECONDS="1") as it:
        yield it


@pytest.fixture
def scene(server):
    return Scene(server)


def test_lifecycle_rules_wait_for_the_job(scene):
    def expire(each):
        each.set_lifecycle(NoncurrentVersionExpiration={"NoncurrentDays": 1})
        return lambda: replication.keys(each.s3, each.bucket) == list(KEYS)

    with scene.bad_day().holding("fork") as job:
        has_expired = expire(scene)
        for _ in range(2):  # a whole round lies between these
            wait_until(expire(Scene(scene.server).bad_day()), "the expiry in a younger bucket")
    assert not scene.error(job)
    assert scene.contents(scene.fork) == OLD
    wait_until(has_expired, "the rules to resume")


def test_restored_versions_get_the_default_retention_and_forks_no_lock(server):
    scene = Scene(server, locks=True).bad_day(ObjectLockLegalHoldStatus="ON")
    default = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Years": 1}}}
    scene.s3.put_object_lock_configuration(Bucket=scene.bucket, ObjectLockConfiguration=default)
    assert "default retention: COMPLIANCE" in scene.run("rewind", dry_run=True)["warnings"][0]
    scene.run("rewind")
    scene.run("fork", time=None)
    rows = [row for each in (scene.bucket, scene.fork) for row in comparer.snapshot(scene.s3, each)["secret"]]
    locks = [(each["ObjectLockMode"], each["LegalHold"]) for each in rows]
    assert locks == [("COMPLIANCE", False), (None, False), (None, True), (None, False)]


def test_encryption_by_an_intruder_is_undone_under_new_keys_and_inline_limits(tmp_path):
    kinds = {
        "plain": {},
        "s3": {"ServerSideEncryption": "AES256"},
        "kms": {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "main"},
        "customer": comparer.CUSTOMER,
    }
    with serving(tmp_path) as server:
        scene = Scene(server)
        s3, at = scene.s3, {"Bucket": scene.bucket}
        for name, options in kinds.items():
            for size in (0, 60_000, 100_000):
                scene.put(f"{size}-{name}", LARGE[:size], Metadata={"a": "b"}, Tagging="c=d", **options)
        before, scene.then = comparer.snapshot(s3, scene.bucket), moment()
        for key in before:
            opening = {f"CopySource{name}": value for name, value in comparer.CUSTOMER.items() if "customer" in key}
            ransom = comparer.CUSTOMER | {"SSECustomerKey": "r" * 32}
            s3.copy_object(**at, Key=key, CopySource=f"{scene.bucket}/{key}", **opening, **ransom)
        new_key = f"next:{'B' * 42}A="
        server.environ |= {"BLEEPSTORE_ENCRYPTION_KEYS": f"{new_key},{MASTER_KEY}"}
        server.environ |= {"BLEEPSTORE_STORAGE_INLINE_MAX_BYTES": "0"}
        server.restart()
        blocking = SSE_S3 | {"BlockedEncryptionTypes": {"EncryptionType": ["SSE-C"]}}
        s3.put_bucket_encryption(**at, ServerSideEncryptionConfiguration={"Rules": [blocking]})
        assert "blocks SSE-C" in scene.refusal("rewind")
        s3.put_bucket_encryption(**at, ServerSideEncryptionConfiguration={"Rules": [SSE_S3]})
        assert scene.run("fork")["counts"]["inline_bytes"] == 4 * 60_000
        [warning] = scene.run("rewind")["warnings"]
        assert "encryption of 9 of the objects has changed" in warning  # the metadata cannot tell customer keys apart
        scene.run("fork", time=None, target="rewound")  # the comparer cannot read the intruder's versions
        scene.delete_source()
        sweep(server)
        for each in (scene.fork, "rewound"):
            comparer.assert_holds(s3, each, before, AS_COPIES)
        assert s3.put_object(Bucket=scene.fork, Key="new")["ServerSideEncryption"] == "AES256"


def test_a_rewind_is_replicated_and_announced_but_a_fork_is_not(scene):
    replica = replication.versioned(scene.s3)
    scene.bad_day().put("z")
    replication.put_rules(scene.s3, scene.bucket, replication.rule(f"arn:aws:s3:::{replica}"))
    with notified.listening(scene.server, "", notified.CREATED, notified.REMOVED) as response:
        scene.run("fork")
        scene.run("rewind", delete=True)
        records = (each for message in notified.heard(response) for each in message["Records"])
        heard = list(islice((each for each in records if each["s3"]["bucket"]["name"].endswith(scene.bucket)), 5))
    names = [each["eventName"].rpartition(":")[2] for each in heard]
    assert names == ["Copy"] * 4 + ["DeleteMarkerCreated"]
    assert {each["userIdentity"]["principalId"] for each in heard} == {"root"}
    wait_until(lambda: replication.keys(scene.s3, replica) == [*KEYS, "z"], "the replicas")
    assert scene.contents(replica) == OLD
    for source in (scene.bucket, replica):
        JobsOf(scene.root).fork(source, f"of-{source}")
        assert replication.status_of(scene.s3, f"of-{source}", "a") is None


def test_a_fork_keeps_backend_and_class_and_can_move_while_frozen(scene):
    server, s3, at = scene.server, scene.s3, {"Bucket": scene.fork, "Key": "cold"}
    scene.put("cold", LARGE, StorageClass="GLACIER")
    for key in ("blob", "parts"):
        scene.put(key, LARGE)
    scene.put("parts", WriteOffsetBytes=len(LARGE))
    command(server, "move-bucket", scene.bucket, "other")
    before = scene.contents()
    scene.run("fork", time=None, read_only=True)
    scene.run("fork", time=None, target="writable")
    s3.put_object(Bucket="writable", Key="new", Body=LARGE * 2)
    assert LARGE * 2 in {each.read_bytes() for each in server.data_dir.parent.glob("other/blobs/*/*/*")}
    assert s3.head_object(**at)["StorageClass"] == "GLACIER"
    assert "frozen fork" in error_of(s3.restore_object, **at, RestoreRequest={"Days": 1})
    command(server, "move-bucket", scene.fork, "main")
    JobsOf(scene.root).thaw(scene.fork)
    s3.restore_object(**at, RestoreRequest={"Days": 3_000})
    wait_until(lambda: "expiry-date" in s3.head_object(**at)["Restore"], "the restore")
    sweep(server)
    assert scene.contents() == scene.contents(scene.fork) == before


def test_moves_transitions_and_restores_leave_the_parts_of_other_buckets_in_place(scene):
    server, s3, parts = scene.server, scene.s3, [b"first" * 30_000, b"second" * 30_000]
    folders = {"main": server.data_dir / "objects"} | {
        name: server.data_dir.parent / name for name in ("other", "cold")
    }

    def assert_stored(**copies):
        sweep(server)
        files = {name: [each.read_bytes() for each in at.glob("blobs/*/*/*")] for name, at in folders.items()}
        for part in parts:
            assert {name: found.count(part) for name, found in files.items() if part in found} == copies

    def copy_of(bucket, **options):
        s3.copy_object(Bucket=(copy := replication.versioned(s3)), Key="k", CopySource=f"{bucket}/k", **options)
        return copy

    def head():
        return s3.head_object(Bucket=scene.fork, Key="k")

    scene.put("k", parts[0])
    for offset, part in ((len(parts[0]), parts[1]), (sum(map(len, parts)), b"!")):
        scene.put("k", part, WriteOffsetBytes=offset)
    buckets = [scene.bucket, scene.fork, "frozen-parts", copy_of(scene.bucket)]
    scene.run("fork", time=None)
    scene.run("fork", time=None, target="frozen-parts", read_only=True)
    command(server, "move-bucket", scene.bucket, "other")  # its three versions still share their bytes
    assert_stored(main=1, other=1)
    command(server, "move-bucket", "frozen-parts", "other")
    assert_stored(main=1, other=2)

    rule = {"Status": "Enabled", "Filter": {}, "Transitions": [{"Days": 0, "StorageClass": "GLACIER"}]}
    s3.put_bucket_lifecycle_configuration(Bucket=scene.fork, LifecycleConfiguration={"Rules": [rule]})
    wait_until(lambda: head().get("StorageClass") == "GLACIER", "the transition")
    assert_stored(main=1, other=2, cold=1)
    buckets.append(copy_of(scene.fork, StorageClass="GLACIER"))
    s3.restore_object(Bucket=scene.fork, Key="k", RestoreRequest={"Days": 3_000})
    wait_until(lambda: "expiry-date" in head()["Restore"], "the restore")
    assert_stored(main=2, other=2, cold=1)
    buckets.append(copy_of(scene.fork))
    s3.restore_object(Bucket=scene.fork, Key="k", RestoreRequest={"Days": 1})
    wait_until(lambda: "Restore" not in head(), "the end of the restore")
    assert_stored(main=2, other=2, cold=2)

    whole = b"".join(parts) + b"!"
    assert {s3.get_object(Bucket=each, Key="k")["Body"].read() for each in buckets} == {whole}
    scene.put("k", b"?", WriteOffsetBytes=len(whole))
    assert (scene.contents()["k"], scene.contents("frozen-parts")["k"]) == (whole + b"?", whole)


@pytest.mark.parametrize(("kind", "fields"), [("rewind", {}), ("fork", {"read_only": True})])
def test_the_copy_of_a_restored_object_returns_to_its_class(scene, kind, fields):
    s3, body = scene.s3, LARGE + kind.encode()
    version_id = scene.put("z", body, StorageClass="GLACIER")["VersionId"]
    source = {"Bucket": scene.bucket, "Key": "z", "VersionId": version_id}
    copy = {"Bucket": scene.fork if kind == "fork" else scene.bucket, "Key": "z"}
    s3.restore_object(**source, RestoreRequest={"Days": 3_000})
    wait_until(lambda: "expiry-date" in s3.head_object(**source)["Restore"], "the restore")
    scene.bad_day().put("z")
    with scene.holding(kind, **fields) as job:  # which keeps the restore from ending before the copy is made
        s3.restore_object(**source, RestoreRequest={"Days": 2})
        assert body in map(Path.read_bytes, blob_files(scene.server.data_dir))
    assert not scene.error(job)
    wait_until(lambda: "Restore" not in s3.head_object(**source), "the expiry, which a frozen fork must not hold up")
    if kind == "fork":
        assert "expiry-date" in s3.head_object(**copy)["Restore"]
        JobsOf(scene.root).thaw(scene.fork)
    wait_until(lambda: "Restore" not in s3.head_object(**copy), "the copy's expiry", LONG_PATIENCE_S)
    sweep(scene.server)
    assert body not in map(Path.read_bytes, blob_files(scene.server.data_dir))
    assert s3.get_object(**copy)["Body"].read() == body


@pytest.mark.parametrize("options", [{}, {"ServerSideEncryption": "AES256"}])
def test_appends_to_copies_stay_apart(scene, options):
    def append(bucket, offset, body):
        scene.s3.put_object(Bucket=bucket, Key="log", Body=body, WriteOffsetBytes=offset)

    scene.put("log", b"a", **options)
    append(scene.bucket, 1, b"b")
    scene.then = moment()
    scene.run("fork")
    scene.run("fork", target=f"{scene.fork}-2")
    append(scene.bucket, 2, b"S")
    append(scene.fork, 2, b"F")
    scene.run("rewind")
    append(scene.bucket, 2, b"R")
    assert scene.contents() == {"log": b"abR"}
    scene.delete_source()
    JobsOf(scene.root).fork(f"{scene.fork}-2", scene.bucket)  # the upload that has the parts names this bucket
    append(scene.bucket, 2, b"N")
    sweep(scene.server)
    assert [scene.contents(each)["log"] for each in (None, scene.fork, f"{scene.fork}-2")] == [b"abN", b"abF", b"ab"]


class ForkedPlace(ways.Place):
    source = "a"

    def prepare(self, *_):
        """The fork has its objects already."""


def assert_unchangeable(scene, why):
    server, s3, fork = scene.server, scene.s3, scene.fork
    for way in ways.WAYS:
        assert why.encode() in way(ForkedPlace(server, fork, "a" if way is ways.append else "x"), {}, {})(None).body
    for method in ("PUT", "DELETE"):
        for query in ("", "?tagging", "?annotation&annotationName=n"):
            assert why.encode() in scene.root.s3(method, f"/{fork}/a{query}").body
    assert (
        why.encode() in replace(scene.root, headers=(("x-minio-force-delete", "true"),)).s3("DELETE", f"/{fork}").body
    )
    assert why in error_of(s3.put_object_acl, Bucket=fork, Key="a", ACL="private")
    assert why in error_of(s3.delete_objects, Bucket=fork, Delete={"Objects": [{"Key": "a"}]})
    assert why in error_of(scene.set_lifecycle, fork, Expiration={"Days": 1})
    assert why in scene.root.admin("POST", f"buckets/{fork}/rewind", {"time": "0s"}).json["message"]
    assert why in command(server, "mv", f"{fork}/a/", f"{fork}/z/", status=1)[1]

    s3.delete_bucket_policy(Bucket=fork)  # which would refuse the following by itself
    logs = {"LoggingEnabled": {"TargetBucket": fork, "TargetPrefix": ""}}
    assert why in error_of(s3.put_bucket_logging, Bucket=scene.bucket, BucketLoggingStatus=logs)
    assert why in error_of(report_files.put_inventory, s3, scene.bucket, fork)
    assert why in error_of(replication.put_rules, s3, scene.bucket, replication.rule(f"arn:aws:s3:::{fork}"))
    copy = {"S3PutObjectCopy": {"TargetResource": f"arn:aws:s3:::{fork}"}}
    assert outcome(Jobs(server).run(copy, ManifestGenerator=generated(scene.bucket)))[1:] == (0, 4)
    rules = {"Rules": [{"Filter": {}, "Expiration": {"Days": 1}, **ON}]}
    (file := server.data_dir.with_name("state.json")).write_text(
        json.dumps({"buckets": [{"name": fork, "lifecycle": rules}]})
    )
    assert why in "".join(command(server, "admin", "apply", file, status=1))


def test_nothing_changes_a_frozen_fork(scene):
    scene.bad_day().run("fork", read_only=True)
    before = comparer.snapshot(scene.s3, scene.fork)
    assert_unchangeable(scene, "frozen fork")
    comparer.assert_holds(scene.s3, scene.fork, before)
    JobsOf(scene.root).thaw(scene.fork)
    done(scene.root.s3("DELETE", f"/{scene.fork}/a"))


def test_nothing_changes_an_unfinished_fork_or_takes_it_for_whole(scene):
    fork, why = scene.fork, "fork that has not finished"
    with scene.bad_day().holding("fork") as job:
        assert_unchangeable(scene, why)
        assert why in error_of(scene.s3.put_bucket_versioning, Bucket=fork, VersioningConfiguration=ON)
        assert why in error_of(scene.s3.copy_object, Bucket=scene.bucket, Key="x", CopySource=f"{fork}/b")
        for action, fields in (("thaw", None), ("fork", {"target": "second"})):
            assert why in scene.root.admin("POST", f"buckets/{fork}/{action}", fields).json["message"]
        for rest in (
            "/b",
            "",
            "?list-type=2",
            "?versions",
            "?bleepstore-archive=tar",
            "?bleepstore-usage",
            "?bleepstore-rows",
        ):
            assert scene.root.s3("GET", f"/{fork}{rest}").status == 503
    assert not scene.error(job)
    assert (scene.contents(), scene.contents(fork)) == (NEW, OLD)
