"""Example requests that together use every member that sets something. test_read_back.py sends and verifies them."""

from __future__ import annotations

import base64
import hashlib
import json
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from typing import Any, NamedTuple

from bleepstore.domain.digests import CHECKSUM_ALGORITHMS, checksum_of
from bleepstore.domain.names import canonical_id

Members = Mapping[str, Any]


class Example(NamedTuple):
    """A request, without `Bucket` and `Key`, which the test adds.

    By default, each member must read back under its own name. `shown` gives the expected result for members that read
    back in another form. `refusal` is the error code if the request must be rejected.
    """

    operation: str
    members: Members
    shown: Mapping[str, Members] = {}
    refusal: str = ""


# Members that set nothing, grouped by reason. A name that contains a dot matches the end of a member's path.
NOT_STORED = {
    "it names what is changed": ("Bucket", "Key", "VersionId", "AnnotationName", "AccountId", "ResourceArn"),
    "it is a condition": (
        "IfMatch", "IfNoneMatch", "ObjectIfMatch", "CopySourceIfMatch", "CopySourceIfNoneMatch",
        "CopySourceIfModifiedSince", "CopySourceIfUnmodifiedSince", "ExpectedBucketOwner", "ExpectedSourceBucketOwner",
        "WriteOffsetBytes", "BucketNamespace",
    ),
    "it describes the request's body": ("ContentLength", "ContentMD5", "ChecksumAlgorithm"),
    "it says what is copied": ("CopySource", "MetadataDirective", "TaggingDirective", "AnnotationDirective"),
    "it is the caller's consent": (
        "RequestPayer", "BypassGovernanceRetention", "ConfirmRemoveSelfBucketAccess", "MFA", "Token",
    ),
    "it is a customer's key, which is never kept": (
        "SSECustomerKey", "CopySourceSSECustomerAlgorithm", "CopySourceSSECustomerKey", "CopySourceSSECustomerKeyMD5",
    ),
    "it removes a setting that cannot be made": ("ResetMaxSigninSessionDuration",),
    "the name is looked up by the id": (".DisplayName",),
}  # fmt: skip

OWNER, LOGS, BODY = canonical_id("root"), "read-back-logs", b"text"
EVERYBODY = "http://acs.amazonaws.com/groups/global/AllUsers"
DATE = datetime(2120, 1, 1, tzinfo=UTC)
TAG = {"Key": "k", "Value": "v"}
USER, GROUP = {"Type": "CanonicalUser", "ID": OWNER}, {"Type": "Group", "URI": EVERYBODY}
GRANTS = [{"Grantee": USER, "Permission": "FULL_CONTROL"}, {"Grantee": GROUP, "Permission": "READ"}]
BY_EMAIL = [{"Grantee": {"Type": "AmazonCustomerByEmail", "EmailAddress": "a@example.com"}, "Permission": "READ"}]
PERMISSIONS = {
    "GrantFullControl": "FULL_CONTROL", "GrantRead": "READ", "GrantReadACP": "READ_ACP", "GrantWriteACP": "WRITE_ACP",
    "GrantWrite": "WRITE",
}  # fmt: skip


def policy(sid: str, **statement: Any) -> str:
    statement = statement or {"Action": "s3:GetObject", "Resource": "*"}
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Sid": sid, "Effect": "Allow", **statement}]})


def acls(operation: str) -> Iterator[Example]:
    yield Example(operation, {"ACL": "public-read"}, {"ACL": {"Grants": GRANTS}})
    names = [name for name in PERMISSIONS if name != "GrantWrite" or operation.endswith(("Acl", "Bucket"))]
    shown = {name: {"Grants": {"Grantee": GROUP, "Permission": PERMISSIONS[name]}} for name in names}
    yield Example(operation, dict.fromkeys(names, f'uri="{EVERYBODY}"'), shown)
    if operation.endswith("Acl"):
        yield Example(operation, {"AccessControlPolicy": {"Owner": {"ID": OWNER}, "Grants": GRANTS}})
        by_email = {"AccessControlPolicy": {"Owner": {"ID": OWNER}, "Grants": BY_EMAIL}}
        yield Example(operation, by_email, refusal="UnresolvableGrantByEmailAddress")


