"""What rewinds and forks refuse before they change anything, and what they warn of."""

from dataclasses import replace
from hashlib import md5

import pytest

from tests.api.admin.callers import allow, done
from tests.api.history.scene import NEW, OLD, Scene, moment, serving
from tests.support.origins import Attached, with_origins, write_files

pytestmark = pytest.mark.ci

BOTH = ("fork", "rewind")


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    folder = tmp_path_factory.mktemp("refusals")
    with serving(folder, **with_origins(nas=write_files(folder / "nas", OLD))) as found:
        yield found


@pytest.fixture
def scene(server):
    return Scene(server).bad_day()


@pytest.mark.parametrize("kind", BOTH)
def test_the_time_must_lie_in_the_buckets_history(scene, kind):
    assert "is in the future. The server's time is" in scene.refusal(kind, time="2999-01-01T00:00:00Z")
    assert "was only created at" in scene.refusal(kind, time="9w")
    assert "--accept-gaps" in scene.run(kind, time="9w", dry_run=True)["obstacles"][0]
    assert "was only created at" in scene.run(kind, time="9w", accept_gaps=True)["warnings"][0]
    assert scene.contents() == NEW


def test_a_time_needs_versioning(scene):
    scene.s3.put_bucket_versioning(Bucket=scene.bucket, VersioningConfiguration={"Status": "Suspended"})
    for why in ("Versioning is suspended", "has never had versioning"):
        for kind in BOTH:
            assert why in scene.refusal(kind)
        assert "exact only if nobody writes" in scene.run("fork", time=None)["warnings"][0]
        scene.bucket, scene.fork = scene.fork, f"{scene.fork}-2"
        assert scene.contents() == NEW


@pytest.mark.full
def test_deleting_back_to_before_the_bucket_says_what_would_go(scene):
    assert "--delete takes every key for" in scene.refusal("rewind", time="9w", delete=True)
    assert "every key under 'a'" in scene.refusal("rewind", time="9w", delete=True, prefix="a")


@pytest.mark.full
@pytest.mark.parametrize("kind", BOTH)
def test_later_writes_without_versioning_cause_a_warning(scene, kind):
    scene.s3.put_bucket_versioning(Bucket=scene.bucket, VersioningConfiguration={"Status": "Suspended"})
    for keys in ("abc", "ab"):
        scene.then = moment()
        for key in keys:
            scene.put(key)
    scene.s3.put_bucket_versioning(Bucket=scene.bucket, VersioningConfiguration={"Status": "Enabled"})
    scene.put("a")
    assert "off during a later write to 2 of the keys" in scene.run(kind, dry_run=True)["warnings"][0]
    assert scene.run(kind, time=moment())["warnings"] == []


@pytest.mark.full
def test_only_rules_that_can_have_reached_the_time_are_gaps(scene):
    scene.set_lifecycle(Filter={"Prefix": "sec"}, NoncurrentVersionExpiration={"NoncurrentDays": 3})
    early = {"time": "5d", "trust_replica_times": True}  # which allows a time before the bucket's creation
    for kind in BOTH:
        for prefix in ("", "secret"):
            assert "rule 'tidy' may have deleted" in scene.refusal(kind, **early, prefix=prefix)
    assert scene.run("rewind", **early, prefix="a")["warnings"] == []
    assert "rule 'tidy' may have deleted" in scene.run("rewind", **early, accept_gaps=True)["warnings"][0]
    assert "rule 'tidy' will delete more" in scene.run("rewind")["warnings"][0]


@pytest.mark.full
def test_a_disabled_rule_may_have_left_gaps_but_will_delete_nothing(scene):
    scene.set_lifecycle(Status="Disabled", NoncurrentVersionExpiration={"NoncurrentDays": 3})
    for kind in BOTH:
        assert "rule 'tidy' may have deleted" in scene.refusal(kind, time="5d", trust_replica_times=True)
    assert scene.run("rewind")["warnings"] == []


@pytest.mark.full
def test_a_fork_needs_a_new_and_valid_name(scene):
    assert "already exists" in scene.refusal("fork", target=scene.bucket)
    for name in ("UPPER", "a", "a/b", "x" * 64):
        assert "name" in scene.refusal("fork", target=name)
    assert scene.run("fork", prefix="z")["warnings"] == ["The bucket has no keys under 'z'."]
    assert f"already exists, as a fork of {scene.bucket}" in scene.refusal("fork")
    assert scene.contents(scene.fork) == {}


@pytest.mark.full
def test_only_unfinished_forks_are_discarded(scene):
    scene.run("fork")
    for path, why in ((f"{scene.bucket}/discard", "not a fork"), (f"{scene.fork}/discard", "has finished")):
        assert why in scene.root.admin("POST", f"buckets/{path}").json["message"]
    assert (scene.contents(), scene.contents(scene.fork)) == (NEW, OLD)


@pytest.mark.full
@pytest.mark.parametrize(
    ("kind", "whose", "limit", "needed"),
    [
        ("rewind", "bucket", "max_bytes", 36),
        ("rewind", "bucket", "max_objects", 4),
        *((kind, "user", *each) for kind in BOTH for each in (("max_bytes", 12), ("max_objects", 4))),
    ],
)
def test_a_refusal_names_the_quota_that_suffices(scene, kind, whose, limit, needed):
    scene.s3.delete_object(Bucket=scene.bucket, Key="c")
    user = scene.root.user(allow("*"))
    name = user.name if whose == "user" else scene.bucket
    done(scene.root.admin("PUT", f"{whose}s/{name}/quota", {limit: needed - 1}))
    why = scene.refusal(kind, user)
    assert f"The quota of the {whose} {name}" in why
    assert f"at least {needed}" in why
    done(scene.root.admin("PUT", f"{whose}s/{name}/quota", {limit: needed}))
    scene.run(kind, user)
    assert scene.contents(scene.fork if kind == "fork" else None) == OLD
    assert user.s3("PUT", f"/{scene.bucket}/more", b"x").status >= 400


def test_a_bucket_with_an_origin_must_be_detached(scene):
    site, scene.bucket = Attached(scene.server, "attached").attach("nas"), "attached"
    assert "not a fork" in scene.root.admin("POST", "buckets/attached/thaw").json["message"]
    for step in ("take-over", "detach"):
        for kind in BOTH:
            assert "origin detach attached" in scene.refusal(kind)
        site.run(step)
    scene.run("fork", time=None)
    assert scene.contents(scene.fork) == OLD


@pytest.mark.full
def test_a_backdated_replica_counts_only_if_it_is_trusted(scene):
    headers = {
        "x-minio-source-replication-request": "true",
        "x-amz-replication-status": "REPLICA",
        "x-minio-source-mtime": scene.then,
        "x-minio-source-etag": md5(b"late").hexdigest(),
    }
    sender = replace(scene.root, headers=tuple(headers.items()))
    done(sender.s3("PUT", f"/{scene.bucket}/late?versionId={'r' * 32}", b"late"))
    for job in (scene.run("fork"), scene.run("rewind", delete=True)):
        assert "Replicas of 1 of the keys" in job["warnings"][0]
    scene.run("fork", target="trusting", trust_replica_times=True)
    assert scene.contents(scene.fork) == OLD
    assert scene.contents() == scene.contents("trusting") == OLD | {"late": b"late"}
