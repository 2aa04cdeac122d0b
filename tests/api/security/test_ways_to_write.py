"""S-09: Tests that every way to create an object or to change tags obeys the same policy conditions.

The list of ways is compared with the server's routes, so a new operation fails here until it is added. These tests fail
on version 0.2.0, where renames, appends, TagResource and access logs evaded these rules.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from urllib.parse import quote

import pytest

from bleepstore.s3.views.buckets import resource_tags
from tests.api.iam.conftest import Account, User
from tests.api.s3 import raw
from tests.api.security import ways_to_write as ways
from tests.api.security.auth_matrix import RULES
from tests.api.security.ways_to_write import UNSET, WAYS, Headers, Place
from tests.api.security.write_conditions import EVERYBODY, KEYS, RETAINED, SSE, tag_set
from tests.support.cases import ci_except
from tests.support.servers import RunningServer

REFUSED, WRITTEN = ("AccessDenied", False), ("", True)


@dataclass
class Scene:
    """A bucket with object lock, and a user who may do everything in it until something is denied."""

    account: Account
    user: User
    bucket: str
    is_bucket_policy: bool

    @property
    def server(self) -> RunningServer:
        return self.account.server

    def deny(self, action: str, below: str, condition: dict | None = None) -> None:
        resource, more = f"arn:aws:s3:::{self.bucket}{below}", {"Condition": condition} if condition else {}
        if not self.is_bucket_policy:
            self.user.allow(self.account, action, resource=resource, effect="Deny", **more)
            return
        caller = {"AWS": f"arn:aws:iam::000000000000:user/{self.user.name}"}
        statement = {"Effect": "Deny", "Principal": caller, "Action": action, "Resource": resource, **more}
        self.server.client().put_bucket_policy(Bucket=self.bucket, Policy=json.dumps({"Statement": [statement]}))

    def prepare(self, name: str, has: Headers, claims: Headers, without=()) -> dict:
        places = {way: Place(self.server, self.bucket, f"ruled/{name}-{way.__name__}") for way in WAYS}
        return {way.__name__: (place, way(place, has, claims)) for way, place in places.items() if way not in without}

    def outcomes(self, prepared: dict) -> dict[str, tuple[str, bool]]:
        """Write in each way. Return each error code, and whether the key now has the new content."""
        return {name: (write(self.user.keys).code, place.is_written()) for name, (place, write) in prepared.items()}


@pytest.fixture(scope="module")
def account(shared_server):
    server = shared_server("--encryption.keys", KEYS, "--encryption.by_default", "false")
    return Account(server, Account(server, None).client(server.access_key, server.secret_key))


@pytest.fixture(params=["own policy", pytest.param("bucket policy", marks=pytest.mark.ci)])
def scene(request, account):
    user = account.user("AmazonS3FullAccess")
    account.server.client().create_bucket(Bucket=user.name, ObjectLockEnabledForBucket=True)
    return Scene(account, user, user.name, request.param == "bucket policy")


def test_every_write_and_tagging_route_is_covered_by_these_tests():
    assert {rule.operation for rule in RULES if rule.action == "s3:PutObject"} == set().union(*WAYS.values())
    tagging = {
        rule.operation
        for rule in (*RULES, *resource_tags.bp.rules)
        if rule.method != "GET" and "tag" in rule.action.lower()
    }
    assert tagging == {*BUCKET_TAGGERS, "PutObjectTagging", "DeleteObjectTagging"}


# -- objects ---------------------------------------------------------------------------------------------------------

# The condition of a Deny on PutObject, an object that it denies, and an object that it allows.
CONDITIONS = {
    "encryption": ({"StringNotEquals": {f"s3:{SSE}": "AES256"}}, {}, {SSE: "AES256"}),
    "master key": (
        {"StringNotEquals": {f"s3:{SSE}-aws-kms-key-id": "a"}},
        {SSE: "aws:kms", f"{SSE}-aws-kms-key-id": "b"},
        {SSE: "aws:kms", f"{SSE}-aws-kms-key-id": "a"},
    ),
    "canned ACL": ({"StringEquals": {"s3:x-amz-acl": "public-read"}}, {"x-amz-acl": "public-read"}, {}),
    "grant": ({"StringLike": {"s3:x-amz-grant-read-acp": "*AllUsers*"}}, {"x-amz-grant-read-acp": f"uri={EVERYBODY}"}, {}),
    "tag": ({"StringEquals": {"s3:RequestObjectTag/open": "yes"}}, {"x-amz-tagging": "open=yes"}, {"x-amz-tagging": "open=no"}),
    "storage class": (
        {"StringNotEquals": {"s3:x-amz-storage-class": "STANDARD_IA"}},
        {"x-amz-storage-class": "ONEZONE_IA"},
        {"x-amz-storage-class": "STANDARD_IA"},
    ),
    "redirect": ({"Null": {"s3:x-amz-website-redirect-location": "false"}}, {"x-amz-website-redirect-location": "/a"}, {}),
    "retention": ({"StringEquals": {"s3:object-lock-mode": "GOVERNANCE"}}, RETAINED, {}),
}  # fmt: skip


def assert_all(outcomes, expected):
    assert outcomes == dict.fromkeys(outcomes, expected)


@pytest.mark.parametrize("name", ci_except(CONDITIONS, "encryption", "tag"))
def test_policy_condition_applies_to_every_write_method(scene, name):
    condition, bad, good = CONDITIONS[name]
    refused, accepted = scene.prepare("bad", bad, claims=good), scene.prepare("good", good, claims=good)
    scene.deny("s3:PutObject", "/ruled/*", condition)
    assert_all(scene.outcomes(refused), REFUSED)
    assert_all(scene.outcomes(accepted), WRITTEN)


@pytest.mark.ci
@pytest.mark.parametrize(
    ("action", "bad"),
    [
        ("s3:PutObjectAcl", {"x-amz-acl": "public-read"}),
        ("s3:PutObjectTagging", {"x-amz-tagging": "open=yes"}),
        ("s3:PutObjectRetention", RETAINED),
        ("s3:PutObjectLegalHold", {"x-amz-object-lock-legal-hold": "ON"}),
    ],
)
def test_setting_acl_tags_or_object_lock_on_write_needs_its_own_permission(scene, action, bad):
    """An append keeps the object's existing properties, so it needs no extra permission."""
    refused, accepted = scene.prepare("bad", bad, {}), scene.prepare("good", {}, {})
    accepted["append with the property"] = refused.pop("append")
    scene.deny(action, "/ruled/*")
    assert_all(scene.outcomes(refused), REFUSED)
    assert_all(scene.outcomes(accepted), WRITTEN)


