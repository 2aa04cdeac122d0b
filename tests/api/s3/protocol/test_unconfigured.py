"""Tests AWS features that this server does not support: reads are safe, and changes are rejected by name.

Neither kind of request may modify anything.
"""

from __future__ import annotations

import socket
from collections import Counter
from typing import Any

import botocore.loaders
import pytest

from bleepstore.s3.routing.rule import Level, Rule
from bleepstore.s3.routing.subresources import OF_BUCKETS, OF_OBJECTS, PART, UNIMPLEMENTED
from bleepstore.s3.views import RESOURCES, all_rules, blueprints
from tests.api.s3 import raw
from tests.api.s3.conftest import Crowd
from tests.api.s3.naming import fresh_name
from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S

# NOT_FOR_US lists the AWS operations that have no route here, each with the reason.

NOT_FOR_US = {
    "CreateSession": "of directory buckets only",
    "GetPart": "refused by the router",
    "ListDirectoryBuckets": "at the same place as ListBuckets, on another endpoint",
    "WriteGetObjectResponse": "of an Object Lambda endpoint only",
    # One route handles requests with and without an id or name.
    "ListBucketAnalyticsConfigurations": "GetBucketAnalyticsConfiguration",
    "ListBucketIntelligentTieringConfigurations": "GetBucketIntelligentTieringConfiguration",
    "ListBucketInventoryConfigurations": "GetBucketInventoryConfiguration",
    "ListBucketMetricsConfigurations": "GetBucketMetricsConfiguration",
    "ListObjectAnnotations": "GetObjectAnnotation",
    # The older names of operations that were renamed.
    "GetBucketLifecycle": "GetBucketLifecycleConfiguration",
    "PutBucketLifecycle": "PutBucketLifecycleConfiguration",
    "GetBucketNotification": "GetBucketNotificationConfiguration",
    "PutBucketNotification": "PutBucketNotificationConfiguration",
}
PARAMETERS_AS_SUBRESOURCES = {"uploadId", "partNumber"}

RULES: dict[str, Rule] = {rule.operation: rule for rule in all_rules()}


def model() -> dict[str, Any]:
    loaded: dict[str, Any] = botocore.loaders.Loader().load_service_model("s3", "service-2")
    return loaded


def place(operation: dict[str, Any]) -> tuple[str, Level, str]:
    """Return the method, level and sub-resource of an operation in the service model."""
    path, _, query = operation["http"]["requestUri"].partition("?")
    level = Level.OBJECT if "{Key+}" in path else Level.BUCKET if "{Bucket}" in path else Level.SERVICE
    name = query.partition("&")[0]
    return operation["http"]["method"], level, "" if "=" in name else name


def parameters(operation: dict[str, Any], shapes: dict[str, Any]) -> set[str]:
    if "input" not in operation:
        return set()
    members = shapes[operation["input"]["shape"]]["members"].values()
    return {member["locationName"] for member in members if member.get("location") == "querystring"}


def test_every_aws_operation_has_a_matching_route() -> None:
    """The route must match the operation's method, level and sub-resource, and have the model's parameters."""
    wrong = []
    document = model()
    for name, operation in document["operations"].items():
        if name in NOT_FOR_US:
            continue
        rule = RULES.get(name)
        if rule is None:
            wrong.append(f"{name}: no rule")
            continue
        method, level, subresource = place(operation)
        if (rule.method, rule.level) != (method, level) or rule.subresource not in (subresource, "uploadId"):
            wrong.append(f"{name}: {rule.method} {rule.level} ?{rule.subresource}")
        lacking = parameters(operation, document["shapes"]) - rule.parameters - PARAMETERS_AS_SUBRESOURCES
        if lacking:
            wrong.append(f"{name}: does not take {sorted(lacking)}")
    assert not wrong


def test_every_route_is_an_aws_operation_or_a_known_extension() -> None:
    assert set(RULES) - set(model()["operations"]) == {
        "PostObject",
        "DownloadObjects",
        "DownloadListedObjects",
        "GetFolderSizes",
        "ListRows",
        "ListenBucketNotification",
        "ListenNotification",
        "GetBucketReplicationMetrics",
        "GetBucketReplicationReset",
        "ResetBucketReplication",
    }


def test_every_subresource_of_the_model_is_known() -> None:
    of_buckets = {place(operation)[2] for operation in model()["operations"].values()
                  if place(operation)[1] is Level.BUCKET}  # fmt: skip
    of_objects = {place(operation)[2] for operation in model()["operations"].values()
                  if place(operation)[1] is Level.OBJECT}  # fmt: skip
    assert of_buckets - {""} == OF_BUCKETS
    assert of_objects - {"", PART} == OF_OBJECTS


def test_no_two_routes_conflict() -> None:
    routes = Counter((rule.method, rule.level, rule.subresource, rule.copies, rule.query) for rule in all_rules())
    assert [route for route, count in routes.items() if count > 1] == []


