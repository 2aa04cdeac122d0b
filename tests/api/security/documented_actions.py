"""The actions that AWS requires for each operation, copied from its documentation and not from the server's routes.

The names omit the "s3:" prefix. An operation that lists several actions needs all of them.

Source: "Actions, resources, and condition keys for Amazon S3", service authorisation reference; "Required permissions
for Amazon S3 API operations", AWS S3 user guide; the "Permissions" section of each operation, AWS S3 API reference.
"""

from __future__ import annotations

ON_ACCOUNT = {
    "ListBuckets": "ListAllMyBuckets",
    "CreateBucket": "CreateBucket",
    "ListenNotification": "ListenNotification",
}

ON_BUCKET = {
    "ListenBucketNotification": "ListenBucketNotification",  # an extension of MinIO's, like ListenNotification
    "DownloadObjects": "ListBucket",  # a BleepStore extension, like DownloadListedObjects
    "GetFolderSizes": "ListBucket",  # a BleepStore extension, like ListRows
    "ListRows": "ListBucket",
    "CreateBucketMetadataConfiguration": "CreateBucketMetadataTableConfiguration",
    "CreateBucketMetadataTableConfiguration": "CreateBucketMetadataTableConfiguration",
    "DeleteBucket": "DeleteBucket",
    "DeleteBucketAnalyticsConfiguration": "PutAnalyticsConfiguration",
    "DeleteBucketCors": "PutBucketCORS",
    "DeleteBucketEncryption": "PutEncryptionConfiguration",
    "DeleteBucketIntelligentTieringConfiguration": "PutIntelligentTieringConfiguration",
    "DeleteBucketInventoryConfiguration": "PutInventoryConfiguration",
    "DeleteBucketLifecycle": "PutLifecycleConfiguration",
    "DeleteBucketMetadataConfiguration": "DeleteBucketMetadataTableConfiguration",
    "DeleteBucketMetadataTableConfiguration": "DeleteBucketMetadataTableConfiguration",
    "DeleteBucketMetricsConfiguration": "PutMetricsConfiguration",
    "DeleteBucketOwnershipControls": "PutBucketOwnershipControls",
    "DeleteBucketPolicy": "DeleteBucketPolicy",
    "DeleteBucketReplication": "PutReplicationConfiguration",
    "DeleteBucketTagging": "PutBucketTagging",
    "DeleteBucketWebsite": "DeleteBucketWebsite",
    "DeletePublicAccessBlock": "PutBucketPublicAccessBlock",
    "GetBucketAbac": "GetBucketAbac",
    "GetBucketAccelerateConfiguration": "GetAccelerateConfiguration",
    "GetBucketAcl": "GetBucketAcl",
    "GetBucketAnalyticsConfiguration": "GetAnalyticsConfiguration",
    "GetBucketCors": "GetBucketCORS",
    "GetBucketDefaultStorageClass": "GetBucketDefaultStorageClass",
    "GetBucketEncryption": "GetEncryptionConfiguration",
    "GetBucketIntelligentTieringConfiguration": "GetIntelligentTieringConfiguration",
    "GetBucketInventoryConfiguration": "GetInventoryConfiguration",
    "GetBucketLifecycleConfiguration": "GetLifecycleConfiguration",
    "GetBucketLocation": "GetBucketLocation",
    "GetBucketLogging": "GetBucketLogging",
    "GetBucketMetadataConfiguration": "GetBucketMetadataTableConfiguration",
    "GetBucketMetadataTableConfiguration": "GetBucketMetadataTableConfiguration",
    "GetBucketMetricsConfiguration": "GetMetricsConfiguration",
    "GetBucketNotificationConfiguration": "GetBucketNotification",
    "GetBucketOwnershipControls": "GetBucketOwnershipControls",
    "GetBucketPolicy": "GetBucketPolicy",
    "GetBucketPolicyStatus": "GetBucketPolicyStatus",
    "GetBucketReplication": "GetReplicationConfiguration",
    "GetBucketReplicationMetrics": "GetReplicationConfiguration",  # MinIO's, like the two for resets
    "GetBucketReplicationReset": "ResetBucketReplicationState",
    "ResetBucketReplication": "ResetBucketReplicationState",
    "GetBucketRequestPayment": "GetBucketRequestPayment",
    "GetBucketTagging": "GetBucketTagging",
    "GetBucketVersioning": "GetBucketVersioning",
    "GetBucketWebsite": "GetBucketWebsite",
    "GetObjectLockConfiguration": "GetBucketObjectLockConfiguration",
    "GetPublicAccessBlock": "GetBucketPublicAccessBlock",
    "HeadBucket": "ListBucket",
    "ListMultipartUploads": "ListBucketMultipartUploads",
    "ListObjects": "ListBucket",
    "ListObjectsV2": "ListBucket",
    "ListObjectVersions": "ListBucketVersions",
    "PutBucketAbac": "PutBucketAbac",
    "PutBucketAccelerateConfiguration": "PutAccelerateConfiguration",
    "PutBucketAcl": "PutBucketAcl",
    "PutBucketAnalyticsConfiguration": "PutAnalyticsConfiguration",
    "PutBucketCors": "PutBucketCORS",
    "PutBucketDefaultStorageClass": "PutBucketDefaultStorageClass",
    "PutBucketEncryption": "PutEncryptionConfiguration",
    "PutBucketIntelligentTieringConfiguration": "PutIntelligentTieringConfiguration",
    "PutBucketInventoryConfiguration": "PutInventoryConfiguration",
    "PutBucketLifecycleConfiguration": "PutLifecycleConfiguration",
    "PutBucketLogging": "PutBucketLogging",
    "PutBucketMetricsConfiguration": "PutMetricsConfiguration",
    "PutBucketNotificationConfiguration": "PutBucketNotification",
    "PutBucketOwnershipControls": "PutBucketOwnershipControls",
    "PutBucketPolicy": "PutBucketPolicy",
    "PutBucketReplication": "PutReplicationConfiguration",
    "PutBucketRequestPayment": "PutBucketRequestPayment",
    "PutBucketTagging": "PutBucketTagging",
    "PutBucketVersioning": "PutBucketVersioning",
    "PutBucketWebsite": "PutBucketWebsite",
    "PutObjectLockConfiguration": "PutBucketObjectLockConfiguration",
    "PutPublicAccessBlock": "PutBucketPublicAccessBlock",
    "UpdateBucketMetadataAnnotationTableConfiguration": "UpdateBucketMetadataAnnotationTableConfiguration",
    "UpdateBucketMetadataInventoryTableConfiguration": "UpdateBucketMetadataInventoryTableConfiguration",
    "UpdateBucketMetadataJournalTableConfiguration": "UpdateBucketMetadataJournalTableConfiguration",
}