def test_an_empty_header_needs_no_permission(scene):
    accepted = scene.prepare("empty", UNSET, UNSET)
    scene.deny("s3:PutObject?*", "/ruled/*")
    assert_all(scene.outcomes(accepted), WRITTEN)


@pytest.mark.parametrize("name", ["x-amz-grant-read", "x-amz-storage-class", f"{SSE}-aws-kms-key-id"])
def test_empty_header_does_not_satisfy_a_policy_that_requires_the_header(scene, name):
    refused = scene.prepare("empty", {name: ""}, {name: ""}, without=(ways.append, ways.rename))
    scene.deny("s3:PutObject", "/ruled/*", {"Null": {f"s3:{name}": "true"}})
    assert_all(scene.outcomes(refused), REFUSED)


def test_every_write_method_accepts_the_private_acl_when_acls_are_disabled(scene):
    controls = {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]}
    scene.server.client().put_bucket_ownership_controls(Bucket=scene.bucket, OwnershipControls=controls)
    assert_all(scene.outcomes(scene.prepare("private", {"x-amz-acl": "private"}, {})), WRITTEN)


@pytest.mark.parametrize("ignores", [False, True])
def test_no_write_method_bypasses_block_public_acls(scene, ignores):
    refused = scene.prepare("bad", {"x-amz-acl": "public-read"}, {})
    scene.server.client().put_public_access_block(
        Bucket=scene.bucket, PublicAccessBlockConfiguration={"BlockPublicAcls": True, "IgnorePublicAcls": ignores}
    )
    assert_all(scene.outcomes(refused), REFUSED)


