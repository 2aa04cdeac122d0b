"""Nobody changes a trash through S3, only root reads it, and a restore gives nobody more than they could read."""

import pytest

from tests.api.admin.callers import allow, deny, done, new_name, text
from tests.api.history.scene import CARL, error_of, serving
from tests.api.trash.scene import TrashScene
from tests.support.servers import boto_client

pytestmark = pytest.mark.ci

S3, ALL = allow("s3:*"), allow("*")


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("rights"), module="bleepstore") as found:
        yield found


@pytest.fixture
def scene(server):
    found = TrashScene(server)
    found.lose("open", "secret")
    return found


def test_only_unrestricted_root_reads_a_trash_through_s3(scene):
    root = scene.root
    assert done(root.s3("GET", f"/{scene.trash}/secret")).body == b"lost"
    for caller in (root.user(ALL), root.key("root", S3)):
        for target in ("/secret", "?versions", "?list-type=2", "?policy"):
            assert caller.s3("GET", f"/{scene.trash}{target}").status == 403
        assert caller.s3("DELETE", f"/{scene.trash}?policy").status == 403
        assert scene.trash.encode() not in done(caller.s3("GET", "/")).body
    assert scene.trash not in scene.bucket_names()


def test_not_even_root_changes_a_trash_through_s3(scene):
    s3, at = scene.s3, {"Bucket": scene.trash}
    before = s3.list_object_versions(**at)["Versions"]
    version = {"Key": "open", "VersionId": before[0]["VersionId"]}
    assert "read-only" in error_of(s3.delete_object, **at, **version)
    assert "read-only" in error_of(s3.delete_objects, **at, Delete={"Objects": [version]})
    assert "read-only" in error_of(s3.put_object, **at, Key="open")
    settings = (
        "", "acl", "cors", "encryption", "lifecycle", "logging", "notification", "object-lock", "ownershipControls",
        "policy", "publicAccessBlock", "replication", "requestPayment", "tagging", "versioning", "website",
        "inventory&id=x", "analytics&id=x", "metrics&id=x",
    )  # fmt: skip
    for method in ("PUT", "DELETE"):
        for setting in settings:
            answer = scene.root.s3(method, f"/{scene.trash}?{setting}".removesuffix("?"))
            assert answer.status == 405 or b"trash" in answer.body.replace(scene.trash.encode(), b""), answer.body
    assert s3.list_object_versions(**at)["Versions"] == before


def test_a_copy_out_of_the_trash_does_not_tell_who_deleted_it(scene):
    scene.s3.copy_object(Bucket=scene.bucket, Key="copy", CopySource=f"{scene.trash}/open")
    headers = [
        scene.s3.head_object(Bucket=bucket, Key=key)["ResponseMetadata"]["HTTPHeaders"]
        for bucket, key in ((scene.trash, "open"), (scene.bucket, "copy"))
    ]
    assert ["x-bleepstore-trash" in each for each in headers] == [True, False]


def test_an_entry_names_its_caller(scene):
    user = scene.root.user(S3)
    scene.put("theirs")
    request_id = done(user.s3("DELETE", f"/{scene.bucket}/theirs")).header("x-amz-request-id")
    found = scene.entries()[-1]
    expected = {"key": "theirs", "cause": "DeleteObject", "user": user.name, "access_key": user.keys.access_key}
    assert found.items() >= (expected | {"address": "127.0.0.1", "request_id": request_id}).items()


def test_each_command_needs_its_own_action(scene):
    calls = {
        "admin:SetTrash": ("PUT", "", {"keep": "8d"}),
        "admin:ListTrash": ("GET", "/entries", {}),
        "admin:RestoreTrash": ("POST", "/restore", {"dry_run": True}),
        "admin:EmptyTrash": ("POST", "/empty", {"dry_run": True}),
    }
    for action in calls:
        user = scene.root.user(S3, allow(action))
        allowed = [
            each
            for each, (method, path, fields) in calls.items()
            if scene.ask(method, path, user, **fields).status != 403
        ]
        assert allowed == [action]