def checksums(operation: str, **members: Any) -> Iterator[Example]:
    for algorithm in CHECKSUM_ALGORITHMS:
        yield Example(operation, {f"Checksum{algorithm}": checksum_of(algorithm, BODY), **members})


def new_objects(operation: str) -> Iterator[Example]:
    yield from acls(operation)
    described = {
        "CacheControl": "no-store", "ContentDisposition": "inline", "ContentEncoding": "br", "ContentLanguage": "de",
        "ContentType": "text/css", "Expires": DATE, "Metadata": {"a": "b"}, "StorageClass": "STANDARD_IA",
        "WebsiteRedirectLocation": "/other", "Tagging": "k=v", "ObjectLockMode": "GOVERNANCE",
        "ObjectLockRetainUntilDate": DATE, "ObjectLockLegalHoldStatus": "ON", "ServerSideEncryption": "aws:kms",
        "SSEKMSKeyId": "main", "BucketKeyEnabled": True,
        "SSEKMSEncryptionContext": base64.b64encode(b'{"a": "b"}').decode(),
    }  # fmt: skip
    # Only the response to the write includes the encryption context.
    yield Example(operation, described, {"Tagging": {"TagSet": TAG}, "SSEKMSEncryptionContext": {}})
    key = b"k" * 32
    customer = {
        "SSECustomerAlgorithm": "AES256", "SSECustomerKey": base64.b64encode(key).decode(),
        "SSECustomerKeyMD5": base64.b64encode(hashlib.md5(key).digest()).decode(),
    }  # fmt: skip
    yield Example(operation, customer, {"SSECustomerKey": {}})
    for name, value in (("", "ON"), ("DurationDays", 1), ("DurationYears", 1)):
        yield Example(operation, {f"ObjectLockEventHold{name}": value}, refusal="NotImplemented")


def default_retention(refusal: str = "", **members: Any) -> Example:
    rule = {"DefaultRetention": {"Mode": "GOVERNANCE", **members}}
    configuration = {"ObjectLockConfiguration": {"ObjectLockEnabled": "Enabled", "Rule": rule}}
    return Example("PutObjectLockConfiguration", configuration, refusal=refusal)


def retention(refusal: str = "", **members: Any) -> Example:
    kept = {"Retention": {"Mode": "GOVERNANCE", "RetainUntilDate": DATE, **members}}
    return Example("PutObjectRetention", kept, refusal=refusal)


def lifecycle(**rule: Any) -> Example:
    rules = {"Rules": [{"ID": "rule", "Status": "Disabled", "Expiration": {"Days": 9}, **rule}]}
    members = {"LifecycleConfiguration": rules, "TransitionDefaultMinimumObjectSize": "varies_by_storage_class"}
    return Example("PutBucketLifecycleConfiguration", members)


def logging(refusal: str = "", **members: Any) -> Example:
    status = {"LoggingEnabled": {"TargetBucket": LOGS, "TargetPrefix": "p/", **members}}
    return Example("PutBucketLogging", {"BucketLoggingStatus": status}, refusal=refusal)


def notifications() -> Iterator[Example]:
    def rule(member: str, arn: str) -> list[Members]:
        key_filter = {"Key": {"FilterRules": [{"Name": "prefix", "Value": member}]}}
        return [{"Id": member, member: f"arn:aws:{arn}hook", "Events": ["s3:ObjectCreated:*"], "Filter": key_filter}]

    rules = {
        "QueueConfigurations": rule("QueueArn", "sqs:::"),
        "TopicConfigurations": rule("TopicArn", "sns:::"),
        "LambdaFunctionConfigurations": rule("LambdaFunctionArn", "lambda:::function:"),
    }
    name, skip = "PutBucketNotificationConfiguration", "SkipDestinationValidation"
    yield Example(name, {"NotificationConfiguration": rules, skip: True}, {skip: {}})
    yield Example(name, {"NotificationConfiguration": {"EventBridgeConfiguration": {}}}, refusal="NotImplemented")


