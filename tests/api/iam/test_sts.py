"""Obtaining and using temporary credentials with AWS and MinIO clients."""

from __future__ import annotations

import json
import secrets
import time
import urllib.error
import urllib.request
from datetime import UTC, datetime
from typing import Any

import pytest
from botocore.exceptions import ClientError
from minio import Minio
from minio.credentials import AssumeRoleProvider

from tests.api.iam.conftest import Account, User, code_of, policy
from tests.api.iam.sessions import ACCOUNT, NO_ROLE, keys_of, s3_with, trust
from tests.support.servers import boto_client

READ = policy("s3:GetObject", resource="arn:aws:s3:::*")


def user_arn(user: User) -> str:
    return f"arn:aws:iam::{ACCOUNT}:user/{user.name}"


def sts(account: Account, user: User) -> Any:
    return account.client(*user.keys, service="sts")


@pytest.fixture(scope="module")
def root_s3(account: Account) -> Any:
    return account.server.client()


@pytest.fixture
def bucket(root_s3: Any) -> str:
    name = f"test-{secrets.token_hex(8)}"
    root_s3.create_bucket(Bucket=name)
    root_s3.put_object(Bucket=name, Key="key", Body=b"bytes")
    return name


@pytest.fixture
def role(account: Account, name: str) -> Any:
    """Return a factory of roles.

    `role(trust_policy, *actions)` returns the ARN of a new role that may perform these S3 actions on any resource.
    """
    made = 0

    def make(text: str, *actions: str, **options: Any) -> str:
        nonlocal made
        made += 1
        own = f"{name}-{made}"
        found = account.root.create_role(RoleName=own, AssumeRolePolicyDocument=text, **options)["Role"]["Arn"]
        if actions:
            account.root.put_role_policy(RoleName=own, PolicyName="own", PolicyDocument=policy(*actions))
        return str(found)

    return make


# -- The caller's own permissions --------------------------------------------------------------------------------


def test_session_has_its_users_permissions_for_uploads_listings_and_reads(account: Account, bucket: str) -> None:
    user = account.user("AmazonS3FullAccess")
    s3 = s3_with(account, sts(account, user).get_session_token())
    s3.put_object(Bucket=bucket, Key="a", Body=b"x" * 1024)
    upload = s3.create_multipart_upload(Bucket=bucket, Key="b")["UploadId"]
    part = s3.upload_part(Bucket=bucket, Key="b", UploadId=upload, PartNumber=1, Body=b"part")
    parts = {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
    s3.complete_multipart_upload(Bucket=bucket, Key="b", UploadId=upload, MultipartUpload=parts)
    assert [each["Key"] for each in s3.list_objects_v2(Bucket=bucket)["Contents"]] == ["a", "b", "key"]
    for _ in range(5):  # repeat the request, so that the server caches it
        assert s3.get_object(Bucket=bucket, Key="a")["Body"].read() == b"x" * 1024


def test_mismatched_altered_or_missing_session_token_is_rejected(account: Account, bucket: str) -> None:
    user = account.user("AmazonS3FullAccess")
    first, second = (keys_of(sts(account, user).get_session_token()) for _ in range(2))
    for access_key, secret_key, token in (
        (first[0], first[1], second[2]),
        (first[0], first[1], f"{first[2][:-8]}AAAAAAA="),
        (first[0], first[1], "no token"),
        (*user.keys, first[2]),
    ):
        s3 = boto_client(account.server.endpoint, access_key, secret_key)
        s3._request_signer._credentials.token = token
        assert code_of(s3.get_object, Bucket=bucket, Key="key") == "InvalidToken"
    s3 = boto_client(account.server.endpoint, first[0], first[1])
    assert code_of(s3.get_object, Bucket=bucket, Key="key") == "InvalidAccessKeyId"
    s3 = boto_client(account.server.endpoint, first[0], second[1])
    s3._request_signer._credentials.token = first[2]
    assert code_of(s3.get_object, Bucket=bucket, Key="key") == "SignatureDoesNotMatch"


@pytest.mark.parametrize("version", ["s3v4", "s3"])
def test_presigned_urls_and_forms_of_a_session_work(account: Account, bucket: str, version: str) -> None:
    user = account.user("AmazonS3FullAccess")
    s3 = s3_with(account, sts(account, user).get_session_token(), signature_version=version)
    url = s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "key"})
    with urllib.request.urlopen(url) as answer:
        assert answer.read() == b"bytes"
    url = s3.generate_presigned_url("put_object", {"Bucket": bucket, "Key": "put"})
    with urllib.request.urlopen(urllib.request.Request(url, b"new", {"Content-Type": ""}, method="PUT")) as answer:
        assert answer.status == 200
    form = s3.generate_presigned_post(bucket, "posted")
    status = post(form["url"], form["fields"], b"from a form")
    assert status == 204
    assert user.s3.get_object(Bucket=bucket, Key="posted")["Body"].read() == b"from a form"
    fields = {name: value for name, value in form["fields"].items() if name.lower() != "x-amz-security-token"}
    assert post(form["url"], fields, b"without its token") == 403


