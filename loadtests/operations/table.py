"""The operations that BleepStore and MinIO both have. `templates` explains the names that start with a dollar sign."""

from __future__ import annotations

import json
from collections.abc import Iterator
from dataclasses import replace

from loadtests.operations.templates import ADMIN_PATH, Ask, Operation
from loadtests.support.cases import KIB, MIB

# Patterns for the operations that BleepStore routes and that are not in the table.
MINIO_LACKS = (
    "*Abac", "*AnalyticsConfiguration", "*Annotation", "*Cors", "*DefaultStorageClass", "*IntelligentTiering*",
    "*InventoryConfiguration", "*BucketMetadata*", "*MetricsConfiguration", "*OwnershipControls", "*PublicAccessBlock",
    "*Website", "Download*Objects", "GetFolderSizes", "ListRows",
    "GetObjectTorrent", "MinioInfoAccessKey", "PutBucketAccelerateConfiguration",
    "PutBucketLogging", "PutBucketRequestPayment", "RenameObject", "UpdateObjectEncryption",
)  # fmt: skip
NOT_TIMED = {
    "Listen*Notification": "the response never ends",
    "MinioTrace": "the response never ends",
    "*BucketReplicationReset": "it reports on a background job",
    "ResetBucketReplication": "it starts a background job",
    "RestoreObject": "MinIO needs a remote tier",
    "MinioService": "MinIO restarts",
    "MinioTemporaryAccountInfo": "BleepStore stores no temporary credentials",
}
SIZES = {"4KiB": 4 * KIB, "256KiB": 256 * KIB, "8MiB": 8 * MIB}
BINARY = (("content-type", "application/octet-stream"),)


def _xml(root: str, content: str = "") -> str:
    return f'<{root} xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{content}</{root}>'


def _each(template: str, count: int) -> str:
    """Return copies of a template, in which # is 1, 2 and so on."""
    return "".join(template.replace("#", str(number + 1)) for number in range(count))


def _policy(count: int, **more: str) -> str:
    statement = {"Effect": "Allow", "Action": ["s3:GetObject"], **more}
    statements = [statement | {"Resource": [f"arn:aws:s3:::$own/$new/{n}/*"]} for n in range(count)]
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def _on(name: str, ask: Ask) -> Ask:
    """Return a request with another name in place of $own."""
    return replace(ask, line=ask.line.replace("$own", name), body=ask.body.replace("$own", name))


def _admin(line: str, body: object = "", has: str = "", kind: str = "s3") -> Ask:
    text = body if isinstance(body, str) else json.dumps(body)
    return Ask(line.replace(" ", f" {ADMIN_PATH}", 1), text, has, headers=BINARY if kind == "sealed" else (), kind=kind)


def _row(name: str, ask: Ask, *given: Ask, after: tuple[Ask, ...] = ()) -> Operation:
    return Operation(name, ask, given, after)


BUCKET = Ask("PUT /$own")
NEW_BUCKET, DROP_BUCKET = _on("$new", BUCKET), Ask("DELETE /$new")
LOCKED = replace(BUCKET, headers=(("x-amz-bucket-object-lock-enabled", "true"),))
VERSIONED = Ask("PUT /$own?versioning", _xml("VersioningConfiguration", "<Status>Enabled</Status>"))
OBJECT = Ask("PUT /$bucket/$slot", size_bytes=4 * KIB)
NEW_OBJECT = Ask("PUT /$bucket/$new", size_bytes=4 * KIB)
PRIVATE = (("x-amz-acl", "private"),)
TAGS = _xml("Tagging", f"<TagSet>{_each('<Tag><Key>key-#</Key><Value>$new</Value></Tag>', 3)}</TagSet>")
RULE = "<Rule><ID>$new-#</ID><Status>Enabled</Status><Filter><Prefix>#/</Prefix></Filter><Expiration><Days>365</Days></Expiration></Rule>"
ENCRYPTION = "<Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule>"
LOCK = "<ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
RETENTION = "<Mode>GOVERNANCE</Mode><RetainUntilDate>2099-01-01T00:00:00Z</RetainUntilDate>"
REPLICATION = (
    "<Role></Role><Rule><ID>$new</ID><Status>Enabled</Status><Priority>1</Priority><Filter><Prefix></Prefix></Filter>"
    "<DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>"
    "<DeleteReplication><Status>Disabled</Status></DeleteReplication><Destination><Bucket>$arn</Bucket></Destination></Rule>"
)
SELECT = (
    "<Expression>SELECT s._1 FROM S3Object s WHERE s._2 = 'name-7'</Expression><ExpressionType>SQL</ExpressionType>"
    "<InputSerialization><CSV><FileHeaderInfo>NONE</FileHeaderInfo></CSV></InputSerialization>"
    "<OutputSerialization><CSV></CSV></OutputSerialization>"
)
# A bucket replicates to another bucket of the same server.
TARGET = _admin(
    "PUT set-remote-target?bucket=$own",
    {"endpoint": "$host", "credentials": {"accessKey": "$access_key", "secretKey": "$secret_key"},
     "targetbucket": "$shared-replica", "type": "replication", "api": "s3v4", "path": "on"},
    "arn:", kind="sealed",
)  # fmt: skip
REPLICABLE = (_on("$shared-replica", BUCKET), _on("$shared-replica", VERSIONED), BUCKET, VERSIONED)
WITH_TARGET = (*REPLICABLE, replace(TARGET, keeps='"(?P<arn>arn:[^"]+)"'))

