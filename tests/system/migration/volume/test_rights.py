"""MinIO and AWS read the same policy differently. After a take-over, no key may do more than it could in MinIO."""

from __future__ import annotations

import json
import uuid

import pytest
from botocore import UNSIGNED
from botocore.exceptions import ClientError

from tests.api.admin.callers import Caller, done
from tests.support.servers import boto_client
from tests.support.signing import Keys
from tests.system.migration.volume.lab import RELEASES, Minio, OnVolume

TAGS = {"TagSet": [{"Key": "kind", "Value": "secret"}]}
NO_VERSION = str(uuid.UUID(int=1 << 70, version=4))


def statement(effect, actions, *resources, kind="Action", **more):
    arns = [f"arn:aws:s3:::{each}" for each in resources or ["*"]]
    return {"Effect": effect, kind: [f"s3:{each}" for each in actions.split()], "Resource": arns, **more}


def all_but(actions, *resources, **more):
    return [statement("Allow", "*"), statement("Deny", actions, *resources, **more)]


POLICIES = {
    "no-get": all_but("GetObject", "data/*"),
    "no-get-version": all_but("GetObjectVersion", "data/*"),
    "no-delete": all_but("DeleteObject", "data/*"),
    "no-delete-version": all_but("DeleteObjectVersion", "data/*"),
    "no-tags": all_but("GetObjectTagging PutObjectTagging DeleteObjectTagging"),
    "no-secrets": all_but("GetObject", Condition={"StringEquals": {"s3:ExistingObjectTag/kind": "secret"}}),
    "no-listing": all_but("ListBucket"),
    "no-publishing": all_but("PutBucketPolicy"),
    "not-in-data": all_but("*", "data/*"),
    "not-in-any": all_but("*", "da*/*"),
    "not-by-id": all_but("*", Condition={"StringEquals": {"aws:userid": "not-by-id"}}),
    "not-by-name": all_but("*", Condition={"StringEquals": {"aws:username": "not-by-name"}}),
    "only-in-data": [statement("Allow", "*", "data/*")],
    "only-below": [statement("Allow", "*", "data/k*")],
    "only-get": [statement("Allow", "GetObject", "data/*")],
    "only-delete": [statement("Allow", "DeleteObject", "data/*")],
    "only-get-version": [statement("Allow", "GetObjectVersion", "data/*")],
    "only-versions": [statement("Allow", "DeleteObjectVersion GetObjectVersionTagging PutObjectVersionTagging")],
    "only-tags": [statement("Allow", "GetObjectTagging PutObjectTagging DeleteObjectTagging")],
    "own-folder": [statement("Allow", "GetObject PutObject", "data/${aws:userid}/*")],
    "allow-others": [statement("Allow", "GetObject PutBucketPolicy", kind="NotAction")],
    "deny-others": all_but("GetObject ListBucket", kind="NotAction"),
    "named-by-bucket": [statement("Allow", "ListAllMyBuckets")],
    "all-but-by-id": [statement("Allow", "*", Condition={"StringNotEquals": {"aws:userid": "all-but-by-id"}})],
    "not-own-folder": all_but("GetObject PutObject", "data/${aws:userid}/*"),
    "respelt": [  # MinIO stores this in another form
        {"Sid": "", "Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::*"},
        *[statement("Allow", "ListBucket ListBucket", "data/*", Condition={"Bool": {"aws:SecureTransport": False}})]
        * 2,
        statement(
            "Allow", "DeleteObject", Condition={"IpAddress": {"aws:SourceIp": ["127.0.0.1/8", "2001:DB8:0::/32"]}}
        ),
        statement("Deny", "ListBucket", Condition={"NumericEquals": {"s3:max-keys": 7}}),
        statement("Deny", "*", Condition={"DateLessThan": {"aws:CurrentTime": "2001-01-01T00:00:00.000+00:00"}}),
    ],
}
ACCOUNTS = {f"key-{name}": name for name in ("no-get", "no-delete", "only-get")}  # with their policies
BUCKET_POLICY = [
    statement("Allow", "GetObject", "data/*", Principal={"AWS": ["arn:aws:iam:::user/named-by-bucket"]}),
    statement("Allow", "GetObject", "data/open/*", Principal="*"),
    statement("Deny", "GetObject", "data/open/secret", Principal="*"),
]


def attempts(name, version):
    """Return requests that leave the bucket as it is, apart from new objects and delete markers."""
    key, policy = {"Key": "k"}, json.dumps({"Version": "2012-10-17", "Statement": BUCKET_POLICY})
    return {
        "get": ("get_object", key),
        "get version": ("get_object", key | version),
        "get own": ("get_object", {"Key": f"{name}/own"}),
        "get secret version": ("get_object", {"Key": "open/secret", "VersionId": "null"}),
        "copy version": ("copy_object", {"Key": "copy", "CopySource": {"Bucket": "data"} | key | version}),
        "put": ("put_object", {"Key": "new"}),
        "put own": ("put_object", {"Key": f"{name}/new"}),
        "delete": ("delete_object", {"Key": "new"}),
        "delete version": ("delete_object", key | {"VersionId": NO_VERSION}),
        "get tags": ("get_object_tagging", key),
        "get version's tags": ("get_object_tagging", key | version),
        "put version's tags": ("put_object_tagging", key | version | {"Tagging": TAGS}),
        "list": ("list_objects_v2", {}),
        "list versions": ("list_object_versions", {}),
        "location": ("get_bucket_location", {}),
        "put policy": ("put_bucket_policy", {"Policy": policy}),
        "put acl": ("put_bucket_acl", {"ACL": "private"}),
    }