def post(url: str, fields: dict[str, str], body: bytes) -> int:
    lines = "".join(
        f'--edge\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n' for name, value in fields.items()
    )
    start = f'{lines}--edge\r\nContent-Disposition: form-data; name="file"; filename="f"\r\n\r\n'
    request = urllib.request.Request(
        url, start.encode() + body + b"\r\n--edge--\r\n", {"Content-Type": "multipart/form-data; boundary=edge"}
    )
    try:
        with urllib.request.urlopen(request) as answer:
            return int(answer.status)
    except urllib.error.HTTPError as error:
        return error.code


def test_session_loses_access_when_its_user_loses_permissions_or_is_deleted(account: Account, bucket: str) -> None:
    user = account.user("AmazonS3FullAccess")
    s3 = s3_with(account, sts(account, user).get_session_token())
    s3.get_object(Bucket=bucket, Key="key")
    account.root.detach_user_policy(UserName=user.name, PolicyArn="arn:aws:iam::aws:policy/AmazonS3FullAccess")
    assert code_of(s3.get_object, Bucket=bucket, Key="key") == "AccessDenied"
    account.root.delete_access_key(UserName=user.name, AccessKeyId=user.keys[0])
    account.root.delete_user(UserName=user.name)
    assert code_of(s3.get_object, Bucket=bucket, Key="key") == "InvalidAccessKeyId"


def test_a_session_cannot_prolong_itself(account: Account) -> None:
    keys = keys_of(sts(account, account.user()).get_session_token())
    client = account.client(keys[0], keys[1], "sts", keys[2])
    assert code_of(client.get_session_token) == "AccessDenied"
    assert code_of(client.get_federation_token, Name="bob") == "AccessDenied"
    assert code_of(client.assume_role, RoleArn=NO_ROLE, RoleSessionName="again") == "AccessDenied"


def test_session_duration_is_applied_and_limited(account: Account) -> None:
    client = sts(account, account.user())
    began_s = int(time.time())
    until = client.get_session_token(DurationSeconds=900)["Credentials"]["Expiration"]
    assert began_s <= until.timestamp() - 900 <= time.time()
    assert code_of(client.get_session_token, DurationSeconds=129_601) == "ValidationError"
    root = account.client(account.server.access_key, account.server.secret_key, "sts")
    assert code_of(root.get_session_token, DurationSeconds=3_601) == "ValidationError"


def test_minio_py_gets_credentials_without_a_role(account: Account, bucket: str) -> None:
    user = account.user("AmazonS3FullAccess")
    provider = AssumeRoleProvider(
        sts_endpoint=account.server.endpoint, access_key=user.keys[0], secret_key=user.keys[1], policy=READ
    )
    client = Minio(account.server.endpoint.partition("://")[2], credentials=provider, secure=False, region="us-east-1")
    answer = client.get_object(bucket, "key")
    assert answer.read() == b"bytes"
    answer.close()
    with pytest.raises(Exception, match="AccessDenied"):
        client.remove_object(bucket, "key")


