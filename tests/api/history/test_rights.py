"""S-09: A fork lets nobody read what they are denied in its source, and a rewind lets nobody write what they are denied."""

from dataclasses import replace

import pytest

from bleepstore.domain.names import canonical_id
from tests.api.admin.api import Admin
from tests.api.admin.callers import IAM_ARN, allow, deny, done, element, new_name, text
from tests.api.history.scene import CARL, NEW, OLD, JobsOf, Scene, moment, serving
from tests.api.iam.openid_provider import CLIENT, CONFIGURATION, OpenIdProvider
from tests.support.cases import full_except
from tests.support.servers import boto_client
from tests.support.signing import Keys

ALL, BOTH = allow("*"), ("fork", "rewind")
TOKEN = "token-of-the-operator-0123456789"
TAGGED, KMS = {"Tagging": "hush=yes"}, {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "main"}
OPEN = {key: body for key, body in OLD.items() if key != "secret"}


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("rights"), BLEEPSTORE_AUTH_ADMIN_TOKEN=TOKEN) as found:
        yield found


@pytest.fixture(scope="module")
def unchanged_server(tmp_path_factory):
    """Provide a server whose batches have their usual size, so that all of a test's keys are in one."""
    with serving(tmp_path_factory.mktemp("rights"), module="bleepstore") as found:
        yield found


@pytest.fixture
def scene(server):
    return Scene(server)


def denial(action, keys="*", operator="StringEquals", **condition):
    return deny(action, f"ARN/{keys}", **({"Condition": {operator: condition}} if condition else {}))


# A statement that affects only the key "secret", and the properties of that key's old version.
READS = {
    "prefix": (denial("s3:GetObject", "sec*"), {}),
    "versions": (denial("s3:GetObjectVersion", "secret"), {}),
    "version id": (denial("s3:GetObjectVersion", **{"s3:VersionId": "VERSION"}), {}),
    "existing tag": (denial("s3:GetObject", **{"s3:ExistingObjectTag/hush": "yes"}), TAGGED),
    "reading tags": (denial("s3:GetObjectTagging"), TAGGED),
    "reading annotations": (denial("s3:GetObjectAnnotation"), {}),
    "address": (denial("s3:GetObject", "secret", "IpAddress", **{"aws:SourceIp": "127.0.0.0/8"}), {}),
    "TLS": (denial("s3:GetObject", "secret", "Bool", **{"aws:SecureTransport": "false"}), {}),
}
WRITES = {
    "key": (denial("s3:PutObject", "secret"), {}),
    "new tag": (denial("s3:PutObject", **{"s3:RequestObjectTag/hush": "yes"}), TAGGED),
    "writing tags": (denial("s3:PutObjectTagging"), TAGGED),
    "writing annotations": (denial("s3:PutObjectAnnotation"), {}),
    "encryption": (denial("s3:PutObject", **{"s3:x-amz-server-side-encryption": "aws:kms"}), KMS),
    "plain text": (denial("s3:PutObject", "secret", "Null", **{"s3:x-amz-server-side-encryption": "true"}), {}),
    "overwrite": (denial("s3:PutObject", "secret", "Null", **{"s3:if-none-match": "true"}), {}),
    "class": (denial("s3:PutObject", **{"s3:x-amz-storage-class": "ONEZONE_IA"}), {"StorageClass": "ONEZONE_IA"}),
}


@pytest.mark.parametrize("where", ["identity", pytest.param("bucket", marks=pytest.mark.full)])
@pytest.mark.parametrize("name", full_except(READS | WRITES, "existing tag", "key"))
def test_a_denied_key_stops_the_job_or_is_left_out(unchanged_server, name, where):
    scene, (statement, properties) = Scene(unchanged_server), (READS | WRITES)[name]
    root, user = scene.bad_day(**properties).root, scene.root.user(ALL)
    if "annotations" in name:  # the key must differ from the others in only one respect
        done(root.s3("PUT", f"/{scene.bucket}/secret?annotation&annotationName=n&versionId={scene.secret_id}", b"x"))
    who = {"Principal": {"AWS": f"{IAM_ARN}user/{user.name}"}} if where == "bucket" else {}
    policy = text(statement | who).replace("ARN", scene.arn).replace("VERSION", scene.secret_id)
    if who:
        scene.s3.put_bucket_policy(Bucket=scene.bucket, Policy=policy)
    else:
        done(root.iam("PutUserPolicy", UserName=user.name, PolicyName="deny", PolicyDocument=policy))
    for kind in BOTH if name in READS else ["rewind"]:
        assert f"1 of the keys, such as 'secret': {user.name} is not allowed to do s3:" in scene.refusal(kind, user)
    for kind in BOTH:
        scene.run(kind, user, skip_denied=True)
    assert scene.contents(scene.fork) == (OPEN if name in READS else OLD)
    assert scene.contents() == NEW | OPEN


