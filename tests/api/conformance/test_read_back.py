"""Checks that every request member in AWS's service models that sets something either reads back or is rejected.

This matters because tools such as Terraform compare what they read with what they wrote. The examples are in
read_back.py.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterator, Mapping
from typing import Any

import botocore.session
import pytest
from botocore import xform_name
from botocore.response import StreamingBody

from bleepstore.iam.actions import ACTIONS
from bleepstore.s3.views.buckets import resource_tags, unconfigured
from tests.api.conformance import read_back
from tests.api.conformance.model import operations
from tests.api.conformance.read_back import BODY, LOGS, NOT_STORED, Example, Members
from tests.api.s3.conftest import ring
from tests.api.s3.naming import refusal
from tests.api.s3.notified import webhooks
from tests.conftest import StartServer
from tests.support.servers import RunningServer, _boto_session
from tests.support.webhooks import Receiver

SETTING = ("Add", "Attach", "Copy", "Create", "Put", "Set", "Tag", "Update")  # prefixes of operation names
OBJECT_WRITES = ("PutObject", "CopyObject", "CreateMultipartUpload")
# The operations that read a member back in a different form.
READ_BY = {
    "Grants": "Get{}Acl", "TagSet": "Get{}Tagging", "LocationConstraint": "GetBucketLocation",
    "ObjectLockConfiguration": "GetObjectLockConfiguration", "OwnershipControls": "GetBucketOwnershipControls",
}  # fmt: skip


@pytest.fixture(scope="module")
def server(shared_server: StartServer) -> RunningServer:
    """A server that has encryption keys and a storage class for transitions, and accepts buckets in any region."""
    backends = json.dumps({"cold": {"backend": "memory", "storage_class": "GLACIER"}})
    environ = {
        "BLEEPSTORE_ENCRYPTION_BY_DEFAULT": "false",
        "BLEEPSTORE_ENCRYPTION_KEYS": ring("main"),
        "BLEEPSTORE_STORAGE_BACKENDS": backends,
    }
    return shared_server("--server.region", "", environ=environ | webhooks(hook=Receiver()))


@pytest.fixture(scope="module")
def s3(server: RunningServer) -> Any:
    client = server.client()
    client.create_bucket(Bucket=LOGS)
    client.put_bucket_versioning(Bucket=LOGS, VersioningConfiguration={"Status": "Enabled"})
    return client


@pytest.mark.parametrize("service", ["s3", "s3control", "iam"])
def test_every_request_member_has_an_example_or_an_exemption(service: str) -> None:
    supported, examples = {
        "s3": (
            set(operations()) - {rule.operation for rule in unconfigured.bp.rules} - {"CreateSession"},
            read_back.S3,
        ),
        "s3control": ({rule.operation for rule in resource_tags.bp.rules}, read_back.S3_CONTROL),
        "iam": ({name for name in ACTIONS if ACTIONS[name].service == "iam"}, [each.example for each in read_back.IAM]),
    }[service]
    model = botocore.session.get_session().get_service_model(service)
    members = {
        (name, path)
        for name in supported
        if name.startswith(SETTING)
        for path in paths(model.operation_model(name).input_shape)
    }
    used = {(each.operation, path) for each in examples for path, _ in leaves(each.members)}
    excused = {name for names in NOT_STORED.values() for name in names}
    assert members
    assert not {
        (name, path) for name, path in members - used if excused.isdisjoint({path, f".{path.rpartition('.')[2]}"})
    }


@pytest.mark.ci
@pytest.mark.parametrize("example", read_back.S3, ids=lambda example: example.operation)
def test_s3_request_members_read_back_or_are_rejected(s3: Any, example: Example) -> None:
    operation, members = example.operation, example.members
    where = prepare(s3, operation)
    if example.refusal:
        assert refusal(call, client=s3, operation=operation, members={**where, **members})[1] == example.refusal
        return
    answer = call(s3, operation, {**where, **members})
    model = s3.meta.service_model.operation_model(operation)
    repeated = {name: members[name] for name in members if model.output_shape and name in model.output_shape.members}
    assert missing(repeated, answer) == set()
    if operation == "CreateMultipartUpload":
        complete(s3, {**where, **members, "UploadId": answer["UploadId"]})

    expected = [example.shown.get(name, {name: value}) for name, value in members.items()]
    kind = "Object" if "Key" in model.input_shape.members else "Bucket"
    reads = {READ_BY[name].format(kind) for shown in example.shown.values() for name in shown if name in READ_BY}
    if operation != "CreateBucket":
        reads.add("GetObject" if operation in OBJECT_WRITES else operation.replace("Put", "Get"))
    found: dict[str, Any] = {}
    for read in reads:
        found |= call(s3, read, {**members, **where, "ChecksumMode": "ENABLED"})
    # Some responses contain the fields of the request's document at the top level.
    document = model.input_shape.serialization.get("payload", "")
    assert missing(expected, [found, {document: found}]) == set()
    if operation in OBJECT_WRITES:
        head = call(s3, "HeadObject", {**members, **where, "ChecksumMode": "ENABLED"})
        assert {name for name in members if found.get(name) != head.get(name)} <= {"Body"}


@pytest.mark.ci
def test_s3_control_request_members_read_back(server: RunningServer, s3: Any) -> None:
    control, account = client_of(server, "s3control"), "000000000000"
    # The SDK prefixes the host name with the account id, which does not work with an IP address.
    control.meta.events.register(
        "before-sign.s3-control",
        lambda request, **_: setattr(request, "url", request.url.replace(f"//{account}.", "//")),
    )
    where = {"AccountId": account, "ResourceArn": f"arn:aws:s3:::{prepare(s3, 'PutBucketTagging')['Bucket']}"}
    for example in read_back.S3_CONTROL:
        call(control, example.operation, {**where, **example.members})
        assert missing(example.members, call(control, "ListTagsForResource", where)) == set()


@pytest.mark.ci
def test_iam_request_members_read_back(server: RunningServer) -> None:
    iam, key_id = client_of(server, "iam"), ""
    for example, read, read_with in read_back.IAM:
        members = {**example.members, **({"AccessKeyId": key_id} if "AccessKeyId" in example.members else {})}
        if example.refusal:
            assert refusal(call, client=iam, operation=example.operation, members=members)[1] == example.refusal
            continue
        key_id = call(iam, example.operation, members).get("AccessKey", {}).get("AccessKeyId", key_id)
        found = call(iam, read, {**members, **read_with})
        if read == "GetPolicy":
            where = {"PolicyArn": found["Policy"]["Arn"], "VersionId": found["Policy"]["DefaultVersionId"]}
            version = call(iam, "GetPolicyVersion", where)["PolicyVersion"]
            found |= {**version, "PolicyDocument": version["Document"]}
        # The members that identify the identity in the read request do not have to appear in its response.
        naming = iam.meta.service_model.operation_model(read).input_shape.members
        expected = [example.shown.get(name, {name: value}) for name, value in members.items() if name not in naming]
        # A response has the members either at the top level or inside the identities that it describes.
        assert missing(expected, [found, *found.values()]) == set(), example.operation


def client_of(server: RunningServer, service: str) -> Any:
    return _boto_session().client(
        service, endpoint_url=server.endpoint, region_name="us-east-1", aws_access_key_id=server.access_key,
        aws_secret_access_key=server.secret_key,
    )  # fmt: skip


def prepare(s3: Any, operation: str) -> dict[str, Any]:
    """Create the bucket and the object that an operation needs, and return the members that name them."""
    bucket = f"read-back-{secrets.token_hex(6)}"
    if operation != "CreateBucket":
        is_of_objects = not operation.startswith("PutBucket")
        s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=is_of_objects)
        if operation == "PutBucketReplication":
            s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
        if is_of_objects:
            s3.put_object(Bucket=bucket, Key="old", Body=BODY)
    return {
        "Bucket": bucket, "Key": "new" if operation in OBJECT_WRITES else "old", "AnnotationName": "note",
        "CopySource": f"{bucket}/old", "MetadataDirective": "REPLACE", "TaggingDirective": "REPLACE",
    }  # fmt: skip


def complete(s3: Any, upload: Members) -> None:
    part = call(s3, "UploadPart", {**upload, "PartNumber": 1, "Body": BODY})
    listed = {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
    done = call(s3, "CompleteMultipartUpload", {**upload, "MultipartUpload": listed})
    for name in ("ServerSideEncryption", "SSEKMSKeyId", "BucketKeyEnabled"):
        assert part.get(name) == done.get(name) == upload.get(name)


def call(client: Any, operation: str, members: Members) -> dict[str, Any]:
    """Call an operation with those members that it accepts. Return the response, with any streaming body read."""
    known = client.meta.service_model.operation_model(operation).input_shape.members
    answer = getattr(client, xform_name(operation))(**{name: members[name] for name in members if name in known})
    del answer["ResponseMetadata"]
    return {name: value.read() if isinstance(value, StreamingBody) else value for name, value in answer.items()}


def missing(expected: object, found: object) -> set[tuple[str, object]]:
    return set(leaves(expected)) - set(leaves(found))


def leaves(value: object, path: str = "") -> Iterator[tuple[str, object]]:
    """Yield each scalar value with its path, such as Rules.Filter.Prefix. A policy or Metadata counts as one value."""
    if isinstance(value, str) and value.startswith("{"):
        value = json.loads(value)
    if isinstance(value, list):
        for each in value:
            yield from leaves(each, path)
    elif not isinstance(value, Mapping):
        yield path, value
    elif path == "Metadata" or "Statement" in value or (path and not value):
        yield path, json.dumps(value, sort_keys=True)
    else:
        for name, each in value.items():
            yield from leaves(each, f"{path}.{name}" if path else name)


def paths(shape: Any, path: str = "") -> Iterator[str]:
    """Yield the path of each scalar member of a shape in the service model."""
    if shape.type_name == "list":
        yield from paths(shape.member, path)
    elif shape.type_name == "structure" and shape.members:
        for name, member in shape.members.items():
            yield from paths(member, f"{path}.{name}" if path else name)
    else:
        yield path
