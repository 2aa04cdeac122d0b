"""The ownership or ACL permission that each S3 action requires."""

from __future__ import annotations

import enum

from bleepstore.domain.acl import Permission

S3_ARN = "arn:aws:s3:::"


class Requirement(enum.IntEnum):
    """The kinds of ownership or ACL permission that an action can require.

    The requirement is checked only if the bucket policy neither allows nor denies the action. The bucket owner meets
    all BUCKET_* requirements, regardless of the bucket's ACL.
    """

    SIGNED_IN = enum.auto()  # any authenticated caller
    BUCKET_OWNER = enum.auto()  # only the bucket owner
    BUCKET_READ = enum.auto()
    BUCKET_WRITE = enum.auto()
    BUCKET_READ_ACP = enum.auto()
    BUCKET_WRITE_ACP = enum.auto()
    OBJECT_READ = enum.auto()
    OBJECT_READ_ACP = enum.auto()
    OBJECT_WRITE_ACP = enum.auto()
    OBJECT_OWNER = enum.auto()


# Actions that are not listed require Requirement.BUCKET_OWNER.
ACTIONS: dict[str, Requirement] = {
    "s3:ListAllMyBuckets": Requirement.SIGNED_IN,
    "s3:ListenNotification": Requirement.SIGNED_IN,
    "s3:CreateBucket": Requirement.SIGNED_IN,
    "s3:ListBucket": Requirement.BUCKET_READ,
    "s3:ListBucketVersions": Requirement.BUCKET_READ,
    "s3:ListBucketMultipartUploads": Requirement.BUCKET_READ,
    "s3:PutObject": Requirement.BUCKET_WRITE,
    "s3:DeleteObject": Requirement.BUCKET_WRITE,
    "s3:GetBucketAcl": Requirement.BUCKET_READ_ACP,
    "s3:PutBucketAcl": Requirement.BUCKET_WRITE_ACP,
    "s3:GetObject": Requirement.OBJECT_READ,
    "s3:GetObjectVersion": Requirement.OBJECT_READ,
    "s3:GetObjectAttributes": Requirement.OBJECT_READ,
    "s3:GetObjectVersionAttributes": Requirement.OBJECT_READ,
    "s3:GetObjectAcl": Requirement.OBJECT_READ_ACP,
    "s3:GetObjectVersionAcl": Requirement.OBJECT_READ_ACP,
    "s3:PutObjectAcl": Requirement.OBJECT_WRITE_ACP,
    "s3:PutObjectVersionAcl": Requirement.OBJECT_WRITE_ACP,
    "s3:GetObjectTagging": Requirement.OBJECT_OWNER,
    "s3:GetObjectVersionTagging": Requirement.OBJECT_OWNER,
    "s3:PutObjectTagging": Requirement.OBJECT_OWNER,
    "s3:PutObjectVersionTagging": Requirement.OBJECT_OWNER,
    "s3:DeleteObjectTagging": Requirement.OBJECT_OWNER,
    "s3:DeleteObjectVersionTagging": Requirement.OBJECT_OWNER,
    "s3:GetObjectTorrent": Requirement.OBJECT_READ,
    "s3:GetObjectRetention": Requirement.OBJECT_OWNER,
    "s3:PutObjectRetention": Requirement.OBJECT_OWNER,
    "s3:GetObjectLegalHold": Requirement.OBJECT_OWNER,
    "s3:PutObjectLegalHold": Requirement.OBJECT_OWNER,
    "s3:GetObjectAnnotation": Requirement.OBJECT_OWNER,
    "s3:ListObjectAnnotations": Requirement.OBJECT_OWNER,
    "s3:PutObjectAnnotation": Requirement.OBJECT_OWNER,
    "s3:DeleteObjectAnnotation": Requirement.OBJECT_OWNER,
    "s3:UpdateObjectEncryption": Requirement.OBJECT_OWNER,
}

BUCKET_PERMISSION = {
    Requirement.BUCKET_READ: Permission.READ,
    Requirement.BUCKET_WRITE: Permission.WRITE,
    Requirement.BUCKET_READ_ACP: Permission.READ_ACP,
    Requirement.BUCKET_WRITE_ACP: Permission.WRITE_ACP,
}
OBJECT_PERMISSION = {
    Requirement.OBJECT_READ: Permission.READ,
    Requirement.OBJECT_READ_ACP: Permission.READ_ACP,
    Requirement.OBJECT_WRITE_ACP: Permission.WRITE_ACP,
}
OBJECT_REQUIREMENTS = frozenset({*OBJECT_PERMISSION, Requirement.OBJECT_OWNER})


# Anyone who can replace a bucket's policy controls the bucket. A bucket policy can therefore neither grant these
# actions to other accounts nor deny them to the owner. It can still grant or deny them to the owner's IAM users and
# roles.
OWNER_ONLY = frozenset({"s3:GetBucketPolicy", "s3:PutBucketPolicy", "s3:DeleteBucketPolicy"})
# Maps an action to a second action that the caller must also be allowed, because the first action reveals part of the
# data that the second one returns.
ALSO_NEEDS = {
    "s3:GetObjectAttributes": "s3:GetObject",
    "s3:GetObjectVersionAttributes": "s3:GetObjectVersion",
}