def replication() -> Iterator[Example]:
    on, minutes = {"Status": "Enabled"}, {"Minutes": 15}
    destination = {
        "Bucket": f"arn:aws:s3:::{LOGS}", "Account": "000000000000", "StorageClass": "GLACIER",
        "AccessControlTranslation": {"Owner": "Destination"}, "EncryptionConfiguration": {"ReplicaKmsKeyID": "main"},
        "ReplicationTime": {**on, "Time": minutes}, "Metrics": {**on, "EventThreshold": minutes},
    }  # fmt: skip
    rule = {
        **on, "ID": "r", "Priority": 1, "Destination": destination, "ExistingObjectReplication": on,
        "SourceSelectionCriteria": {"SseKmsEncryptedObjects": on, "ReplicaModifications": on},
    }  # fmt: skip
    filters = ({"Prefix": "p"}, {"Tag": TAG}, {"And": {"Prefix": "p", "Tags": [TAG]}})
    scopes = [{"Filter": each, "DeleteMarkerReplication": {"Status": "Disabled"}} for each in filters]
    for scope in (*scopes, {"Prefix": "p"}):
        yield Example("PutBucketReplication", {"ReplicationConfiguration": {"Role": "r", "Rules": [{**rule, **scope}]}})
    excluded = {"Not": {"Prefix": "p", "Tag": TAG, "Or": {"Prefixes": ["q"], "Tags": [TAG]}}}
    multi_region = {**destination, "EncryptionConfiguration": {"UseSourceMultiRegionKey": on}}
    for refused in ({"Filter": excluded}, {"Filter": {"And": excluded}}, {"Destination": multi_region}):
        configuration = {"Role": "r", "Rules": [{**rule, **scopes[0], **refused}]}
        yield Example("PutBucketReplication", {"ReplicationConfiguration": configuration}, refusal="MalformedXML")


def reports() -> Iterator[Example]:
    def example(kind: str, refusal: str = "", **members: Any) -> Example:
        configuration = {"Id": "r", f"{kind}Configuration": {"Id": "r", **members}}
        return Example(f"PutBucket{kind}Configuration", configuration, {"Id": {}}, refusal)

    to = {"Bucket": f"arn:aws:s3:::{LOGS}", "Format": "CSV", "Prefix": "p"}
    export = {"OutputSchemaVersion": "V_1", "Destination": {"S3BucketDestination": {**to, "BucketAccountId": OWNER}}}
    for filter_ in ({"Prefix": "p"}, {"Tag": TAG}, {"And": {"Prefix": "p", "Tags": [TAG]}}):
        yield example("Metrics", Filter=filter_)
        yield example("Analytics", Filter=filter_, StorageClassAnalysis={"DataExport": export})
    for filter_ in ({"AccessPointArn": "arn"}, {"And": {"AccessPointArn": "arn"}}):
        yield example("Metrics", "NotImplemented", Filter=filter_)
    for method in ({"SSES3": {}}, {"SSEKMS": {"KeyId": "main"}}):
        yield example(
            "Inventory", Destination={"S3BucketDestination": {**to, "AccountId": OWNER, "Encryption": method}},
            IsEnabled=False, Filter={"Prefix": "p"}, IncludedObjectVersions="All", OptionalFields=["Size", "ETag"],
            Schedule={"Frequency": "Weekly"},
        )  # fmt: skip


SIZES = {"ObjectSizeGreaterThan": 1, "ObjectSizeLessThan": 2}
COLD = {"StorageClass": "GLACIER"}

