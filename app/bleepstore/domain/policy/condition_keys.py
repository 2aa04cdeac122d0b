"""The condition keys that a bucket policy may use.

The keys fall into two groups:

* PRESENT: keys that can have a value in a request to this server. `s3/access/policy_context.py` supplies the values.
* ABSENT: keys that are valid in a policy, but that never have a value in a request to this server.

For each key, AWS documents under the heading "Availability" which requests include it.

Source: "AWS global condition context keys", AWS IAM user guide; "Actions, resources, and condition keys for Amazon S3",
service authorisation reference.
"""

from __future__ import annotations

CALLER = "bleepstore:Caller"  # not one of AWS's: see auth/authz/fingerprints.py
# The canonical ids of the caller and of the bucket's owner, for `accounts.py`. No condition can have these keys.
CALLER_ID, OWNER_ID = "id of the caller", "id of the owner"
# Some of these keys are set on every request. Others require a signature, temporary credentials, or the corresponding
# header or parameter.
PRESENT = (
    "aws:CurrentTime", "aws:EpochTime", "aws:FederatedProvider", "aws:MultiFactorAuthPresent",
    "aws:PrincipalAccount", "aws:PrincipalArn", "aws:PrincipalIsAWSService",
    "aws:PrincipalType", "aws:Referer", "aws:RequestedRegion", "aws:ResourceAccount", "aws:SecureTransport",
    "aws:SourceIdentity", "aws:SourceIp", "aws:TagKeys", "aws:TokenIssueTime", "aws:UserAgent", "aws:userid",
    "aws:username", "aws:ViaAWSService", CALLER,
    "s3:authType", "s3:delimiter", "s3:if-match", "s3:if-none-match", "s3:max-keys", "s3:ObjectCreationOperation",
    "s3:InventoryAccessibleOptionalFields",
    "s3:object-lock-legal-hold", "s3:object-lock-mode", "s3:object-lock-remaining-retention-days",
    "s3:object-lock-retain-until-date", "s3:prefix", "s3:RequestObjectTagKeys",
    "s3:ResourceAccount", "s3:signatureAge", "s3:signatureversion", "s3:TlsVersion",
    "s3:VersionId", "s3:x-amz-acl", "s3:x-amz-content-sha256", "s3:x-amz-copy-source",
    "s3:x-amz-grant-full-control", "s3:x-amz-grant-read", "s3:x-amz-grant-read-acp", "s3:x-amz-grant-write",
    "s3:x-amz-grant-write-acp", "s3:x-amz-metadata-directive", "s3:x-amz-object-ownership",
    "s3:x-amz-server-side-encryption", "s3:x-amz-server-side-encryption-aws-kms-key-id",
    "s3:x-amz-server-side-encryption-customer-algorithm", "s3:x-amz-storage-class",
    "s3:x-amz-website-redirect-location",
)  # fmt: skip
# These keys describe MFA, AWS services, organisations, VPCs and access points.
ABSENT = (
    "aws:MultiFactorAuthAge",
    "aws:PrincipalServiceName", "aws:SourceAccount", "aws:SourceArn", "aws:SourceOrgID", "aws:SourceOwner",
    "aws:PrincipalOrgID", "aws:PrincipalOrgPaths", "aws:ResourceOrgID",
    "aws:SourceVpc", "aws:SourceVpce", "aws:VpcSourceIp",
    "s3:DataAccessPointAccount", "s3:DataAccessPointArn",
)  # fmt: skip
KEYS = frozenset(key.lower() for key in (*PRESENT, *ABSENT))

EXISTING_TAG, REQUEST_TAG = "s3:existingobjecttag/", "s3:requestobjecttag/"
BUCKET_TAGS = ("aws:resourcetag/", "s3:buckettag/")  # in an object request, these also refer to the bucket's tags
NEW_BUCKET_TAG = "aws:requesttag/"
# Key prefixes that are followed by a tag name.
FAMILIES = (EXISTING_TAG, REQUEST_TAG, *BUCKET_TAGS, "aws:principaltag/", NEW_BUCKET_TAG)

# A statement with the principal "*" does not count as public if a condition restricts one of these keys to fixed
# values. Source: "The meaning of 'public'" in "Blocking public access to your Amazon S3 storage", AWS S3 user guide.
NARROWING = frozenset(
    {"aws:sourceip", "aws:sourcearn", "aws:sourceaccount", "aws:sourceowner", "aws:sourcevpc", "aws:sourcevpce",
     "aws:principalorgid", "aws:principalarn", "aws:principalaccount", "aws:userid", "aws:username",
     "s3:dataaccesspointarn", "s3:dataaccesspointaccount"}
)  # fmt: skip
