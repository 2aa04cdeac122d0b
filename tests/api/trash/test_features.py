"""The trash, where it meets other features."""

from concurrent.futures import ThreadPoolExecutor
from itertools import islice

import pytest

from tests.api.admin.callers import done, new_name
from tests.api.history.scene import AS_COPIES, JobsOf, error_of, moment, serving
from tests.api.s3 import notified
from tests.api.security import ways_to_write as ways
from tests.api.trash.scene import TrashScene
from tests.support import comparer, replication
from tests.support.commands import command
from tests.support.data_files import blob_files
from tests.support.waiting import wait_until
from tests.system.reliability.aftermath import sweep

pytestmark = pytest.mark.full

LARGE = b"large" * 20_000


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    settings = {"BLEEPSTORE_LIFECYCLE_DAY_SECONDS": "1", "BLEEPSTORE_SERVER_WORKERS": "2"}
    with serving(tmp_path_factory.mktemp("features"), module="bleepstore", **settings) as found:
        yield found


@pytest.fixture
def scene(server):
    return TrashScene(server)


def kept_bodies(scene):
    read = scene.s3.get_object
    return [read(Bucket=scene.trash, Key=each["key"], VersionId=each["id"])["Body"].read() for each in scene.entries()]


@pytest.mark.parametrize("way", [each for each in ways.WAYS if each not in (ways.append, ways.first_append)])
def test_every_way_to_overwrite_keeps_the_old_object(scene, way):
    scene.put("k", b"old")
    write = way(ways.Place(scene.server, scene.bucket, "k"), {}, {})
    assert write(None).status < 300
    assert (scene.contents()["k"], kept_bodies(scene)[0]) == (ways.BODY, b"old")
    assert scene.entries()[0]["cause"] in {*ways.WAYS[way], "CompleteMultipartUpload"}


def test_concurrent_writers_of_one_key_all_succeed_and_each_version_is_kept_once(scene):
    bodies = [b"%d" % number for number in range(160)]
    with ThreadPoolExecutor(16) as pool:
        list(pool.map(lambda body: scene.put("k", body), bodies))
    assert sorted([*kept_bodies(scene), scene.contents()["k"]]) == sorted(bodies)
    assert len(scene.s3.list_object_versions(Bucket=scene.trash)["Versions"]) == len(bodies) - 1


def test_objects_come_back_whole_after_their_bucket_and_a_sweep_have_gone(scene):
    described = {"Metadata": {"a": "b"}, "Tagging": "c=d", "ContentType": "x/y", "ChecksumAlgorithm": "SHA256"}
    scene.put("inline", **described)
    scene.put("empty", b"")
    scene.put("sealed", LARGE, ServerSideEncryption="AES256", **described)
    scene.put("customer", LARGE, **comparer.CUSTOMER)
    scene.put("parts", LARGE)
    scene.put("parts", WriteOffsetBytes=len(LARGE))
    before = comparer.snapshot(scene.s3, scene.bucket)
    scene.delete_source()
    sweep(scene.server)
    scene.restore()
    done(scene.ask("POST", "/empty"))
    sweep(scene.server)
    comparer.assert_holds(scene.s3, scene.bucket, before, AS_COPIES)


def test_the_bytes_go_once_the_trash_is_emptied(tmp_path):
    with serving(tmp_path, module="bleepstore", BLEEPSTORE_TRASH_KEEP="1h") as server:
        scene = TrashScene(server)
        scene.lose("k", body=LARGE)
        sweep(server)
        assert len(blob_files(server.data_dir)) == 1
        done(scene.ask("POST", "/empty"))
        sweep(server)
        assert not blob_files(server.data_dir)
        fork = JobsOf(scene.root).fork(scene.bucket, new_name())["target"]
        assert done(scene.root.admin("GET", f"buckets/{fork}/trash")).json.items() >= {"keep": "1h"}.items()


def test_what_a_lifecycle_rule_deletes_is_kept(scene):
    scene.put("k", b"old")
    scene.set_lifecycle(Expiration={"Days": 1})
    wait_until(lambda: not scene.contents(), "the expiry")
    assert [(each["cause"], each["user"]) for each in scene.entries()] == [("lifecycle", None)]
    scene.s3.delete_bucket_lifecycle(Bucket=scene.bucket)
    scene.restore()
    assert scene.contents() == {"k": b"old"}