S3 = [
    *acls("CreateBucket"),
    *reports(),
    Example(
        "CreateBucket",
        {"ObjectLockEnabledForBucket": True, "ObjectOwnership": "BucketOwnerPreferred",
         "CreateBucketConfiguration": {"LocationConstraint": "eu-west-1", "Tags": [TAG]}},
        {"ObjectLockEnabledForBucket": {"ObjectLockConfiguration": {"ObjectLockEnabled": "Enabled"}},
         "ObjectOwnership": {"OwnershipControls": {"Rules": {"ObjectOwnership": "BucketOwnerPreferred"}}},
         "CreateBucketConfiguration": {"LocationConstraint": "eu-west-1", "TagSet": TAG}},
    ),
    *(
        Example("CreateBucket", {"CreateBucketConfiguration": directory}, refusal="NotImplemented")
        for directory in ({"Location": {"Type": "AvailabilityZone", "Name": "a"}},
                          {"Bucket": {"Type": "Directory", "DataRedundancy": "SingleAvailabilityZone"}})
    ),
    Example("PutBucketAbac", {"AbacStatus": {"Status": "Enabled"}}),
    Example("PutBucketAccelerateConfiguration", {"AccelerateConfiguration": {"Status": "Suspended"}}),
    *acls("PutBucketAcl"),
    Example("PutBucketCors", {"CORSConfiguration": {"CORSRules": [{
        "ID": "rule", "AllowedHeaders": ["*"], "AllowedMethods": ["PUT", "GET"], "AllowedOrigins": ["https://a.example"],
        "ExposeHeaders": ["ETag"], "MaxAgeSeconds": 0,
    }]}}),
    *(
        Example("PutBucketEncryption", {"ServerSideEncryptionConfiguration": {"Rules": [{
            "ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "main"},
            "BucketKeyEnabled": is_enabled, "BlockedEncryptionTypes": {"EncryptionType": [blocked]},
        }]}})
        for is_enabled, blocked in ((True, "SSE-C"), (False, "NONE"))
    ),
    lifecycle(Prefix="a/", Expiration={"Date": DATE}, Transitions=[{"Date": DATE.replace(year=2119), **COLD}]),
    lifecycle(Filter={"Prefix": "a/"}, Expiration={"ExpiredObjectDeleteMarker": True},
              AbortIncompleteMultipartUpload={"DaysAfterInitiation": 1}),
    lifecycle(Filter={"Tag": TAG}, Transitions=[{"Days": 0, **COLD}]),
    *(lifecycle(Filter={name: size}) for name, size in SIZES.items()),
    lifecycle(Filter={"And": {"Prefix": "a/", "Tags": [TAG], **SIZES}},
              NoncurrentVersionTransitions=[{"NoncurrentDays": 1, "NewerNoncurrentVersions": 2, **COLD}],
              NoncurrentVersionExpiration={"NoncurrentDays": 3, "NewerNoncurrentVersions": 4}),
    *replication(),
    *notifications(),
    logging(TargetGrants=GRANTS, TargetObjectKeyFormat={"SimplePrefix": {}}),
    logging(TargetObjectKeyFormat={"PartitionedPrefix": {"PartitionDateSource": "DeliveryTime"}}),
    logging("UnresolvableGrantByEmailAddress", TargetGrants=BY_EMAIL),
    Example("PutBucketOwnershipControls", {"OwnershipControls": {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]}}),
    Example("PutBucketPolicy", {"Policy": policy("a", Principal="*", Action="s3:GetObject", Resource="arn:aws:s3:::*/*")}),
    Example("PutBucketRequestPayment", {"RequestPaymentConfiguration": {"Payer": "Requester"}}),
    Example("PutBucketTagging", {"Tagging": {"TagSet": [TAG]}}),
    Example("PutBucketVersioning", {"VersioningConfiguration": {"Status": "Enabled", "MFADelete": "Disabled"}}),
    Example("PutBucketWebsite", {"WebsiteConfiguration": {"RedirectAllRequestsTo": {"HostName": "a.example", "Protocol": "https"}}}),
    Example("PutBucketWebsite", {"WebsiteConfiguration": {
        "IndexDocument": {"Suffix": "index.html"}, "ErrorDocument": {"Key": "error.html"},
        "RoutingRules": [
            {"Condition": {"KeyPrefixEquals": "a/", "HttpErrorCodeReturnedEquals": "404"},
             "Redirect": {"HostName": "a.example", "HttpRedirectCode": "302", "Protocol": "http", "ReplaceKeyWith": "b"}},
            {"Redirect": {"ReplaceKeyPrefixWith": ""}},
        ],
    }}),
    Example("PutPublicAccessBlock", {"PublicAccessBlockConfiguration": {
        "BlockPublicAcls": True, "IgnorePublicAcls": False, "BlockPublicPolicy": True, "RestrictPublicBuckets": False,
    }}),
    default_retention(Days=1),
    default_retention(Years=1),
    default_retention("NotImplemented", Days=1, DefaultEventHold={"Days": 1}),
    default_retention("NotImplemented", Days=1, DefaultEventHold={"Years": 1}),
    *new_objects("PutObject"),
    *checksums("PutObject", Body=BODY),
    *new_objects("CopyObject"),
    Example("CopyObject", {"ChecksumAlgorithm": "SHA1"}, {"ChecksumAlgorithm": {"ChecksumSHA1": checksum_of("SHA1", BODY)}}),
    *new_objects("CreateMultipartUpload"),
    Example("CreateMultipartUpload", {"ChecksumAlgorithm": "CRC32", "ChecksumType": "FULL_OBJECT"},
            {"ChecksumAlgorithm": {"ChecksumCRC32": checksum_of("CRC32", BODY)}}),
    *acls("PutObjectAcl"),
    *checksums("PutObjectAnnotation", AnnotationPayload=BODY),
    Example("PutObjectLegalHold", {"LegalHold": {"Status": "ON"}}),
    retention(),
    retention("NotImplemented", EventHold="ON"),
    retention("NotImplemented", EventHoldDuration={"Days": 1}),
    retention("NotImplemented", EventHoldDuration={"Years": 1}),
    Example("PutObjectTagging", {"Tagging": {"TagSet": [TAG]}}),
]  # fmt: skip