@pytest.mark.ci
def test_each_documented_action_is_needed_and_together_they_suffice(scene):
    scene.bad_day(**KMS).put("later")
    common = ["s3:ListBucketVersions", "s3:GetObject", "s3:GetObjectVersion", "s3:PutObject"]
    for kind, actions, fields in (
        ("fork", ["admin:ForkBucket", "s3:CreateBucket", "s3:ListBucket", *common[1::2]], {"time": None, "target": new_name()}),
        ("fork", ["admin:ForkBucket", "s3:CreateBucket", *common], {}),
        ("rewind", ["admin:RewindBucket", "s3:DeleteObject", *common], {"delete": True}),
    ):  # fmt: skip
        for action in actions if "time" in fields else (*actions, "kms:Decrypt", "kms:GenerateDataKey"):
            assert action in scene.refusal(kind, scene.root.user(ALL, deny(action)), **fields)
        scene.run(kind, scene.root.user(allow(actions)), **fields)
    assert scene.contents() == scene.contents(scene.fork) == OLD


@pytest.mark.ci
def test_a_listing_condition_applies_to_the_prefix(scene):
    user = scene.bad_day().root.user(ALL, deny("s3:List*", Condition={"StringNotLike": {"s3:prefix": "a*"}}))
    assert "s3:ListBucketVersions" in scene.refusal("rewind", user, dry_run=True)
    scene.run("rewind", user, prefix="a")
    assert scene.contents() == NEW | {"a": b"old"}


@pytest.mark.ci
def test_root_and_the_admin_token_obey_the_bucket_policy(scene):
    scene.bad_day().set_policy(deny("s3:GetObject", f"{scene.arn}/secret", Principal={"AWS": f"{IAM_ARN}root"}))
    assert "'secret'" in scene.refusal("fork")
    fields = {"target": scene.fork, "time": scene.then, "skip_denied": True}
    job = Admin(scene.root.admin_port, TOKEN).ask("POST", f"/admin/buckets/{scene.bucket}/fork", fields).body
    assert not scene.error(job)
    assert scene.contents(scene.fork) == OPEN


@pytest.mark.full
def test_without_authentication_nothing_is_denied(tmp_path):
    with serving(tmp_path, BLEEPSTORE_AUTH_ENABLED="false") as server:
        scene = Scene(server).bad_day()
        scene.set_policy(deny("s3:*", [scene.arn, f"{scene.arn}/*"]))
        for kind in BOTH:
            scene.run(kind)
        assert scene.contents() == scene.contents(scene.fork) == OLD


@pytest.mark.ci
@pytest.mark.parametrize("difference", ["owner", "acl", "is_current", "master key"])
def test_the_permission_for_one_key_does_not_pass_to_the_next(unchanged_server, difference):
    scene = Scene(unchanged_server)
    carl = replace(scene.root, keys=Keys(CARL["access_key"], CARL["secret_key"]))
    sharing = replace(carl, headers=(("x-amz-acl", "bucket-owner-read"),))
    scene.s3.put_bucket_acl(Bucket=scene.bucket, GrantWrite=f"id={canonical_id('carl')}")
    done((sharing if difference == "acl" else scene.root).s3("PUT", f"/{scene.bucket}/a", b"old"))
    if difference in ("owner", "acl"):
        done(carl.s3("PUT", f"/{scene.bucket}/b", b"old"))
    else:
        scene.put("b", **(KMS if difference == "master key" else {}))
    scene.then = moment()
    if difference == "is_current":
        scene.put("b")
    scene.run("fork", scene.root.user(ALL, deny(["s3:GetObjectVersion", "kms:Decrypt"])), skip_denied=True)
    assert scene.contents(scene.fork) == {"a": b"old"}


@pytest.mark.ci
def test_another_accounts_object_needs_its_grant_and_keeps_its_owner(scene):
    carl, path = replace(scene.root, keys=Keys(CARL["access_key"], CARL["secret_key"])), f"/{scene.bucket}"
    scene.s3.put_bucket_acl(Bucket=scene.bucket, GrantWrite=f"id={canonical_id('carl')}")
    done(carl.s3("PUT", f"{path}/private", b"old"))
    done(replace(carl, headers=(("x-amz-acl", "bucket-owner-read"),)).s3("PUT", f"{path}/shared", b"old"))
    scene.then = moment()
    for key in ("private", "shared"):
        scene.s3.delete_object(Bucket=scene.bucket, Key=key)
    for kind in BOTH:
        assert "admin:" in scene.refusal(kind, carl)
        assert "'private'" in scene.refusal(kind)
        scene.run(kind, skip_denied=True)
    assert scene.contents() == scene.contents(scene.fork) == {"shared": b"old"}
    scene.s3.delete_bucket_policy(Bucket=scene.fork)
    assert [carl.s3("GET", f"/{each}/shared").status for each in (scene.bucket, scene.fork)] == [200, 403]