def test_a_shorter_time_needs_the_right_to_empty_even_after_off(scene):
    user = scene.root.user(allow("admin:SetTrash"))
    assert scene.ask("PUT", "", user, keep="1h").status == 403
    done(scene.ask("PUT", "", user, keep="off"))
    assert scene.ask("PUT", "", user, keep="1h").status == 403
    assert done(scene.ask("GET", "", user)).json["keep"] == "7d"


def test_a_deny_holds_for_listing_and_emptying(scene):
    user = scene.root.user(ALL, deny("s3:DeleteObject", f"{scene.arn}/secret"))
    for action in ("s3:ListBucket", "s3:ListBucketVersions"):
        assert scene.ask("GET", "/entries", scene.root.user(ALL, deny(action))).status == 403
    assert scene.ask("PUT", "", user, keep="1h").status == 403
    assert scene.ask("POST", "/empty", user).status == 403
    assert done(scene.ask("POST", "/empty", user, prefix="open")).json["entries"] == 1
    assert [each["key"] for each in scene.entries()] == ["secret"]


def test_entries_are_shown_and_counted_only_where_the_caller_may_list(scene):
    admin = allow("admin:*")
    narrow = scene.root.user(admin, allow("s3:ListBucket", Condition={"StringLike": {"s3:prefix": "op*"}}))
    for user in (scene.root.user(admin), narrow):
        for query in ("", "?key=secret", "?prefix=s"):
            assert "s3:ListBucket" in scene.ask("GET", f"/entries{query}", user).json["message"]
        assert scene.ask("POST", "/empty", user, prefix="s", dry_run=True).status == 403
    for query in ("key=open", "prefix=op"):
        assert [each["key"] for each in done(scene.ask("GET", f"/entries?{query}", narrow)).json["entries"]] == ["open"]
    tenants = _with_loss(scene.server, _carl(scene.server))
    assert tenants.ask("GET", "/entries", scene.root.user(ALL)).status == 403
    assert [each["of_tenant"] for each in tenants.entries()] == [True]


@pytest.mark.parametrize("owner", ["bucket", "object"])
def test_root_gets_nothing_of_a_tenants_entry(server, owner):
    carl, root = _carl(server), server.client()
    scene, mine = TrashScene(server, carl if owner == "bucket" else None), TrashScene(server)
    if owner == "object":
        root.put_bucket_acl(Bucket=scene.bucket, GrantWrite=f"id={carl.list_buckets()['Owner']['ID']}")
    carl.put_object(Bucket=scene.bucket, Key="k", Body=b"cards", Tagging="a=hidden", Metadata={"b": "hidden"})
    carl.delete_object(Bucket=scene.bucket, Key="k")
    version_id = scene.entries()[0]["id"]
    for caller in (scene.root, scene.root.key("root")):
        for query in ("", f"?versionId={version_id}", "?tagging", "?acl"):
            assert caller.s3("GET", f"/{scene.trash}/k{query}").status == 403
    assert b"hidden" not in done(scene.root.s3("GET", f"/{scene.trash}?versions&metadata=true")).body
    assert "AccessDenied" in error_of(root.copy_object, Bucket=mine.bucket, Key="k", CopySource=f"{scene.trash}/k")
    for into in (new_name(), mine.bucket):
        for earlier in (False, True):
            assert "only to that tenant" in scene.attempt(into=into, earlier=earlier)["error"]
    scene.s3.delete_bucket(Bucket=scene.bucket)
    assert "only to that tenant" in scene.attempt(earlier=True)["error"]
    root.create_bucket(Bucket=scene.bucket)
    assert "only to that tenant" in scene.attempt(earlier=True)["error"]
    assert scene.root.s3("GET", f"/{scene.trash}/k").status == 403


def test_a_tenant_that_has_made_its_bucket_anew_gets_the_earlier_entries(server):
    scene = _with_loss(server, _carl(server))
    scene.s3.delete_bucket(Bucket=scene.bucket)
    scene.s3.create_bucket(Bucket=scene.bucket)
    scene.restore(earlier=True)
    assert scene.contents() == {"k": b"lost"}
    assert scene.root.s3("GET", f"/{scene.bucket}/k").status == 403