def test_no_write_method_bypasses_a_policy_that_requires_if_none_match(scene):
    """If-None-Match with an ETag must not satisfy the policy, because it can still replace any other object.

    Three ways are partly excluded. An archive cannot have an ETag in that header, a form cannot have the header at all,
    and an append contradicts it.
    """
    refused = [
        scene.prepare("none", {}, {}),
        scene.prepare("etag", {"if-none-match": '"other"'}, {}, without=(ways.archive,)),
    ]
    accepted = scene.prepare("good", {"if-none-match": "*"}, {}, without=(ways.form, ways.append))
    scene.deny(
        "s3:PutObject",
        "/ruled/*",
        {"Null": {"s3:if-none-match": "true"}, "Bool": {"s3:ObjectCreationOperation": "true"}},
    )
    for prepared in refused:
        assert_all(scene.outcomes(prepared), REFUSED)
    assert_all(scene.outcomes(accepted), WRITTEN)


def test_only_a_real_copy_or_rename_satisfies_a_copy_source_condition(scene):
    claimed = {"x-amz-copy-source": f"{scene.bucket}/sources/claimed"}
    place = Place(scene.server, scene.bucket, "ruled/claimed")
    real = scene.prepare("real", {}, {}, without=WAYS.keys() - {ways.copy, ways.rename})
    scene.deny("s3:PutObject", "/ruled/*", {"StringNotLike": {"s3:x-amz-copy-source": f"{scene.bucket}/sources/*"}})
    assert_all(scene.outcomes({"form": (place, ways.form(place, claimed, {}))}), REFUSED)
    assert_all(scene.outcomes(real), WRITTEN)


@pytest.mark.parametrize("action", ["s3:GetObjectTagging", "s3:GetObjectAnnotation"])
def test_copy_and_rename_need_permission_to_read_source_tags_and_annotations(scene, action):
    prepared = scene.prepare("k", {"x-amz-tagging": "a=b"}, {}, without=WAYS.keys() - {ways.copy, ways.rename})
    for place, _ in prepared.values():
        target = f"/{scene.bucket}/{place.source}?annotation&annotationName=n"
        assert raw.request(scene.server, "PUT", target, b"private").status == 200
    scene.deny(action, "/sources/*")
    assert_all(scene.outcomes(prepared), REFUSED)


def test_rename_is_authorised_by_the_stored_encryption_of_the_object(scene):
    """SDKs cannot send the encryption headers with a rename.

    The bucket's default encryption also meets the condition.
    """
    s3 = scene.server.client()
    default = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=scene.bucket, ServerSideEncryptionConfiguration={"Rules": [default]})
    s3.put_object(Bucket=scene.bucket, Key="old", Body=b"x")
    scene.deny("s3:PutObject", "/ruled/*", CONDITIONS["encryption"][0])
    for _ in range(2):  # on the retry the source is gone, and the client token makes the request succeed
        scene.user.s3.rename_object(Bucket=scene.bucket, Key="ruled/new", RenameSource="old", ClientToken="t")


def test_part_of_another_users_upload_is_authorised_by_the_uploads_encryption(scene):
    place = Place(scene.server, scene.bucket, "ruled/k")
    scene.deny("s3:PutObject", "/ruled/*", CONDITIONS["encryption"][0])
    for has, status in (({}, 403), ({SSE: "AES256"}, 200)):
        upload_id = place.ask(None, "POST", "?uploads", b"", has).text("UploadId")
        assert (
            place.ask(scene.user.keys, "PUT", f"?uploadId={upload_id}&partNumber=1", b"x", {SSE: "AES256"}).status
            == status
        )