@pytest.mark.ci
@pytest.mark.parametrize("is_blocked", [False, True])
def test_a_rewind_publishes_nothing_anew(scene, is_blocked):
    acls = {"both": ("public-read", "public-read"), "was": ("public-read", "private"), "is": ("private", "public-read")}
    for turn, body in enumerate((b"old", b"new")):
        scene.then = moment()
        for key, each in acls.items():
            scene.put(key, body, ACL=each[turn])
    assert "x-amz-acl" in scene.refusal("rewind", scene.root.user(ALL, deny("s3:PutObjectAcl")))
    block = {"BlockPublicAcls": is_blocked}
    scene.s3.put_public_access_block(Bucket=scene.bucket, PublicAccessBlockConfiguration=block)
    assert f"The ACLs of {1 + is_blocked} of the objects lose grants" in scene.run("rewind")["warnings"][0]
    public = [key for key in acls if "AllUsers" in str(scene.s3.get_object_acl(Bucket=scene.bucket, Key=key))]
    assert public == ([] if is_blocked else ["both"])


@pytest.mark.ci
def test_a_rewind_takes_back_access_that_came_with_the_same_bytes(scene):
    carl, path = replace(scene.root, keys=Keys(CARL["access_key"], CARL["secret_key"])), f"/{scene.bucket}"
    scene.s3.put_bucket_acl(Bucket=scene.bucket, GrantWrite=f"id={canonical_id('carl')}")
    acls = {"opened": "private", "taken": "private", "closed": "public-read", "open": "public-read"}
    for key, acl in acls.items():
        scene.put(key, b"same", ACL=acl)
    scene.then = moment()
    for key, acl in {"opened": "public-read", "closed": "private", "open": "public-read"}.items():
        scene.put(key, b"same", ACL=acl)
    as_carl = boto_client(scene.server.endpoint, CARL["access_key"], CARL["secret_key"])
    as_carl.put_object(Bucket=scene.bucket, Key="taken", Body=b"same")

    def readable():
        return [key for key in acls if carl.s3("GET", f"{path}/{key}").status == 200]

    assert readable() == ["opened", "taken", "open"]
    assert [scene.run("rewind")["counts"]["restored"] for _ in range(2)] == [2, 0]
    assert readable() == ["open"]


def assert_private(scene, creator, readers, strangers):
    fork = f"/{scene.fork}"
    scene.run("fork", creator)
    policy = done(creator.s3("GET", f"{fork}?policy")).body
    done(creator.s3("PUT", f"{fork}?policy", policy))
    for each in (creator, scene.root, *readers):
        assert each.s3("GET", f"{fork}/secret").body == b"old"
    for each in strangers:
        own = f"/{new_name()}"
        done(each.s3("PUT", own))
        copying = replace(each, headers=(*each.headers, ("x-amz-copy-source", f"{fork}/secret")))
        answers = [
            *(each.s3("GET", fork + rest) for rest in ("/secret", "", "?versions", "?bleepstore-archive=tar")),
            *(each.s3("GET", fork + rest) for rest in ("?bleepstore-usage", "?bleepstore-rows&columns=key")),
            each.s3("DELETE", f"{fork}?policy"),
            each.s3("PUT", f"{fork}?policy", policy),
            copying.s3("PUT", f"{own}/copy"),
            each.admin("POST", f"buckets{fork}/fork", {"target": new_name()}),
        ]
        assert [answer.status for answer in answers] == [403] * len(answers), strangers.index(each)
    done(creator.s3("DELETE", f"{fork}?policy"))
    assert {each.s3("GET", f"{fork}/secret").body for each in strangers} == {b"old"}


@pytest.mark.parametrize(
    "who", full_except(["root", "root's key", "user", "key", "session", "role", "federated"], "key")
)
def test_a_fork_admits_only_its_creator_and_root(scene, who):
    root, limits = scene.bad_day().root, (ALL, deny("s3:*", f"{scene.arn}/*"))
    user, third, role = root.user(ALL), root.user(*limits), root.role(ALL)
    log_in = {
        "root": lambda: root,
        "root's key": lambda: root.key("root", ALL),
        "user": lambda: root.key(user.name),
        "key": lambda: root.key(user.name, ALL),
        "session": lambda: user.session("AssumeRole", Policy=text(ALL)),
        "role": lambda: user.assume(role),
        "federated": lambda: user.session("GetFederationToken", Name="job", Policy=text(ALL)),
    }[who]
    strangers = [
        third,
        third.assume(role),
        third.session("GetFederationToken", Name="job", Policy=text(ALL)),
        user.assume(role, Policy=text(*limits)),
        *(root.key(each.name, *limits) for each in (root, user)),
        *(each.session("AssumeRole", Policy=text(*limits)) for each in (root, user)),
        root.key("root", *limits).session("GetSessionToken"),
    ]
    unrestricted = [user, user.session("GetSessionToken")] if who in ("user", "key", "session") else []
    assert_private(scene, log_in(), [log_in(), *unrestricted], strangers)