@pytest.mark.parametrize("where", ["identity", "bucket"])
def test_a_restore_copies_nothing_that_the_caller_may_not_read(scene, where):
    denial = deny("s3:GetObject", f"{scene.arn}/secret")
    user, into = scene.root.user(ALL, *([denial] if where == "identity" else ())), new_name()
    if where == "bucket":
        scene.set_policy(denial)
    assert "s3:GetObject" in scene.attempt(user, into=into)["error"]
    assert into not in scene.bucket_names()
    scene.restore(user, into=into, skip_denied=True)
    assert list(scene.contents(into)) == ["open"]
    assert scene.root.user(S3).s3("GET", f"/{into}/open").status == 403


def test_a_restore_needs_the_right_to_write(scene):
    user = scene.root.user(ALL, deny("s3:PutObject"))
    assert "s3:PutObject" in scene.attempt(user)["error"]
    assert "s3:CreateBucket" in scene.attempt(scene.root.user(ALL, deny("s3:CreateBucket")), into=new_name())["error"]


def test_a_restored_object_has_no_acl(server):
    scene = TrashScene(server, ObjectOwnership="ObjectWriter")
    scene.lose("k", ACL="public-read")
    scene.restore()
    assert len(scene.s3.get_object_acl(Bucket=scene.bucket, Key="k")["Grants"]) == 1


def test_another_buckets_objects_do_not_go_into_a_public_one(scene):
    public = TrashScene(scene.server)
    public.set_policy(allow("s3:GetObject", f"{public.arn}/*"))
    assert "is public" in scene.attempt(into=public.bucket)["error"]
    public.lose("own")
    public.restore()
    assert list(public.contents()) == ["own"]


def test_a_deleted_buckets_entries_are_roots_alone(scene):
    user = scene.root.user(ALL)
    scene.s3.delete_bucket(Bucket=scene.bucket)
    assert scene.ask("GET", "/entries", user).status == 404
    assert scene.bucket.encode() not in done(user.admin("GET", "trash")).body
    assert "Only root" in scene.attempt(user, into=new_name())["error"]
    done(user.s3("PUT", f"/{scene.bucket}"))
    assert scene.entries(user) == []
    emptied = done(scene.ask("POST", "/empty", user)).json
    assert (emptied["entries"], "only root" in emptied["warnings"][0]) == (0, True)
    assert "Only root can shorten" in scene.ask("PUT", "", user, keep="1h").json["message"]
    assert "Only root" in scene.attempt(user, earlier=True)["error"]
    job = scene.attempt(user)
    assert (job["state"], job["examples"], job["counts"]["keys"]) == ("failed", [], 0)
    scene.s3.delete_bucket(Bucket=scene.bucket)
    scene.restore()
    assert list(scene.contents()) == ["open", "secret"]
    assert user.s3("GET", f"/{scene.bucket}/open").status == 403
    assert user.s3("DELETE", f"/{scene.bucket}?policy").status == 403


def test_root_gives_a_tenant_its_bucket_back(server):
    scene = TrashScene(server, _carl(server))
    scene.lose("first", "second")
    scene.restore(prefix="first")
    assert scene.contents() == {"first": b"lost"}
    assert "s3:PutObject" in _with_loss(server).attempt(into=scene.bucket)["error"]
    scene.s3.delete_object(Bucket=scene.bucket, Key="first")
    scene.s3.delete_bucket(Bucket=scene.bucket)
    scene.restore()
    scene.s3.put_bucket_policy(Bucket=scene.bucket, Policy=text(deny("s3:PutObject", f"{scene.arn}/*", Principal="*")))
    assert scene.contents() == {"first": b"lost", "second": b"lost"}


def _carl(server):
    return boto_client(server.endpoint, CARL["access_key"], CARL["secret_key"])


def _with_loss(server, s3=None):
    scene = TrashScene(server, s3)
    scene.lose("k")
    return scene