# The formatter would spread each row over many lines.
# fmt: off


def _buckets() -> Iterator[Operation]:
    many = Ask("PUT /$shared-b$index", times=20)
    yield _row("ListBuckets", Ask("GET /", has="-b20</Name>", as_root=True), many)
    yield _row("CreateBucket", NEW_BUCKET, after=(DROP_BUCKET,))
    yield _row("DeleteBucket", DROP_BUCKET, NEW_BUCKET)
    yield _row("HeadBucket", Ask("HEAD /$bucket"))
    for name, query, has in (
        ("Location", "location", "<LocationConstraint"), ("Acl", "acl", "FULL_CONTROL"),
        ("Logging", "logging", "<BucketLoggingStatus"), ("AccelerateConfiguration", "accelerate", "<Accelerate"),
        ("RequestPayment", "requestPayment", "BucketOwner"),
    ):
        yield _row(f"GetBucket{name}", Ask(f"GET /$bucket?{query}", has=has))
    yield _row("PutBucketAcl", Ask("PUT /$own?acl", headers=PRIVATE), BUCKET)


def _document(name: str, query: str, body: str, has: str, *given: Ask, delete: str = "") -> Iterator[Operation]:
    put, given = Ask(f"PUT /$own?{query}", body), given or (BUCKET,)
    yield _row(f"Put{name}", put, *given)
    yield _row(f"Get{name}", Ask(f"GET /$own?{query}", has=has), *given, replace(put, body=body.replace("$new", "$own")))
    if delete:
        fresh = (_on("$new", each) for each in (*given, put))
        yield _row(delete, Ask(f"DELETE /$new?{query}"), *fresh, after=(DROP_BUCKET,))


def _configurations() -> Iterator[Operation]:
    yield from _document("BucketVersioning", "versioning", VERSIONED.body, "Enabled")
    yield from _document("BucketTagging", "tagging", TAGS, "key-3", delete="DeleteBucketTagging")
    yield from _document("BucketPolicy", "policy", _policy(1, Principal="*"), "/0/*", delete="DeleteBucketPolicy")
    yield from _document("BucketPolicy-100", "policy", _policy(100, Principal="*"), "/99/*")
    public = Ask("PUT /$own?policy", _policy(1, Principal="*").replace("$new", "$own"))
    yield _row("GetBucketPolicyStatus", Ask("GET /$own?policyStatus", has="<IsPublic>"), BUCKET, public)
    yield from _document("BucketLifecycleConfiguration", "lifecycle", _xml("LifecycleConfiguration", _each(RULE, 1)), "<Days>", delete="DeleteBucketLifecycle")
    yield from _document("BucketLifecycleConfiguration-1000", "lifecycle", _xml("LifecycleConfiguration", _each(RULE, 1_000)), "<Days>")
    yield from _document("BucketEncryption", "encryption", _xml("ServerSideEncryptionConfiguration", ENCRYPTION), "AES256", delete="DeleteBucketEncryption")
    yield from _document("BucketNotificationConfiguration", "notification", _xml("NotificationConfiguration"), "<NotificationConfiguration")
    yield from _document("ObjectLockConfiguration", "object-lock", _xml("ObjectLockConfiguration", LOCK), "GOVERNANCE", LOCKED)