@pytest.mark.full
def test_an_openid_user_keeps_their_fork_across_logins(tmp_path, request):
    provider = OpenIdProvider()
    request.addfinalizer(provider.close)
    url = f"{provider.url}{CONFIGURATION}"
    with serving(tmp_path, BLEEPSTORE_AUTH_OPENID_CONFIG_URL=url, BLEEPSTORE_AUTH_OPENID_CLIENT_ID=CLIENT) as server:
        root, action = Scene(server).root, "AssumeRoleWithWebIdentity"
        who = {"Federated": f"{IAM_ARN}oidc-provider/{provider.host}"}
        trust = text({"Effect": "Allow", "Principal": who, "Action": f"sts:{action}"})
        role = element(root.iam("CreateRole", RoleName="web", AssumeRolePolicyDocument=trust), "Arn")
        policy = element(root.iam("CreatePolicy", PolicyName="all", PolicyDocument=text(ALL)), "Arn")
        done(root.iam("AttachRolePolicy", RoleName="web", PolicyArn=policy))
        for how in ({}, {"RoleArn": role, "RoleSessionName": "same"}):
            tokens = (provider.token(sub=each, jti=new_name(), policy="all") for each in ("${a}$*", "${a}$*", "bob"))
            first, again, bob = (root.session(action, WebIdentityToken=each, **how) for each in tokens)
            assert_private(Scene(server).bad_day(), first, [again], [bob])


def with_denial(action):
    policy = {"PolicyName": "deny", "PolicyDocument": text(deny(action))}
    return lambda root, user: root.iam("PutUserPolicy", UserName=user.name, **policy)


REVOCATIONS = {
    "admin:": with_denial("admin:*"),
    "s3:PutObject": with_denial("s3:PutObject"),
    "s3:ListBucketVersions": with_denial("s3:List*"),
    "credentials": lambda root, user: root.admin("DELETE", f"credentials/{user.keys.access_key}"),
    "revoked": lambda root, user: root.admin("DELETE", f"users/{user.name}/sessions"),
}


@pytest.mark.ci
@pytest.mark.parametrize("why", REVOCATIONS)
def test_a_revocation_ends_the_job(scene, why):
    scene.bad_day()
    for kind in BOTH:
        user = scene.root.user(ALL)
        with scene.holding(kind, user.session("GetSessionToken") if why == "revoked" else user) as job:
            done(REVOCATIONS[why](scene.root, user))
        assert why in scene.error(job)
    assert scene.contents() == NEW | {"a": b"old"}
    assert scene.root.s3("GET", f"/{scene.fork}/b").status == 503


@pytest.mark.full
def test_a_new_root_secret_ends_the_job(tmp_path):
    with serving(tmp_path) as server:
        scene = Scene(server).bad_day()
        with scene.holding("rewind") as job:
            server.kill9()
        server.secret_key += "-replaced"
        scene.s3 = server.start().client()
        assert "revoked" in scene.error(job)
        assert scene.contents() == NEW | {"a": b"old"}


@pytest.mark.ci
@pytest.mark.full
def test_a_deny_on_a_fork_holds_against_a_thaw(scene):
    root, user = scene.bad_day().root, scene.root.user(ALL)
    JobsOf(user).run("fork", scene.bucket, target=scene.fork, read_only=True)
    path = f"buckets/{scene.fork}/thaw"

    assert root.user(ALL).admin("POST", path).status == 403  # the fork's own policy denies strangers everything
    assert user.admin("POST", path).status == 200


def test_only_its_caller_and_root_see_cancel_and_discard_a_job(scene):
    root, user = scene.bad_day().root, scene.root.user(ALL)
    others = [root.user(ALL), root.key(user.name, ALL), root.key("root", ALL)]
    with scene.holding("fork", user) as job:
        for each in others:
            assert job["id"] not in [listed["id"] for listed in each.admin("GET", "bucket-jobs").json["jobs"]]
            assert each.admin("GET", f"bucket-jobs/{job['id']}").status == 404
            assert each.admin("POST", f"bucket-jobs/{job['id']}/cancel").status == 404
        assert not JobsOf(root.key(user.name)).status(job)["cancelled"]
        JobsOf(root).cancel(job)
    assert "cancelled" in scene.error(job)
    assert {each.admin("POST", f"buckets/{scene.fork}/discard").status for each in others} == {403}
    JobsOf(user).run("discard", scene.fork)
    assert scene.fork not in scene.bucket_names()