def test_a_locked_version_is_refused_and_a_bypassed_one_is_kept_without_its_lock(server):
    scene = TrashScene(server, ObjectLockEnabledForBucket=True)
    version_id = scene.put("k", ObjectLockMode="GOVERNANCE", ObjectLockRetainUntilDate="2100-01-01")["VersionId"]
    at = {"Bucket": scene.bucket, "Key": "k", "VersionId": version_id}
    assert "AccessDenied" in error_of(scene.s3.delete_object, **at)
    assert "Versions" not in scene.s3.list_object_versions(Bucket=scene.trash)
    scene.s3.delete_object(**at, BypassGovernanceRetention=True)
    scene.restore()
    assert "ObjectLockMode" not in scene.s3.head_object(Bucket=scene.bucket, Key="k")
    assert done(scene.ask("POST", "/empty")).json["entries"] == 1


def test_a_replicated_deletion_is_kept_at_both_sites(server):
    source, replica = TrashScene(server), TrashScene(server)
    for each in (source, replica):
        each.s3.put_bucket_versioning(Bucket=each.bucket, VersioningConfiguration={"Status": "Enabled"})
    replication.replicate_deletions(replication.Site(server), source.bucket, replica.arn)
    version_id = source.put("k", b"old")["VersionId"]
    wait_until(replica.contents, "the replica")
    source.s3.delete_object(Bucket=source.bucket, Key="k", VersionId=version_id)
    wait_until(lambda: not replication.keys(replica.s3, replica.bucket), "the replica's deletion")
    assert kept_bodies(source) == kept_bodies(replica) == [b"old"]
    source.restore()
    wait_until(replica.contents, "the restored object's replica")


def test_entries_cause_no_events_and_a_restore_those_of_a_copy(scene):
    with notified.listening(scene.server, "", notified.CREATED, notified.REMOVED) as response:
        scene.lose("k")
        scene.restore()
        done(scene.ask("POST", "/empty"))
        scene.put("last")
        records = (each for message in notified.heard(response) for each in message["Records"])
        heard = list(islice((each for each in records if each["s3"]["bucket"]["name"].startswith(scene.bucket)), 4))
    assert [each["eventName"].rpartition(":")[2] for each in heard] == ["Put", "Delete", "Copy", "Put"]


def test_a_moved_folder_is_rewound_without_versioning(scene):
    for key in ("a/1", "a/2", "b/1"):
        scene.put(key, key.encode())
    before, then = comparer.snapshot(scene.s3, scene.bucket), moment()
    command(scene.server, "mv", f"{scene.bucket}/a/", f"{scene.bucket}/b/", "--overwrite")
    assert {each["cause"] for each in scene.entries()} == {"command"}
    job = JobsOf(scene.root).rewind(scene.bucket, then, delete=True)
    comparer.assert_holds(scene.s3, scene.bucket, before, AS_COPIES)
    JobsOf(scene.root).rewind(scene.bucket, job["began"], delete=True)
    assert scene.contents() == {"b/1": b"a/1", "b/2": b"a/2"}


def test_entries_count_against_no_quota_but_the_trash_follows_the_buckets(scene):
    done(scene.root.admin("PUT", f"buckets/{scene.bucket}/quota", {"max_bytes": 10}))
    scene.lose("a", "b", "c")
    assert "trash holds more than" in error_of(scene.put, "d")
    done(scene.ask("PUT", "", max_bytes=100))
    scene.put("d", b"0123456789")
    assert "quota" in scene.attempt()["error"]


def test_emptying_a_prefix_warns_of_the_versions_that_the_bucket_still_has(scene):
    scene.lose("erased/k")
    scene.s3.put_bucket_versioning(Bucket=scene.bucket, VersioningConfiguration={"Status": "Enabled"})
    scene.lose("hidden/k")
    warnings = [done(scene.ask("POST", "/empty", prefix=each)).json["warnings"] for each in ("erased/", "hidden/")]
    assert list(map(len, warnings)) == [0, 1]