def rights(server, version):
    clients = {name: boto_client(server.endpoint, name, f"{name}-secret") for name in POLICIES}
    clients |= {name: boto_client(server.endpoint, name, f"{name}-secret") for name in ACCOUNTS}
    clients["anonymous"] = boto_client(server.endpoint, "", "", signature_version=UNSIGNED)
    order = sorted(attempts("", version), key=lambda what: what == "put policy")  # it stores MinIO's own form again
    policy = server.client().get_bucket_policy(Bucket="data")["Policy"]
    found = {(name, what) for what in order for name, s3 in clients.items() if may(s3, *attempts(name, version)[what])}
    server.client().put_bucket_policy(Bucket="data", Policy=policy)
    return found


def document(name):
    return {"Version": "2012-10-17", "Statement": POLICIES[name]}


def set_up(server):
    root = Caller(server.port, 0, "root", Keys(server.access_key, server.secret_key))
    store_policies(root)
    for name in POLICIES:
        (server.data_dir.parent / name).write_text(json.dumps(document(name)))
    for name, policy in ({name: name for name in POLICIES} | {"owner": "readwrite"}).items():
        server.mc(f"admin user add m {name} {name}-secret")
        done(root.minio("PUT", f"set-user-or-group-policy?policyName={policy}&userOrGroup={name}&isGroup=false"))
    for name, policy in ACCOUNTS.items():
        server.mc(f"admin user svcacct add m owner --access-key {name} --secret-key {name}-secret --policy {policy}")


def store_policies(root, instead=""):
    for name in POLICIES:
        done(root.minio("PUT", f"add-canned-policy?name={name}", document(instead or name)))


def store_again(server, instead=""):
    """Store each policy again, as a set-up script does at every start, or else replace it with the policy `instead`."""
    store_policies(Caller(server.port, 0, "root", Keys(server.access_key, server.secret_key)), instead)
    server.mc(*(f"admin user svcacct edit m {name} --policy {instead or policy}" for name, policy in ACCOUNTS.items()))


def fill(server):
    """Create the bucket, and return the version of the key `k`."""
    s3 = server.client()
    s3.create_bucket(Bucket="data")
    s3.put_object(Bucket="data", Key="open/secret")
    s3.put_bucket_versioning(Bucket="data", VersioningConfiguration={"Status": "Enabled"})
    for name in (*POLICIES, *ACCOUNTS):
        s3.put_object(Bucket="data", Key=f"{name}/own")
    s3.put_bucket_policy(Bucket="data", Policy=json.dumps({"Version": "2012-10-17", "Statement": BUCKET_POLICY}))
    return {"VersionId": s3.put_object(Bucket="data", Key="k", Tagging="kind=secret")["VersionId"]}


def may(s3, operation, arguments):
    try:
        response = getattr(s3, operation)(Bucket="data", **arguments)
    except ClientError as error:
        response = error.response
    status = response["ResponseMetadata"]["HTTPStatusCode"]
    assert status in (200, 204, 403, 404), (operation, response)
    return status != 403


@pytest.mark.parametrize("release", RELEASES)
def test_no_key_gains_a_right_and_few_are_lost(tmp_path, release):
    with Minio(tmp_path / "volume", release=release).running() as minio:
        version = fill(minio)
        set_up(minio)
        before = rights(minio, version)
    with OnVolume(minio.data_dir).running() as ours:
        after = rights(ours, version)
        store_again(ours)
        assert rights(ours, version) == after
        store_again(ours, "no-listing")  # which ends the translations, as if the volume were new
        store_again(ours)
        anew = rights(ours, version)
    assert {name for name, _ in anew - before} == {"only-versions"}  # it grants in so many words what MinIO ignores
    assert after - before == set()
    # The bucket's Deny now binds users too. AWS needs further actions to list versions, and to copy an object's tags.
    lost = {each for each in before - after if each[1] != "get secret version"}
    listings = {("deny-others", "list versions"), ("respelt", "list versions")}
    assert lost <= {*listings, ("no-secrets", "copy version"), ("no-tags", "copy version")}
    assert "also binds users here" in ours.log()
    assert "Grants to named principals are left out" in ours.log()


def test_a_public_acl_that_minio_ignored_publishes_nothing(ours):
    with ours.running():
        ours.client().put_object(Bucket="objects", Key="upload", Body=b"x", ACL="public-read")
        assert [ours.status(f"/objects/{key}") for key in ("upload", "public/a")] == [403, 200]


def test_the_start_names_the_policies_that_refuse_less_than_in_minio(ours):
    """Earlier releases stored a policy from MinIO's API as IAM does."""
    with ours.running():
        root = Caller(ours.port, 0, "root", Keys(ours.access_key, ours.secret_key))
        for name in ("no-get", "no-delete", "only-get"):
            done(root.iam("CreatePolicy", PolicyName=name, PolicyDocument=json.dumps(document(name))))
        done(root.minio("PUT", "add-canned-policy?name=no-delete", document("no-delete")))
    assert "refuse less" not in ours.log()
    with ours.running():
        assert "refuse less than they would in MinIO: policy no-get. " in ours.log()