def test_tag_condition_applies_to_put_object_tagging(scene):
    named = {"Bucket": scene.bucket, "Key": "ruled/k"}
    scene.user.s3.put_object(**named, Body=b"x")
    scene.deny("s3:Put*", "/ruled/*", CONDITIONS["tag"][0])
    for value, status in (("yes", 403), ("no", 200)):
        reply = raw.request(
            scene.server,
            "PUT",
            f"/{scene.bucket}/ruled/k?tagging",
            tag_set("Tagging", "TagSet", open=value),
            keys=scene.user.keys,
        )
        assert reply.status == status


# -- tags of buckets -------------------------------------------------------------------------------------------------


def control(scene, method, query="", body=b""):
    target = f"/v20180820/tags/{quote(f'arn:aws:s3:::{scene.bucket}', safe='')}{query}"
    return raw.request(scene.server, method, target, body, {"x-amz-account-id": "000000000000"}, keys=scene.user.keys)


def tagging(scene, method, body=b""):
    return raw.request(scene.server, method, f"/{scene.bucket}?tagging", body, keys=scene.user.keys)


# Each function takes the bucket's tags and a tag key. It sets that tag to "new" or removes it, depending on the action.
BUCKET_TAGGERS = {
    "TagResource": [("s3:TagResource", lambda scene, _, key: control(scene, "POST", "", tag_set("TagResourceRequest", "Tags", **{key: "new"})))],
    "UntagResource": [("s3:UntagResource", lambda scene, _, key: control(scene, "DELETE", f"?tagKeys={key}"))],
    "PutBucketTagging": [
        ("s3:TagResource", lambda scene, old, key: tagging(scene, "PUT", tag_set("Tagging", "TagSet", **{**old, key: "new"}))),
        ("s3:UntagResource", lambda scene, old, key: tagging(scene, "PUT", tag_set("Tagging", "TagSet", **{k: v for k, v in old.items() if k != key}))),
    ],
    "DeleteBucketTagging": [("s3:UntagResource", lambda scene, _, key: tagging(scene, "DELETE"))],
}  # fmt: skip


@pytest.mark.ci
@pytest.mark.parametrize("denied", ["the action of S3 Control", "s3:PutBucketTagging"])
@pytest.mark.parametrize("action", ["s3:TagResource", "s3:UntagResource"])
def test_no_tagging_operation_can_change_a_protected_bucket_tag(scene, action, denied):
    s3 = scene.server.client()
    scene.deny(
        denied if denied.startswith("s3:") else action, "", {"ForAnyValue:StringEquals": {"aws:TagKeys": "team"}}
    )
    for operation, taggers in BUCKET_TAGGERS.items():
        for change in (change for its_action, change in taggers if its_action == action):
            for key, status in (("team", 403), ("cost", 204)):
                old = {key: "old"} if operation == "DeleteBucketTagging" else {"cost": "old", "team": "old"}
                tags = [{"Key": name, "Value": value} for name, value in old.items()]
                s3.put_bucket_tagging(Bucket=scene.bucket, Tagging={"TagSet": tags})
                assert change(scene, old, key).status == status, (operation, key)
                if status == 403:
                    assert s3.get_bucket_tagging(Bucket=scene.bucket)["TagSet"] == tags


def test_request_tag_condition_applies_to_create_bucket(account):
    user = account.user()
    user.allow(account, "s3:CreateBucket", "s3:TagResource", Condition={"StringEquals": {"aws:RequestTag/team": "web"}})
    for tags, status in (({}, 403), ({"team": "finance"}, 403), ({"team": "web"}, 200)):
        body = tag_set("CreateBucketConfiguration", "Tags", **tags) if tags else b""
        assert raw.request(account.server, "PUT", f"/{user.name}", body, keys=user.keys).status == status