def test_boto3_gets_credentials_for_an_arn_that_names_no_role(account: Account, bucket: str) -> None:
    alice = account.client("alice-access-key", "alice-secret-key", "sts")
    own = f"alice-{secrets.token_hex(6)}"
    full = s3_with(account, alice.get_session_token())
    full.create_bucket(Bucket=own)
    full.put_object(Bucket=own, Key="key", Body=b"hers")
    narrow = s3_with(account, alice.assume_role(RoleArn=NO_ROLE, RoleSessionName="alice", Policy=READ))
    assert narrow.get_object(Bucket=own, Key="key")["Body"].read() == b"hers"
    assert code_of(narrow.delete_object, Bucket=own, Key="key") == "AccessDenied"
    assert code_of(narrow.get_object, Bucket=bucket, Key="key") == "AccessDenied"
    # A user defined in the configuration cannot manage the account's users, whatever the session policy allows.
    keys = keys_of(alice.assume_role(RoleArn=NO_ROLE, RoleSessionName="alice", Policy=policy("*")))
    assert code_of(account.client(keys[0], keys[1], "iam", keys[2]).list_users) == "AccessDenied"


def test_federated_user_gets_the_intersection_of_user_and_session_policies(account: Account, bucket: str) -> None:
    user = account.user("AmazonS3FullAccess")
    client = sts(account, user)
    assert code_of(client.get_federation_token, Name="bob", Policy=READ) == "AccessDenied"
    user.allow(account, "sts:GetFederationToken")
    answer = client.get_federation_token(Name="bob", Policy=READ)
    assert answer["FederatedUser"]["Arn"] == f"arn:aws:sts::{ACCOUNT}:federated-user/bob"
    s3 = s3_with(account, answer)
    assert s3.get_object(Bucket=bucket, Key="key")["Body"].read() == b"bytes"
    assert code_of(s3.put_object, Bucket=bucket, Key="key") == "AccessDenied"
    keys = keys_of(answer)
    assert account.client(keys[0], keys[1], "sts", keys[2]).get_caller_identity()["UserId"] == f"{ACCOUNT}:bob"
    nothing = s3_with(account, client.get_federation_token(Name="bob"))
    assert code_of(nothing.get_object, Bucket=bucket, Key="key") == "AccessDenied"


# -- Roles -------------------------------------------------------------------------------------------------------


def test_assuming_a_role_grants_its_permissions(account: Account, bucket: str, role: Any) -> None:
    user = account.user()
    arn = role(trust(user_arn(user)), "s3:GetObject")
    answer = sts(account, user).assume_role(RoleArn=arn, RoleSessionName="job")
    name = arn.rpartition("/")[2]
    assert answer["AssumedRoleUser"]["Arn"] == f"arn:aws:sts::{ACCOUNT}:assumed-role/{name}/job"
    s3 = s3_with(account, answer)
    assert s3.get_object(Bucket=bucket, Key="key")["Body"].read() == b"bytes"
    assert code_of(s3.put_object, Bucket=bucket, Key="key") == "AccessDenied"
    assert code_of(user.s3.get_object, Bucket=bucket, Key="key") == "AccessDenied"
    keys = keys_of(answer)
    caller = account.client(keys[0], keys[1], "sts", keys[2]).get_caller_identity()
    assert caller["Arn"] == answer["AssumedRoleUser"]["Arn"]
    assert caller["UserId"] == answer["AssumedRoleUser"]["AssumedRoleId"]


def test_trust_policy_that_names_the_account_defers_to_the_users_policies(account: Account, role: Any) -> None:
    user = account.user()
    arn = role(trust(f"arn:aws:iam::{ACCOUNT}:root"))
    client = sts(account, user)
    assert code_of(client.assume_role, RoleArn=arn, RoleSessionName="job") == "AccessDenied"
    user.allow(account, "sts:AssumeRole", resource=arn)
    client.assume_role(RoleArn=arn, RoleSessionName="job")
    user.allow(account, "sts:AssumeRole", effect="Deny")
    assert code_of(client.assume_role, RoleArn=arn, RoleSessionName="job") == "AccessDenied"
    named = role(trust(user_arn(user)))
    assert code_of(client.assume_role, RoleArn=named, RoleSessionName="job") == "AccessDenied"


def test_assume_role_error_does_not_reveal_whether_the_role_exists(account: Account, role: Any) -> None:
    client, others = sts(account, account.user()), role(trust(user_arn(account.user())))
    messages = set()
    for arn in (others, f"{others}-absent"):
        with pytest.raises(ClientError) as refused:
            client.assume_role(RoleArn=arn, RoleSessionName="job")
        messages.add(refused.value.response["Error"]["Message"].replace(arn, "ROLE"))
    assert len(messages) == 1
    assert code_of(client.assume_role, RoleArn=f"arn:aws:iam::{ACCOUNT}:user/ann", RoleSessionName="job") == (
        "ValidationError"
    )