def _listings() -> Iterator[Operation]:
    keys = (_on("$shared-listed", BUCKET), Ask("PUT /$shared-listed/folder-$index/key", "content", times=1_000))
    for name, query in (("ListObjects", ""), ("ListObjectsV2", "list-type=2&"), ("ListObjectVersions", "versions&")):
        yield _row(f"{name}-11", Ask(f"GET /$shared-listed?{query}prefix=folder-99", has="folder-999/key<"), *keys)
        yield _row(f"{name}-1000", Ask(f"GET /$shared-listed?{query}", has="<IsTruncated>false"), *keys)
    yield _row("ListObjectsV2-folders", Ask("GET /$shared-listed?list-type=2&delimiter=/", has="<KeyCount>1000<"), *keys)


def _objects() -> Iterator[Operation]:
    for label, size_bytes in SIZES.items():
        key = f"$bucket/{'$shared' if size_bytes > MIB else '$slot'}-{label}"
        stored = Ask(f"PUT /{key}", size_bytes=size_bytes)
        yield _row(f"PutObject-{label}", replace(NEW_OBJECT, size_bytes=size_bytes))
        yield _row(f"PostObject-{label}", Ask("POST /$bucket", "$new", size_bytes=size_bytes, kind="form"))
        yield _row(f"GetObject-{label}", Ask(f"GET /{key}", has=f"Content-Length: {size_bytes}\r"), stored)
        yield _row(f"CopyObject-{label}", Ask("PUT /$bucket/$new", has="<ETag>", headers=(("x-amz-copy-source", key),)), stored)
    yield _row("GetObject-range", Ask("GET /$bucket/$shared-8MiB", has="Content-Length: 16384\r", status=206, headers=(("range", "bytes=1000003-1016386"),)), stored)
    yield _row("GetObject-missing", Ask("GET /$bucket/$new", has="NoSuchKey", status=404))
    yield _row("HeadObject", Ask("HEAD /$bucket/$slot", has="Content-Length: 4096\r"), OBJECT)
    yield _row("HeadObject-missing", Ask("HEAD /$bucket/$new", status=404))
    yield _row("GetObjectAttributes", Ask("GET /$bucket/$slot?attributes", has="<ObjectSize>4096<", headers=(("x-amz-object-attributes", "ETag,ObjectSize"),)), OBJECT)
    yield _row("GetObjectAcl", Ask("GET /$bucket/$slot?acl", has="FULL_CONTROL"), OBJECT)
    yield _row("PutObjectAcl", Ask("PUT /$bucket/$slot?acl", headers=PRIVATE), OBJECT)
    yield _row("PutObjectTagging", Ask("PUT /$bucket/$slot?tagging", TAGS), OBJECT)
    yield _row("GetObjectTagging", Ask("GET /$bucket/$slot?tagging", has="key-3"), OBJECT, Ask("PUT /$bucket/$slot?tagging", TAGS.replace("$new", "$own")))
    yield _row("DeleteObjectTagging", Ask("DELETE /$bucket/$new?tagging"), replace(NEW_OBJECT, headers=(("x-amz-tagging", "a=b"),)))
    yield _row("DeleteObject-4KiB", Ask("DELETE /$bucket/$new"), NEW_OBJECT)
    yield _row("DeleteObject-256KiB", Ask("DELETE /$bucket/$new"), replace(NEW_OBJECT, size_bytes=256 * KIB))
    for count in (1, 20):
        delete = Ask("POST /$bucket?delete", _xml("Delete", _each("<Object><Key>$new/#</Key></Object>", count)), "<Deleted>")
        yield _row(f"DeleteObjects-{count}", delete, Ask("PUT /$bucket/$new/$index", "content", times=count))
    locked = (_on("$shared-locked", LOCKED), Ask("PUT /$shared-locked/$slot", "content"))
    for name, query, content, has in (("Retention", "retention", RETENTION, "GOVERNANCE"), ("LegalHold", "legal-hold", "<Status>ON</Status>", ">ON<")):
        put = Ask(f"PUT /$shared-locked/$slot?{query}", _xml(name, content))
        yield _row(f"PutObject{name}", put, *locked)
        yield _row(f"GetObject{name}", Ask(f"GET /$shared-locked/$slot?{query}", has=has), *locked, put)
    for rows in (100, 100_000):
        select = Ask("POST /$bucket/$own?select&select-type=2", _xml("SelectObjectContentRequest", SELECT), "row-7\n")
        yield _row(f"SelectObjectContent-{rows}", select, Ask("PUT /$bucket/$own", _each("row-#,name-#,#\n", rows)))


