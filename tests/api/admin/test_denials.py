"""The logs say why a request was denied, and the caller learns only what is theirs to know."""

from __future__ import annotations

import urllib.error
import urllib.request

import pytest
from botocore.exceptions import ClientError

from tests.api.admin.conftest import CONFIGURED, client_of, user_with
from tests.support.audit_log import audit_records
from tests.support.jobs import allow, client, policy
from tests.support.servers import boto_client
from tests.support.waiting import eventually, wait_until

TAGGED = {"StringEquals": {"s3:ExistingObjectTag/secret": "yes"}}


def deny(actions, resource="*", **more):
    return {**allow(actions, resource, **more), "Effect": "Deny"}


@pytest.fixture
def s3(administered, name):
    root = administered.client()
    root.create_bucket(Bucket=name)
    return root


@pytest.fixture
def user(admin, name):
    """Return a function that creates a user with a managed policy of the same name."""

    def create(*statements, suffix=""):
        assert admin.ask("PUT", f"/admin/policies/{name}{suffix}", policy(*statements).encode()).status < 300
        return user_with(admin, name + suffix, name + suffix)

    return create


@pytest.fixture
def logged(administered):
    def records(request_id, count=1):
        def found():
            every = audit_records(administered.data_dir.parent / "audit.log")
            mine = [each for each in every if each.get("request_id") == request_id and "reason" in each]
            return len(mine) >= count and mine

        return wait_until(found, "the denial in the audit log")

    return records


@pytest.fixture
def refused(logged):
    """Return a function that makes a call, and returns its message and its audit record."""

    def call(method, **parameters):
        with pytest.raises(ClientError, match="AccessDenied") as caught:
            method(**parameters)
        response = caught.value.response
        return response["Error"]["Message"], logged(response["ResponseMetadata"]["RequestId"])[-1]

    return call


def test_missing_second_action_is_named(administered, s3, name, user, refused):
    app = client_of(administered, user(allow("s3:PutObject")))
    message, record = refused(app.put_object, Bucket=name, Key="k", Tagging="a=b")
    assert message.endswith(
        f'user/{name} is not authorized to perform: s3:PutObjectTagging on resource: "arn:aws:s3:::{name}/k" '
        "because no identity-based policy allows the s3:PutObjectTagging action"
    )
    assert (record["action"], record["resource"]) == ("s3:PutObjectTagging", f"arn:aws:s3:::{name}/k")
    line = f'action=s3:PutObjectTagging resource=arn:aws:s3:::{name}/k reason="no identity-based policy allows it"'
    assert eventually(lambda: line in administered.log())


def test_only_the_log_names_the_deciding_statement(administered, s3, name, user, refused):
    iam, arn = client(administered, "iam"), f"arn:aws:s3:::{name}"
    keys = user(allow(["s3:*", "sts:*"]), deny("s3:PutObject", f"{arn}/managed", Sid="Frozen"))
    iam.create_group(GroupName=name)
    iam.put_group_policy(GroupName=name, PolicyName="rules", PolicyDocument=policy(deny("s3:*", f"{arn}/group")))
    iam.add_user_to_group(GroupName=name, UserName=name)
    s3.put_bucket_policy(Bucket=name, Policy=policy(deny("s3:PutObject", f"{arn}/bucket", Principal="*")))
    app = client_of(administered, keys)
    for key, kind, reason in (
        ("managed", "an identity-based", f"statement 2 (Frozen) of the policy {name}"),
        ("group", "an identity-based", f"statement 1 of the inline policy rules of the group {name}"),
        ("bucket", "a resource-based", "statement 1 of the bucket's policy"),
    ):
        message, record = refused(app.put_object, Bucket=name, Key=key)
        assert message.endswith(f'/{key}" with an explicit deny in {kind} policy')
        assert record["reason"] == f"denied by {reason}"
    made = client(administered, "sts", keys).get_federation_token(Name="guest", Policy=policy(allow("s3:GetObject")))
    given = made["Credentials"]
    guest = boto_client(
        administered.endpoint, given["AccessKeyId"], given["SecretAccessKey"], token=given["SessionToken"]
    )
    assert "because no session policy allows" in refused(guest.put_object, Bucket=name, Key="k")[0]
    iam.put_user_permissions_boundary(UserName=name, PermissionsBoundary="arn:aws:iam::aws:policy/readonly")
    assert "because no permissions boundary allows" in refused(app.put_object, Bucket=name, Key="k")[0]