def test_trust_policy_conditions_are_enforced(account: Account, role: Any) -> None:
    user = account.user()
    client = sts(account, user)
    wanted = {"StringEquals": {"sts:ExternalId": "secret"}, "StringLike": {"sts:RoleSessionName": "${aws:username}"}}
    arn = role(trust(user_arn(user), Condition=wanted))
    client.assume_role(RoleArn=arn, RoleSessionName=user.name, ExternalId="secret")
    assert code_of(client.assume_role, RoleArn=arn, RoleSessionName=user.name) == "AccessDenied"
    assert code_of(client.assume_role, RoleArn=arn, RoleSessionName=user.name, ExternalId="other") == "AccessDenied"
    assert code_of(client.assume_role, RoleArn=arn, RoleSessionName="x-y", ExternalId="secret") == "AccessDenied"


def test_inline_and_managed_session_policies_combine_to_restrict_a_role(
    account: Account, bucket: str, role: Any
) -> None:
    user = account.user()
    arn = role(trust(user_arn(user)), "s3:GetObject", "s3:PutObject")
    client = sts(account, user)
    narrow = s3_with(account, client.assume_role(RoleArn=arn, RoleSessionName="job", Policy=READ))
    narrow.get_object(Bucket=bucket, Key="key")
    assert code_of(narrow.put_object, Bucket=bucket, Key="key") == "AccessDenied"
    managed = [{"arn": "arn:aws:iam::aws:policy/writeonly"}]
    both = s3_with(account, client.assume_role(RoleArn=arn, RoleSessionName="job", Policy=READ, PolicyArns=managed))
    both.get_object(Bucket=bucket, Key="key")
    both.put_object(Bucket=bucket, Key="key")
    # The role itself does not have this permission.
    assert code_of(both.delete_object, Bucket=bucket, Key="key") == "AccessDenied"
    missing = [{"arn": "arn:aws:iam::aws:policy/absent"}]
    assert code_of(client.assume_role, RoleArn=arn, RoleSessionName="job", PolicyArns=missing) == "ValidationError"
    assert code_of(client.assume_role, RoleArn=arn, RoleSessionName="job", Policy="{}") == "MalformedPolicyDocument"


def test_roles_that_trust_each_other_can_be_chained_for_an_hour_each(account: Account, role: Any, name: str) -> None:
    user = account.user()
    first = role(trust(user_arn(user)), MaxSessionDuration=7_200)
    second = role(trust(first), MaxSessionDuration=7_200)
    account.root.update_assume_role_policy(
        RoleName=first.rpartition("/")[2],
        PolicyDocument=trust({"AWS": [user_arn(user), second]}),  # type: ignore[dict-item]
    )
    client = sts(account, user)
    assert client.assume_role(RoleArn=first, RoleSessionName="r0", DurationSeconds=7_200)
    for step, arn in enumerate([first, second, first, second, first]):
        keys = keys_of(client.assume_role(RoleArn=arn, RoleSessionName=f"r{step}"))
        client = account.client(keys[0], keys[1], "sts", keys[2])
    assert code_of(client.assume_role, RoleArn=second, RoleSessionName="long", DurationSeconds=3_601) == (
        "ValidationError"
    )
    assert code_of(client.assume_role, RoleArn=first, RoleSessionName="itself") == "AccessDenied"