S3_CONTROL = [Example("TagResource", {"Tags": [TAG]})]


class Change(NamedTuple):
    """An IAM request, and the operation that reads it back.

    The read request gets `read_with`, plus those of the example's members that the read operation accepts.
    """

    example: Example
    read: str
    read_with: Members = {}


def change(operation: str, read: str, read_with: Members | None = None, /, **members: Any) -> Change:
    """Build a `Change` whose members read back under the names in IAM_NAMES."""
    shown = {name: IAM_NAMES[name](value) for name, value in members.items() if name in IAM_NAMES}
    return Change(Example(operation, members, shown), read, read_with or {})


def refused(operation: str, **members: Any) -> Change:
    return Change(Example(operation, members, refusal="NotImplemented"), "")


IAM_NAMES: dict[str, Any] = {
    "NewPath": lambda path: {"Path": path},
    "NewUserName": lambda name: {"UserName": name},
    "NewGroupName": lambda name: {"GroupName": name},
    "PermissionsBoundary": lambda arn: {"PermissionsBoundary": {"PermissionsBoundaryArn": arn}},
    "SetAsDefault": lambda is_default: {"IsDefaultVersion": is_default},
    "ClientID": lambda client: {"ClientIDList": client},
    "Url": lambda url: {"Url": url.removeprefix("https://")},  # AWS also drops the scheme
}

ARN = "arn:aws:iam::000000000000"
OWN, BUILT_IN = f"{ARN}:policy/a/own", "arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
PROVIDER = {"OpenIDConnectProviderArn": f"{ARN}:oidc-provider/sso.example"}
NAMED = {"User": {"UserName": "ann"}, "Group": {"GroupName": "staff"}, "Role": {"RoleName": "backup"}}
TRUST = {"Principal": {"AWS": f"{ARN}:root"}, "Action": "sts:AssumeRole"}
MORE_TAGS = [{"Key": "more", "Value": ""}]