def _uploads() -> Iterator[Operation]:
    create = Ask("POST /$bucket/$new?uploads", has="<UploadId>")
    upload = replace(create, keeps="<UploadId>(?P<upload>[^<]+)")
    abort = Ask("DELETE /$bucket/$new?uploadId=$upload")
    complete = Ask("POST /$bucket/$new?uploadId=$upload", _xml("CompleteMultipartUpload", "<Part><PartNumber>1</PartNumber><ETag>$etag</ETag></Part>"), "<ETag>")
    yield _row("CreateMultipartUpload", create)
    yield _row("AbortMultipartUpload", abort, upload)
    for label in ("4KiB", "8MiB"):
        part = Ask("PUT /$bucket/$new?partNumber=1&uploadId=$upload", size_bytes=SIZES[label])
        copy = Ask(part.line, has="<ETag>", headers=(("x-amz-copy-source", f"$bucket/$shared-{label}"),))
        yield _row(f"UploadPart-{label}", part, upload, after=(abort,))
        yield _row(f"UploadPartCopy-{label}", copy, Ask(f"PUT /$bucket/$shared-{label}", size_bytes=SIZES[label]), upload, after=(abort,))
        yield _row(f"CompleteMultipartUpload-{label}", complete, upload, replace(part, keeps='etag: (?P<etag>"[^"]+")'))
    own = replace(upload, line="POST /$bucket/$own?uploads")
    for count in (2, 100):
        parts = Ask("PUT /$bucket/$own?partNumber=$index&uploadId=$upload", size_bytes=KIB, times=count)
        yield _row(f"ListParts-{count}", Ask("GET /$bucket/$own?uploadId=$upload", has=f"<PartNumber>{count}<"), own, parts)
    yield _row("ListMultipartUploads", Ask("GET /$bucket?uploads&prefix=$own", has="<UploadId>"), own)


def _identities() -> Iterator[Operation]:
    def sealed(line: str, body: object) -> Ask:
        return _admin(line, body, kind="sealed")

    user = sealed("PUT add-user?accessKey=$own", {"secretKey": "secret-of-a-user", "status": "enabled"})
    one, new, drop = _on("$shared", user), _on("$new", user), _admin("DELETE remove-user?accessKey=$new")
    yield _row("MinioAddUser", new, after=(drop,))
    yield _row("MinioRemoveUser", drop, new)
    yield _row("MinioListUsers", _admin("GET list-users"), one)
    yield _row("MinioUserInfo", _admin("GET user-info?accessKey=$shared", has="enabled"), one)
    yield _row("MinioSetUserStatus", _admin("PUT set-user-status?accessKey=$shared&status=enabled"), one)

    group = _admin("PUT update-group-members", {"group": "$own", "members": []})
    no_group = _admin("PUT update-group-members", {"group": "$new", "members": [], "isRemove": True})
    team = _admin("PUT update-group-members", {"group": "$shared-team", "members": ["$shared"]})
    yield _row("MinioUpdateGroupMembers", _on("$new", group), after=(no_group,))
    yield _row("MinioGroups", _admin("GET groups", has="-team"), one, team)
    yield _row("MinioGroup", _admin("GET group?group=$shared-team", has="enabled"), one, team)
    yield _row("MinioSetGroupStatus", _admin("PUT set-group-status?group=$shared-team&status=enabled"), one, team)

    policy, no_policy = _admin("PUT add-canned-policy?name=$new", _policy(3)), _admin("DELETE remove-canned-policy?name=$new")
    stored = _admin("PUT add-canned-policy?name=$shared", _policy(3).replace("$new", "$shared").replace("$own", "$shared"))
    yield _row("MinioAddCannedPolicy", policy, after=(no_policy,))
    yield _row("MinioRemoveCannedPolicy", no_policy, policy)
    yield _row("MinioListCannedPolicies", _admin("GET list-canned-policies", has="/2/*"), stored)
    yield _row("MinioInfoCannedPolicy", _admin("GET info-canned-policy?name=$shared&v=2", has="/2/*"), stored)
    assign, attachment = _admin("PUT set-user-or-group-policy?policyName=$shared&userOrGroup=$new&isGroup=true"), {"policies": ["$shared"], "group": "$new"}
    holder = (stored, _on("$new", group))
    yield _row("MinioSetUserOrGroupPolicy", assign, *holder, after=(no_group,))
    yield _row("MinioIdpBuiltinPolicyAttach", sealed("POST idp/builtin/policy/attach", attachment), *holder, after=(no_group,))
    yield _row("MinioIdpBuiltinPolicyDetach", sealed("POST idp/builtin/policy/detach", attachment), *holder, assign, after=(no_group,))
    yield _row("MinioIdpBuiltinPolicyEntities", _admin("GET idp/builtin/policy-entities?policy=$shared"), stored)

    key = sealed("PUT add-service-account", {"targetUser": "$shared", "accessKey": "$own", "secretKey": "secret-of-a-key"})
    keyed, no_key = (one, _on("$shared-key", key)), _admin("DELETE delete-service-account?accessKey=$new")
    yield _row("MinioAddServiceAccount", _on("$new", key), one, after=(no_key,))
    yield _row("MinioDeleteServiceAccount", no_key, one, _on("$new", key))
    yield _row("MinioUpdateServiceAccount", sealed("POST update-service-account?accessKey=$shared-key", {"newDescription": "changed"}), *keyed)
    yield _row("MinioInfoServiceAccount", _admin("GET info-service-account?accessKey=$shared-key"), *keyed)
    yield _row("MinioListServiceAccounts", _admin("GET list-service-accounts?user=$shared"), *keyed)
    yield _row("MinioListAccessKeysBulk", _admin("GET list-access-keys-bulk?users=$shared&listType=all"), *keyed)

    form = (("content-type", "application/x-www-form-urlencoded"),)
    yield _row("AssumeRole", Ask("POST /", "Action=AssumeRole&Version=2011-06-15&DurationSeconds=900", "<SessionToken>", headers=form, kind="sts"))
    federate = "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&DurationSeconds=900&WebIdentityToken=$token"
    yield _row("AssumeRoleWithWebIdentity", Ask("POST /", federate, "<SessionToken>", headers=form, kind="unsigned"))