def test_session_tags_are_condition_keys_and_transitive_tags_survive_chaining(
    account: Account, bucket: str, role: Any
) -> None:
    user = account.user()
    first = role(trust(user_arn(user)))
    refused = {"RoleArn": first, "RoleSessionName": "job", "Tags": [{"Key": "Team", "Value": "key"}]}
    client = sts(account, user)
    assert code_of(client.assume_role, **refused) == "AccessDenied"  # the trust policy does not allow tags
    both = ["sts:AssumeRole", "sts:TagSession"]
    first = role(trust(user_arn(user), both, Condition={"ForAllValues:StringEquals": {"aws:TagKeys": ["Team"]}}))
    second = role(trust(first))
    own = second.rpartition("/")[2]
    text = policy("s3:GetObject", resource=f"arn:aws:s3:::{bucket}/${{aws:PrincipalTag/Team}}")
    account.root.put_role_policy(RoleName=own, PolicyName="own", PolicyDocument=text)
    tags = {"Tags": [{"Key": "Team", "Value": "key"}], "TransitiveTagKeys": ["Team"]}
    keys = keys_of(client.assume_role(RoleArn=first, RoleSessionName="job", **tags))
    chained = account.client(keys[0], keys[1], "sts", keys[2]).assume_role(RoleArn=second, RoleSessionName="job")
    assert s3_with(account, chained).get_object(Bucket=bucket, Key="key")["Body"].read() == b"bytes"
    keys = keys_of(client.assume_role(RoleArn=first, RoleSessionName="job", Tags=tags["Tags"]))
    untagged = account.client(keys[0], keys[1], "sts", keys[2]).assume_role(RoleArn=second, RoleSessionName="job")
    assert code_of(s3_with(account, untagged).get_object, Bucket=bucket, Key="key") == "AccessDenied"


def test_policy_on_token_issue_time_revokes_earlier_sessions(account: Account, bucket: str, role: Any) -> None:
    """This is how the AWS console revokes a role's sessions."""
    user = account.user()
    arn = role(trust(user_arn(user)), "s3:GetObject")
    s3 = s3_with(account, sts(account, user).assume_role(RoleArn=arn, RoleSessionName="job"))
    s3.get_object(Bucket=bucket, Key="key")
    soon = datetime.fromtimestamp(time.time() + 60, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    text = policy("*", effect="Deny", Condition={"DateLessThan": {"aws:TokenIssueTime": soon}})
    account.root.put_role_policy(RoleName=arn.rpartition("/")[2], PolicyName="revoked", PolicyDocument=text)
    assert code_of(s3.get_object, Bucket=bucket, Key="key") == "AccessDenied"


def test_bucket_policy_can_deny_temporary_credentials(account: Account, bucket: str, root_s3: Any) -> None:
    user = account.user("AmazonS3FullAccess")
    statement = {
        "Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/*",
        "Condition": {"Null": {"aws:TokenIssueTime": "false"}},
    }  # fmt: skip
    root_s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    root = account.client(account.server.access_key, account.server.secret_key, "sts")
    for session in (sts(account, user).get_session_token(), root.get_session_token()):
        assert code_of(s3_with(account, session).get_object, Bucket=bucket, Key="key") == "AccessDenied"
    for client in (user.s3, root_s3):
        client.get_object(Bucket=bucket, Key="key")


# -- Other cases -------------------------------------------------------------------------------------------------


def test_access_key_info_has_the_account_and_authorisation_messages_cannot_be_decoded(account: Account) -> None:
    user = account.user()
    client = sts(account, user)
    assert client.get_access_key_info(AccessKeyId=user.keys[0])["Account"] == ACCOUNT
    assert code_of(client.decode_authorization_message, EncodedMessage="x") == "InvalidAuthorizationMessageException"


def test_unsigned_sts_requests_are_rejected(account: Account) -> None:
    for action in ("GetSessionToken", "AssumeRole", "GetFederationToken&Name=bob", "GetAccessKeyInfo"):
        url = f"{account.server.endpoint}/?Action={action}&Version=2011-06-15"
        with pytest.raises(urllib.error.HTTPError) as refused:
            urllib.request.urlopen(urllib.request.Request(url, b"", method="POST"))
        assert refused.value.code == 403


def test_large_session_policy_works_and_an_oversized_policy_is_rejected(account: Account, bucket: str) -> None:
    client = sts(account, account.user("AmazonS3FullAccess"))
    keys = [f"arn:aws:s3:::{bucket}/{number:03}" for number in range(40)]
    text = policy("s3:GetObject", resource=[f"arn:aws:s3:::{bucket}/key", *keys])  # type: ignore[arg-type]
    s3 = s3_with(account, client.assume_role(RoleArn=NO_ROLE, RoleSessionName="big", Policy=text))
    assert s3.get_object(Bucket=bucket, Key="key")["Body"].read() == b"bytes"
    long = policy("s3:GetObject", resource=[f"{each}{'x' * 60}" for each in keys])  # type: ignore[arg-type]
    assert code_of(client.assume_role, RoleArn=NO_ROLE, RoleSessionName="big", Policy=long) == (
        "MalformedPolicyDocument"
    )