# The order matters, because later requests change what earlier ones created.
IAM = [
    change("CreatePolicy", "GetPolicy", {"PolicyArn": OWN}, PolicyName="own", Path="/a/", Description="text",
           PolicyDocument=policy("first"), Tags=[TAG]),
    change("CreatePolicyVersion", "GetPolicy", PolicyArn=OWN, PolicyDocument=policy("second"), SetAsDefault=True),
    change("SetDefaultPolicyVersion", "GetPolicy", PolicyArn=OWN, VersionId="v1"),
    change("TagPolicy", "ListPolicyTags", PolicyArn=OWN, Tags=MORE_TAGS),
    change("CreateUser", "GetUser", UserName="new", Path="/a/", PermissionsBoundary=OWN, Tags=[TAG]),
    change("UpdateUser", "GetUser", NAMED["User"], UserName="new", NewUserName="ann", NewPath="/b/"),
    change("CreateAccessKey", "ListAccessKeys", UserName="ann"),
    change("UpdateAccessKey", "ListAccessKeys", UserName="ann", AccessKeyId="", Status="Inactive"),
    change("CreateGroup", "GetGroup", GroupName="new", Path="/a/"),
    change("UpdateGroup", "GetGroup", NAMED["Group"], GroupName="new", NewGroupName="staff", NewPath="/b/"),
    change("AddUserToGroup", "GetGroup", GroupName="staff", UserName="ann"),
    change("CreateRole", "GetRole", RoleName="backup", Path="/a/", AssumeRolePolicyDocument=policy("first", **TRUST),
           Description="first", MaxSessionDuration=7200, PermissionsBoundary=OWN, Tags=[TAG]),
    change("UpdateRole", "GetRole", RoleName="backup", Description="second", MaxSessionDuration=9000),
    change("UpdateRoleDescription", "GetRole", RoleName="backup", Description="third"),
    Change(Example("UpdateAssumeRolePolicy", {"RoleName": "backup", "PolicyDocument": policy("second", **TRUST)},
                   {"PolicyDocument": {"AssumeRolePolicyDocument": policy("second", **TRUST)}}), "GetRole"),
    *(change(f"Put{kind}Policy", f"Get{kind}Policy", **named, PolicyName="inline", PolicyDocument=policy("inline"))
      for kind, named in NAMED.items()),
    *(change(f"Attach{kind}Policy", f"ListAttached{kind}Policies", **named, PolicyArn=OWN) for kind, named in NAMED.items()),
    *(change(f"Put{kind}PermissionsBoundary", f"Get{kind}", **NAMED[kind], PermissionsBoundary=BUILT_IN)
      for kind in ("User", "Role")),
    *(change(f"Tag{kind}", f"List{kind}Tags", **NAMED[kind], Tags=MORE_TAGS) for kind in ("User", "Role")),
    change("CreateOpenIDConnectProvider", "GetOpenIDConnectProvider", PROVIDER, Url="https://sso.example",
           ClientIDList=["a"], ThumbprintList=["a" * 40], Tags=[TAG]),
    change("AddClientIDToOpenIDConnectProvider", "GetOpenIDConnectProvider", **PROVIDER, ClientID="b"),
    change("UpdateOpenIDConnectProviderThumbprint", "GetOpenIDConnectProvider", **PROVIDER, ThumbprintList=["b" * 40]),
    change("TagOpenIDConnectProvider", "ListOpenIDConnectProviderTags", **PROVIDER, Tags=MORE_TAGS),
    refused("CreateRole", RoleName="other", AssumeRolePolicyDocument=policy("first", **TRUST),
            MaxSigninSessionDuration=7200),
    refused("UpdateRole", RoleName="backup", MaxSigninSessionDuration=7200),
    refused("CreateOpenIDConnectProvider", Url="https://other.example", IdentityCenterInstanceArn=f"{ARN}:instance/a"),
    refused("CreateOpenIDConnectProvider", Url="https://other.example", ContextProvider={
        "SubjectSourceKey": "sub", "SubjectTypeValue": "user", "SubjectTypeSourceKey": "type",
        "KeyDefinitionList": [{"SourceKey": "team", "TargetKey": "team"}],
    }),
]  # fmt: skip