# -- access logs -----------------------------------------------------------------------------------------------------


def send_logs(account, keys, source, target, prefix="logs/", is_public=False):
    grantee = f'<Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="Group"><URI>{EVERYBODY}</URI></Grantee>'
    grants = f"<TargetGrants><Grant>{grantee}<Permission>READ</Permission></Grant></TargetGrants>" if is_public else ""
    enabled = f"<TargetBucket>{target}</TargetBucket><TargetPrefix>{prefix}</TargetPrefix>{grants}"
    body = f"<BucketLoggingStatus><LoggingEnabled>{enabled}</LoggingEnabled></BucketLoggingStatus>".encode()
    return raw.request(account.server, "PUT", f"/{source}?logging", body, keys=keys).status


@pytest.fixture
def logger(account):
    """A user who may only configure logging for the bucket that has the user's name. NAME-logs is another bucket."""
    user = account.user()
    user.allow(account, "s3:PutBucketLogging", resource=f"arn:aws:s3:::{user.name}")
    for name in (user.name, f"{user.name}-logs"):
        account.server.client().create_bucket(Bucket=name)
    return user


def test_access_log_target_requires_write_permission(account, logger):
    names = logger.name, f"{logger.name}-logs"
    assert send_logs(account, logger.keys, *names) == 403
    logger.allow(account, "s3:PutObject", resource=f"arn:aws:s3:::{names[1]}/logs/*")
    assert send_logs(account, logger.keys, *names) == 200
    assert send_logs(account, logger.keys, *names, prefix="other/") == 403
    assert send_logs(account, logger.keys, *names, is_public=True) == 403
    logger.allow(account, "s3:PutObjectAcl", resource=f"arn:aws:s3:::{names[1]}/logs/*")
    assert send_logs(account, logger.keys, *names, is_public=True) == 200


@pytest.mark.parametrize("by", ["policy", "ACL"])
def test_log_delivery_grant_allows_a_log_target_unless_the_caller_is_denied(account, logger, by):
    """Source: "Permissions for log delivery", AWS S3 user guide."""
    s3, names = account.server.client(), (logger.name, f"{logger.name}-logs")
    if by == "ACL":
        s3.put_bucket_acl(Bucket=names[1], ACL="log-delivery-write")
    else:
        statement = {
            "Effect": "Allow", "Principal": {"Service": "logging.s3.amazonaws.com"}, "Action": "s3:PutObject",
            "Resource": f"arn:aws:s3:::{names[1]}/logs/*", "Condition": {"ArnLike": {"aws:SourceArn": f"arn:aws:s3:::{names[0]}"}},
        }  # fmt: skip
        s3.put_bucket_policy(Bucket=names[1], Policy=json.dumps({"Statement": [statement]}))
        assert send_logs(account, logger.keys, *names, prefix="other/") == 403
    assert send_logs(account, logger.keys, *names) == 200
    assert send_logs(account, logger.keys, *names, is_public=True) == 403
    if by == "ACL":
        logger.allow(account, "s3:*", resource=f"arn:aws:s3:::{names[1]}/*", effect="Deny")
    else:
        caller = {"AWS": f"arn:aws:iam::000000000000:user/{logger.name}"}
        denial = {"Effect": "Deny", "Principal": caller, "Action": "s3:*", "Resource": f"arn:aws:s3:::{names[1]}/*"}
        s3.put_bucket_policy(Bucket=names[1], Policy=json.dumps({"Statement": [statement, denial]}))
    assert send_logs(account, logger.keys, *names) == 403


def test_log_target_grants_do_not_bypass_block_public_acls(account, logger):
    names = logger.name, f"{logger.name}-logs"
    account.server.client().put_public_access_block(
        Bucket=names[1], PublicAccessBlockConfiguration={"BlockPublicAcls": True}
    )
    assert send_logs(account, None, *names, is_public=True) == 403