def test_log_names_a_statement_whose_condition_is_false(administered, s3, name, user, refused):
    keys = user(allow("s3:PutObject", Condition={"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}))
    _, record = refused(client_of(administered, keys).put_object, Bucket=name, Key="k")
    assert record["reason"].endswith(f"the condition of statement 1 of the policy {name} is false")


def test_strangers_and_holders_of_links_learn_nothing(administered, s3, name, user, refused, logged):
    message, record = refused(client_of(administered, CONFIGURED).put_object, Bucket=name, Key="k")
    assert message == "Access Denied"
    assert record["reason"] == "neither the bucket's policy nor an ACL allows it to the caller's account"
    app = client_of(administered, user(allow("s3:PutObject")))
    link = app.generate_presigned_url("get_object", {"Bucket": name, "Key": "k"})
    for url, reason in ((link, "no identity-based policy"), (link.partition("?")[0], "anonymous callers")):
        with pytest.raises(urllib.error.HTTPError) as caught:
            urllib.request.urlopen(url)
        with caught.value as response:
            assert b"<Message>Access Denied</Message>" in response.read()
            assert reason in logged(response.headers["x-amz-request-id"])[0]["reason"]


def test_message_does_not_depend_on_whether_the_key_exists(administered, s3, name, user, refused):
    s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    for key in ("key-1", "key-2"):
        s3.put_object(Bucket=name, Key=key, Tagging="secret=yes")
    s3.delete_object(Bucket=name, Key="key-2")
    writes = allow(["s3:PutObject", "s3:DeleteObject"])
    policies = {
        "none": [allow("s3:ListAllMyBuckets")],
        "put": [allow("s3:PutObject")],
        "write": [writes],
        "tagged": [writes, allow("s3:Get*"), deny("s3:Get*", Condition=TAGGED)],
    }

    def check(suffix):
        app = client_of(administered, user(*policies[suffix], suffix=suffix))
        for call in (
            lambda key: app.get_object(Bucket=name, Key=key),
            lambda key: app.get_object_tagging(Bucket=name, Key=key),
            lambda key: app.get_object_attributes(Bucket=name, Key=key, ObjectAttributes=["ETag"]),
            lambda key: app.copy_object(Bucket=name, Key="new", CopySource=f"{name}/{key}"),
            lambda key: app.rename_object(Bucket=name, Key="new", RenameSource=key),
            *([lambda key: app.put_object(Bucket=name, Key=key, Body=b"x", WriteOffsetBytes=7)] * (suffix != "tagged")),
        ):
            messages = {refused(call, key=key)[0].replace(key, "KEY") for key in ("key-1", "key-2", "key-3")}
            assert len(messages) == 1, messages
        return app

    for suffix in ("none", "put", "write"):
        check(suffix)
    app = check("tagged")
    assert refused(app.get_object, Bucket=name, Key="key-1")[1]["reason"].startswith("denied by statement 3")
    assert refused(app.get_object, Bucket=name, Key="key-3")[1]["reason"].startswith("the object does not exist")


def test_each_refused_key_of_a_batch_has_its_reason(administered, s3, name, user, logged):
    app = client_of(administered, user(allow("s3:*"), deny("s3:DeleteObject", f"arn:aws:s3:::{name}/kept")))
    answer = app.delete_objects(Bucket=name, Delete={"Objects": [{"Key": "free"}, {"Key": "kept"}]})
    assert answer["Errors"][0]["Message"].endswith("with an explicit deny in an identity-based policy")
    (record,) = logged(answer["ResponseMetadata"]["RequestId"])
    assert (record["key"], record["status"]) == ("kept", 403)
    assert record["reason"] == f"denied by statement 2 of the policy {name}"


def test_denials_of_the_other_apis_are_explained(admin, administered, name, user, refused, logged):
    keys = user(allow("*"), deny(["iam:CreateUser", "admin:ListUsers", "sts:AssumeRole"], Sid="No"))
    reason = f"denied by statement 2 (No) of the policy {name}"
    _, record = refused(client(administered, "iam", keys).create_user, UserName="other")
    assert (record["action"], record["reason"]) == ("iam:CreateUser", reason)
    (record,) = logged(admin.ask("GET", "/admin/users", keys=keys).body["request_id"])
    assert (record["action"], record["reason"]) == ("admin:ListUsers", reason)
    trust = policy({"Effect": "Allow", "Principal": {"AWS": "*"}, "Action": "sts:AssumeRole"})
    role = client(administered, "iam").create_role(RoleName=name, AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    assert (
        refused(client(administered, "sts", keys).assume_role, RoleArn=role, RoleSessionName="s1")[1]["reason"]
        == reason
    )


def test_key_that_xml_cannot_hold_is_escaped(administered, s3, name, user, refused):
    app = client_of(administered, user(allow("s3:PutObject")))
    assert f"{name}/x%1By" in refused(app.get_object, Bucket=name, Key="x\x1by")[0]


def test_disabled_key_is_named_but_an_unknown_one_is_not(admin, administered, name, user, logged):
    keys = user(allow("s3:*"))
    client(administered, "iam").update_access_key(UserName=name, AccessKeyId=keys.access_key, Status="Inactive")
    for each in (keys._replace(access_key=f"{name}-mistyped"), keys):
        with pytest.raises(ClientError, match="InvalidAccessKeyId") as caught:
            client_of(administered, each).list_buckets()
    for request_id in (
        caught.value.response["ResponseMetadata"]["RequestId"],
        admin.ask("GET", "/admin/users", keys=keys).body["request_id"],
    ):
        (record,) = logged(request_id)
        assert (record["access_key"], record["reason"]) == (keys.access_key, "the access key is disabled")
    assert "mistyped" not in (administered.data_dir.parent / "audit.log").read_text()


@pytest.mark.full
def test_denied_master_key_does_not_reveal_its_object(start_server):
    server = start_server(environ={"BLEEPSTORE_ENCRYPTION_KEYS": "main:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8="})
    root, iam = server.client(), client(server, "iam")
    root.create_bucket(Bucket="secrets")
    root.put_object(Bucket="secrets", Key="key-1", ServerSideEncryption="aws:kms")
    iam.create_user(UserName="ann")
    iam.put_user_policy(UserName="ann", PolicyName="p", PolicyDocument=policy(allow("s3:*Object*"), deny("kms:*")))
    made = iam.create_access_key(UserName="ann")["AccessKey"]
    app = boto_client(server.endpoint, made["AccessKeyId"], made["SecretAccessKey"])

    def message(call, key):
        with pytest.raises(ClientError, match="AccessDenied") as caught:
            call(key)
        return caught.value.response["Error"]["Message"].replace(key, "KEY")

    for call in (
        lambda key: app.get_object(Bucket="secrets", Key=key),
        lambda key: app.get_object_attributes(Bucket="secrets", Key=key, ObjectAttributes=["ETag"]),
        lambda key: app.copy_object(Bucket="secrets", Key="new", CopySource=f"secrets/{key}"),
        lambda key: app.rename_object(Bucket="secrets", Key="new", RenameSource=key),
    ):
        assert message(call, "key-1") == message(call, "key-2")
    with pytest.raises(urllib.error.HTTPError) as caught:
        urllib.request.urlopen(app.generate_presigned_url("get_object", {"Bucket": "secrets", "Key": "key-1"}))
    with caught.value as response:
        assert b"<Message>Access Denied</Message>" in response.read()
    assert eventually(lambda: "action=kms:Decrypt" in server.log())