# Operations on a key, whether or not an object exists there.
ON_KEY = {
    "CreateMultipartUpload": "PutObject",
    "DeleteObject": "DeleteObject",
    "DeleteObjects": "DeleteObject",
    "PostObject": "PutObject",
    "PutObject": "PutObject",
    "RestoreObject": "RestoreObject",  # "the bucket owner has this permission by default", whoever owns the object
    "RenameObject": "PutObject",  # at AWS only directory buckets support it, and they have no action for it
}

ON_UPLOAD = {
    "AbortMultipartUpload": "AbortMultipartUpload",
    "CompleteMultipartUpload": "PutObject",
    "ListParts": "ListMultipartUploadParts",
    "UploadPart": "PutObject",
    "UploadPartCopy": "GetObject PutObject",
}

ON_OBJECT = {
    "CopyObject": "GetObject PutObject",
    "DownloadListedObjects": "GetObject",
    "DeleteObjectAnnotation": "DeleteObjectAnnotation",
    "DeleteObjectTagging": "DeleteObjectTagging",
    "GetObject": "GetObject",
    "GetObjectAcl": "GetObjectAcl",
    "GetObjectAnnotation": "GetObjectAnnotation",
    "GetObjectAttributes": "GetObject GetObjectAttributes",
    "GetObjectLegalHold": "GetObjectLegalHold",
    "GetObjectRetention": "GetObjectRetention",
    "GetObjectTagging": "GetObjectTagging",
    "GetObjectTorrent": "GetObjectTorrent",
    "HeadObject": "GetObject",
    "PutObjectAcl": "PutObjectAcl",
    "PutObjectAnnotation": "PutObjectAnnotation",
    "PutObjectLegalHold": "PutObjectLegalHold",
    "PutObjectRetention": "PutObjectRetention",
    "PutObjectTagging": "PutObjectTagging",
    "SelectObjectContent": "GetObject",
    "UpdateObjectEncryption": "UpdateObjectEncryption",
}

# The same operations with a `versionId`, where a different action replaces the first one.
ON_VERSION = {
    "DeleteObject": "DeleteObjectVersion",
    "DeleteObjectTagging": "DeleteObjectVersionTagging",
    "GetObject": "GetObjectVersion",
    "GetObjectAcl": "GetObjectVersionAcl",
    "GetObjectAttributes": "GetObjectVersion GetObjectVersionAttributes",
    "GetObjectTagging": "GetObjectVersionTagging",
    "HeadObject": "GetObjectVersion",
    "PutObjectAcl": "PutObjectVersionAcl",
    "PutObjectTagging": "PutObjectVersionTagging",
    "SelectObjectContent": "GetObjectVersion",  # AWS has no `versionId` here
}

# "Anonymous users cannot initiate multipart uploads". The other operations here must also be signed, whatever a policy
# or an ACL allows.
SIGNED_ONLY = {
    "CopyObject",
    "CreateBucket",
    "CreateMultipartUpload",
    "ListBuckets",
    "ListenNotification",
    "SelectObjectContent",
    "UploadPartCopy",
}

# "If you have the correct permissions, but you're not using an identity that belongs to the bucket owner's account,
# Amazon S3 returns a 405 Method Not Allowed error." The owner may perform these actions even if the policy denies them.
OF_OWNERS_ACCOUNT = {"GetBucketPolicy", "PutBucketPolicy", "DeleteBucketPolicy"}

# The actions that FULL_CONTROL in an ACL grants, on a bucket and on an object. Source: "Mapping of ACL permissions and
# access policy permissions", AWS S3 user guide. DeleteObject and GetObjectTorrent follow the guide as it was until
# 2021.
BY_BUCKET_ACL = {
    "ListBucket", "ListBucketVersions", "ListBucketMultipartUploads", "PutObject", "DeleteObject", "GetBucketAcl",
    "PutBucketAcl",
}  # fmt: skip
BY_OBJECT_ACL = {
    "GetObject", "GetObjectVersion", "GetObjectTorrent", "GetObjectAttributes", "GetObjectVersionAttributes",
    "GetObjectAcl", "GetObjectVersionAcl", "PutObjectAcl", "PutObjectVersionAcl",
}  # fmt: skip