def test_table_of_resources_has_the_selectors_of_each_module() -> None:
    """The router imports a module only for the selectors that the table gives it."""
    declared = [{rule.selector for rule in blueprint.rules} for blueprint in blueprints()]
    assert {module: set(names) for module, names in RESOURCES.items()} == dict(zip(RESOURCES, declared, strict=True))


# -- over HTTP ---------------------------------------------------------------------------------------------------

NOT_FOUND = {
    "cors": "NoSuchCORSConfiguration",
    "encryption": "ServerSideEncryptionConfigurationNotFoundError",
    "lifecycle": "NoSuchLifecycleConfiguration",
    "metadataConfiguration": "MetadataConfigurationNotFound",
    "metadataTable": "MetadataConfigurationNotFound",
    "object-lock": "ObjectLockConfigurationNotFoundError",
    "ownershipControls": "OwnershipControlsNotFoundError",
    "policy": "NoSuchBucketPolicy",
    "publicAccessBlock": "NoSuchPublicAccessBlockConfiguration",
    "replication": "ReplicationConfigurationNotFoundError",
    "tagging": "NoSuchTagSet",
    "website": "NoSuchWebsiteConfiguration",
    "analytics&id=1": "NoSuchConfiguration",
    "metrics&id=1": "NoSuchConfiguration",
    "inventory&id=1": "NoSuchConfiguration",
    "intelligent-tiering&id=1": "NoSuchConfiguration",
}
EMPTY = {
    "accelerate": "AccelerateConfiguration",
    "logging": "BucketLoggingStatus",
    "notification": "NotificationConfiguration",
    "versioning": "VersioningConfiguration",
}


@pytest.mark.ci
@pytest.mark.parametrize(("subresource", "code"), NOT_FOUND.items())
def test_unset_bucket_configuration_is_not_found(
    server: RunningServer, bucket: str, subresource: str, code: str
) -> None:
    reply = raw.request(server, "GET", f"/{bucket}?{subresource}")
    assert (reply.status, reply.code) == (404, code)


@pytest.mark.parametrize(("subresource", "root"), EMPTY.items())
def test_unset_configuration_with_a_default_is_an_empty_document(
    server: RunningServer, bucket: str, subresource: str, root: str
) -> None:
    document = raw.request(server, "GET", f"/{bucket}?{subresource}").xml
    assert (document.tag, len(document)) == (f"{raw.NAMESPACE}{root}", 0)


def test_unset_payment_abac_and_list_configurations_return_their_defaults(server: RunningServer, bucket: str) -> None:
    assert raw.request(server, "GET", f"/{bucket}?requestPayment").text("Payer") == "BucketOwner"
    assert raw.request(server, "GET", f"/{bucket}?abac").text("Status") == "Disabled"
    assert raw.request(server, "GET", f"/{bucket}?default-storage-class").text("DefaultStorageClass") == "STANDARD"
    for name in ("analytics", "metrics", "inventory", "intelligent-tiering"):
        assert raw.request(server, "GET", f"/{bucket}?{name}").text("IsTruncated") == "false"


def operations(*methods: str) -> list[Any]:
    """Return the routes of the blueprint "unconfigured" as pytest parameters."""
    unconfigured = next(blueprint for blueprint in blueprints() if blueprint.name == "unconfigured")
    return [pytest.param(rule, id=rule.operation) for rule in unconfigured.rules if rule.method in methods]


def target_of(rule: Rule, bucket: str) -> str:
    path = f"/{bucket}/k" if rule.level is Level.OBJECT else f"/{bucket}"
    return f"{path}?{rule.subresource}" if rule.subresource else path


@pytest.mark.parametrize("rule", operations("PUT", "POST"))
def test_unsupported_writes_are_rejected_by_name_without_parsing_the_body(
    server: RunningServer, s3: Any, bucket: str, rule: Rule
) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"kept", Tagging="a=b")
    if rule.subresource in ("retention", "legal-hold"):
        expected = (400, "InvalidRequest")
    else:
        expected = (501, "NotImplemented")
    reply = raw.request(server, rule.method, target_of(rule, bucket), b"<not even xml")
    assert (reply.status, reply.code) == expected
    if reply.status == 501:
        assert rule.operation in reply.text("Message")
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"kept"


def test_unsupported_write_is_rejected_without_waiting_for_the_body(server: RunningServer, bucket: str) -> None:
    """The headers announce a gigabyte that is never sent, and the response must arrive anyway."""
    target = f"/{bucket}?metadataInventoryTable"
    headers = raw.signed(server, "PUT", target, {"x-amz-content-sha256": "UNSIGNED-PAYLOAD"})
    lines = [f"PUT {target} HTTP/1.1", f"Host: {server.host}:{server.port}", "Content-Length: 1073741824"]
    lines += [f"{name}: {value}" for name, value in headers.items()]
    with socket.create_connection((server.host, server.port), timeout=PATIENCE_S) as connection:
        connection.sendall(("\r\n".join(lines) + "\r\n\r\n").encode())
        assert b" 501 " in connection.recv(4096).partition(b"\r\n")[0]


