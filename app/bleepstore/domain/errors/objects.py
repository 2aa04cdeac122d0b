"""S3 errors about objects, their versions and multipart uploads."""

from __future__ import annotations

from bleepstore.domain.errors.base import S3Error


class NotModified(S3Error, status=304):
    default = "Not Modified"


class EntityTooLarge(S3Error, status=400):
    default = "Your proposed upload exceeds the maximum allowed size."


class EntityTooSmall(S3Error, status=400):
    default = "Your proposed upload is smaller than the minimum allowed size."


class IdempotencyParameterMismatch(S3Error, status=400):
    default = "Parameters on this idempotent request are inconsistent with parameters used in previous request(s)."


class InvalidObjectName(S3Error):
    code, status, default = "XMinioInvalidObjectName", 400, "The key has a leading or doubled slash."


class InvalidWriteOffset(S3Error, status=400):
    default = "The write offset value that you specified does not match the current object size."


class EncryptionTypeMismatch(S3Error, status=400):
    default = (
        "The existing object was created with a different encryption type. Subsequent write requests must include the "
        "appropriate encryption parameters in the request."
    )


class TooManyParts(S3Error, status=400):
    default = (
        "You have attempted to add more parts than the maximum of 10000 that are allowed for this object. "
        "You can use the "
        "CopyObject operation to copy this object to another and then add more data to the newly copied object."
    )


class InvalidPart(S3Error, status=400):
    default = (
        "One or more of the specified parts could not be found. The part may not have been uploaded, or the "
        "specified entity tag may not match the part's entity tag."
    )


class InvalidPartOrder(S3Error, status=400):
    default = "The list of parts was not in ascending order. Parts must be ordered by part number."


class InvalidStorageClass(S3Error, status=400):
    default = "The storage class you specified is not valid."


class KeyTooLongError(S3Error, status=400):
    default = "Your key is too long."


class MalformedPOSTRequest(S3Error, status=400):
    default = "The body of your POST request is not well-formed multipart/form-data."


class MaxPostPreDataLengthExceeded(S3Error, status=400):
    default = "Your POST request fields preceding the upload file were too large."


class MetadataTooLarge(S3Error, status=400):
    default = "Your metadata headers exceed the maximum allowed metadata size."


class InvalidObjectState(S3Error, status=403):
    default = "Restore is not allowed for the object's current storage class"


class NoSuchAnnotation(S3Error, status=404):
    default = "The specified annotation does not exist."


class NoSuchKey(S3Error, status=404):
    default = "The specified key does not exist."


class NoSuchUpload(S3Error, status=404):
    default = (
        "The specified upload does not exist. The upload ID may be invalid, or the upload may have been aborted "
        "or completed."
    )


class NoSuchVersion(S3Error, status=404):
    default = "The specified version does not exist."


class NoSuchObjectLockConfiguration(S3Error, status=404):
    default = "The specified object does not have a ObjectLock configuration"


class RestoreAlreadyInProgress(S3Error, status=409):
    default = "Object restore is already in progress"


class ConditionalRequestConflict(S3Error, status=409):
    default = "The conditional request cannot succeed due to a conflicting operation against this resource."


class PreconditionFailed(S3Error, status=412):
    default = "At least one of the pre-conditions you specified did not hold"


class InvalidRange(S3Error, status=416):
    default = "The requested range is not satisfiable"


class InvalidPartNumber(S3Error, status=416):
    default = "The requested partnumber is not satisfiable"
