"""S3 errors about buckets and their configurations."""

from __future__ import annotations

from bleepstore.domain.errors.base import S3Error


class IllegalLocationConstraintException(S3Error, status=400):
    default = "The location constraint is incompatible with the region this request was sent to."


class IllegalVersioningConfigurationException(S3Error, status=400):
    default = "The versioning configuration specified in the request is invalid."


class InvalidBucketName(S3Error, status=400):
    default = "The specified bucket is not valid."


class InvalidLocationConstraint(S3Error, status=400):
    default = "The specified location constraint is not valid."


class InvalidRetentionPeriod(S3Error, status=400):
    default = "Default retention period must be a positive integer value."


class InvalidTargetBucketForLogging(S3Error, status=400):
    default = "The target bucket for logging does not exist or cannot be used."


class TooManyBuckets(S3Error, status=400):
    default = "You have attempted to create more buckets than allowed."


class TooManyConfigurations(S3Error, status=400):
    default = "The bucket has reached its limit of configurations."


class MetadataConfigurationNotFound(S3Error, status=404):
    default = "The metadata configuration for the specified bucket was not found"


class NoSuchBucket(S3Error, status=404):
    default = "The specified bucket does not exist"


class NoSuchBucketPolicy(S3Error, status=404):
    default = "The bucket policy does not exist"


class NoSuchCORSConfiguration(S3Error, status=404):
    default = "The CORS configuration does not exist"


class NoSuchConfiguration(S3Error, status=404):
    default = "The specified configuration does not exist."


class NoSuchLifecycleConfiguration(S3Error, status=404):
    default = "The lifecycle configuration does not exist"


class NoSuchPublicAccessBlockConfiguration(S3Error, status=404):
    default = "The public access block configuration was not found"


class NoSuchTagSet(S3Error, status=404):
    default = "The TagSet does not exist"


class NoSuchWebsiteConfiguration(S3Error, status=404):
    default = "The specified bucket does not have a website configuration"


class ObjectLockConfigurationNotFoundError(S3Error, status=404):
    default = "Object Lock configuration does not exist for this bucket"


class OwnershipControlsNotFoundError(S3Error, status=404):
    default = "The bucket ownership controls were not found"


class ReplicationConfigurationNotFoundError(S3Error, status=404):
    default = "The replication configuration was not found"


class ServerSideEncryptionConfigurationNotFoundError(S3Error, status=404):
    default = "The server side encryption configuration was not found"


class BucketAlreadyExists(S3Error, status=409):
    default = (
        "The requested bucket name is not available. The bucket namespace is shared by all users of the system. "
        "Please select a different name and try again."
    )


class BucketAlreadyOwnedByYou(S3Error, status=409):
    default = "Your previous request to create the named bucket succeeded and you already own it."


class BucketNotEmpty(S3Error, status=409):
    default = "The bucket you tried to delete is not empty"


class InvalidBucketState(S3Error, status=409):
    default = "The request is not valid with the current state of the bucket."