@pytest.mark.parametrize("rule", operations("DELETE"))
def test_deleting_an_unsupported_configuration_succeeds(
    server: RunningServer, s3: Any, bucket: str, rule: Rule
) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"kept")
    reply = raw.request(server, "DELETE", target_of(rule, bucket))
    assert (reply.status, reply.body) == (204, b"")
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"kept"


@pytest.mark.ci
@pytest.mark.parametrize("rule", operations("GET", "PUT", "POST", "DELETE"))
def test_unsupported_operations_are_denied_to_non_owners(crowd: Crowd, rule: Rule) -> None:
    name = fresh_name()
    # POST on a bucket is an upload, so any caller with write permission may send it.
    crowd.alice.s3.create_bucket(
        Bucket=name, **({} if rule.operation == "PostObject" else {"ACL": "public-read-write"})
    )
    crowd.alice.s3.put_object(Bucket=name, Key="k", Body=b"")
    assert crowd.request(rule.method, target_of(rule, name), by=crowd.bob).code == "AccessDenied"
    assert crowd.request(rule.method, target_of(rule, name)).code == "AccessDenied"


@pytest.mark.parametrize("rule", operations("GET", "PUT", "POST", "DELETE"))
def test_unsupported_operation_on_a_missing_bucket_returns_no_such_bucket(server: RunningServer, rule: Rule) -> None:
    assert raw.request(server, rule.method, target_of(rule, fresh_name())).code == "NoSuchBucket"


@pytest.mark.parametrize("name", ["retention", "legal-hold"])
def test_reading_retention_or_legal_hold_without_object_lock_is_rejected(
    server: RunningServer, s3: Any, bucket: str, name: str
) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"")
    reply = raw.request(server, "GET", f"/{bucket}/k?{name}")
    assert (reply.status, reply.code) == (400, "InvalidRequest")
    assert raw.request(server, "GET", f"/{bucket}/none?{name}").code == "NoSuchKey"


def test_new_object_has_no_annotations(server: RunningServer, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"")
    assert raw.request(server, "GET", f"/{bucket}/k?annotation").status == 200
    assert raw.request(server, "GET", f"/{bucket}/k?annotation&annotationName=a").code == "NoSuchAnnotation"


def known_places() -> set[tuple[str, Level, str]]:
    return {(rule.method, rule.level, rule.subresource) for rule in RULES.values()}


NOWHERE = [
    (method, level, name)
    for level in (Level.BUCKET, Level.OBJECT)
    for name in sorted(OF_BUCKETS | OF_OBJECTS)
    for method in ("GET", "HEAD", "PUT", "POST", "DELETE")
    if (method, level, name) not in known_places() and name not in UNIMPLEMENTED[level]
]


@pytest.mark.ci
def test_a_known_subresource_never_runs_the_base_operation(server: RunningServer, s3: Any, bucket: str) -> None:
    """Each method and sub-resource for which AWS has no operation gets 405, and changes neither bucket nor object."""
    s3.put_object(Bucket=bucket, Key="k", Body=b"kept", Tagging="a=b")
    before = s3.head_object(Bucket=bucket, Key="k")
    for method, level, name in NOWHERE:
        target = f"/{bucket}/k?{name}" if level is Level.OBJECT else f"/{bucket}?{name}"
        reply = raw.request(server, method, target, b"replaced" if method in ("PUT", "POST") else b"")
        assert reply.status == 405, (method, target)
    after = s3.head_object(Bucket=bucket, Key="k")
    assert (after["ETag"], after["LastModified"], after["TagCount"]) == (before["ETag"], before["LastModified"], 1)
    assert [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket)["Contents"]] == ["k"]


def test_request_with_two_subresources_is_rejected(server: RunningServer, bucket: str) -> None:
    assert raw.request(server, "GET", f"/{bucket}?acl&policy").code == "InvalidArgument"


def test_unknown_parameters_are_rejected_on_writes_and_ignored_on_reads(
    server: RunningServer, s3: Any, bucket: str
) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"kept")
    for method in ("PUT", "POST", "DELETE"):
        for target in (f"/{bucket}?future", f"/{bucket}/k?future=1", f"/{bucket}/k?tagging&future"):
            reply = raw.request(server, method, target)
            assert reply.status in (400, 405), (method, target)
    assert raw.request(server, "GET", f"/{bucket}/k?future=1&v=2").body == b"kept"
    assert raw.request(server, "HEAD", f"/{bucket}?future").status == 200


def test_the_parameter_part_selects_get_part_only_beside_an_upload_id(
    server: RunningServer, s3: Any, bucket: str
) -> None:
    s3.put_object(Bucket=bucket, Key="k", Body=b"kept")
    upload = s3.create_multipart_upload(Bucket=bucket, Key="k")["UploadId"]
    assert raw.request(server, "GET", f"/{bucket}/k?part&partNumber=1&uploadId={upload}").code == "NotImplemented"
    assert raw.request(server, "GET", f"/{bucket}/k?part=2").body == b"kept"


def test_plain_post_to_an_object_is_not_allowed(server: RunningServer, bucket: str) -> None:
    reply = raw.request(server, "POST", f"/{bucket}/k", b"x")
    assert (reply.status, reply.code) == (405, "MethodNotAllowed")