def _administration() -> Iterator[Operation]:
    yield _row("MinioInfo", _admin("GET info", has="online"))
    yield _row("MinioDatausageinfo", _admin("GET datausageinfo", has="objectsCount"))
    quota = _admin("PUT set-bucket-quota?bucket=$own", {"quota": 1 << 40, "size": 1 << 40, "quotatype": "hard"})
    yield _row("MinioSetBucketQuota", quota, BUCKET)
    yield _row("MinioGetBucketQuota", _admin("GET get-bucket-quota?bucket=$own", has="hard"), BUCKET, quota)
    # Replication and notification targets come last, because they give a server work in the background.
    rules = _xml("ReplicationConfiguration", REPLICATION)
    yield from _document("BucketReplication", "replication", rules, "<Destination>", *WITH_TARGET, delete="DeleteBucketReplication")
    replicated = (*WITH_TARGET, Ask("PUT /$own?replication", rules.replace("$new", "$own")))
    yield _row("GetBucketReplicationMetrics", Ask("GET /$own?replication-metrics=2", has="{"), *replicated)
    yield _row("MinioSetRemoteTarget", _on("$new", TARGET), *(_on("$new", each) for each in REPLICABLE), after=(DROP_BUCKET,))
    yield _row("MinioListRemoteTargets", _admin("GET list-remote-targets?bucket=$own&type=", has="arn:"), *WITH_TARGET)
    remove = _admin("DELETE remove-remote-target?bucket=$new&arn=$arn")
    yield _row("MinioRemoveRemoteTarget", remove, *(_on("$new", each) for each in WITH_TARGET), after=(DROP_BUCKET,))
    hook = _admin("PUT set-config-kv", "notify_webhook:$own endpoint=http://$host/", kind="sealed")
    yield _row("MinioSetConfigKv", hook)
    yield _row("MinioGetConfigKv", _admin("GET get-config-kv?key=notify_webhook"))
    yield _row("MinioDelConfigKv", _admin("DELETE del-config-kv", "notify_webhook:$new", kind="sealed"), _on("$new", hook))


# fmt: on

OPERATIONS = (
    *_buckets(),
    *_configurations(),
    *_listings(),
    *_objects(),
    *_uploads(),
    *_identities(),
    *_administration(),
)
