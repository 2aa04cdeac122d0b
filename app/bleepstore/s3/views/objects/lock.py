"""The views for Object Lock.

* A bucket's lock configuration: GetObjectLockConfiguration, PutObjectLockConfiguration.
* A version's retention: GetObjectRetention, PutObjectRetention.
* A version's legal hold: GetObjectLegalHold, PutObjectLegalHold.
"""

from __future__ import annotations

from bleepstore.core.buckets import object_lock
from bleepstore.domain.errors import NoSuchObjectLockConfiguration, ObjectLockConfigurationNotFoundError
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.types import Version
from bleepstore.s3 import xml
from bleepstore.s3.access.authorize import reauthorise
from bleepstore.s3.access.object_lock import bypasses_governance
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.parsing.lock_headers import until_ms
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.views.common import require_object

bp = S3Blueprint("object_lock")


@bp.get("/<bucket>", subresource="object-lock", action="s3:GetBucketObjectLockConfiguration")
def get_object_lock_configuration(request: S3Request) -> S3Response:
    configuration = object_lock.configuration(request.bucket)
    if configuration is None:
        raise ObjectLockConfigurationNotFoundError(BucketName=request.bucket.name)
    return xml_response(xml.object_lock.object_lock_configuration(configuration))


@bp.put("/<bucket>", subresource="object-lock", action="s3:PutBucketObjectLockConfiguration")
def put_object_lock_configuration(request: S3Request) -> S3Response:
    new = xml.object_lock.read_object_lock(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES))
    object_lock.put_configuration(request.store, request.bucket, new)
    return S3Response(200)


@bp.on_version("GET", "retention", action="s3:GetObjectRetention")
def get_object_retention(request: S3Request) -> S3Response:
    lock = _locked(request).lock
    if lock is None or lock.mode is None or lock.until_ms is None:
        raise NoSuchObjectLockConfiguration(Key=request.key)
    return xml_response(xml.object_lock.retention(lock.mode, lock.until_ms))


@bp.on_version("PUT", "retention", action="s3:PutObjectRetention")
def put_object_retention(request: S3Request) -> S3Response:
    version = require_object(request)
    mode, until = xml.object_lock.read_retention(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES))
    object_lock.require(request.bucket)
    date_ms = None if until is None else until_ms(until)
    request.late_lock = Lock(mode, date_ms)
    reauthorise(request)
    object_lock.put_retention(request.store, version, mode, date_ms, bypasses_governance=bypasses_governance(request))
    return S3Response(200)


@bp.on_version("GET", "legal-hold", action="s3:GetObjectLegalHold")
def get_object_legal_hold(request: S3Request) -> S3Response:
    lock = _locked(request).lock
    if lock is None or lock.legal_hold is None:
        raise NoSuchObjectLockConfiguration(Key=request.key)
    return xml_response(xml.object_lock.legal_hold(is_on=lock.legal_hold))


@bp.on_version("PUT", "legal-hold", action="s3:PutObjectLegalHold")
def put_object_legal_hold(request: S3Request) -> S3Response:
    version = require_object(request)
    is_on = xml.object_lock.read_legal_hold(read_all(request.payload, xml.CONFIGURATION_MAX_BYTES))
    object_lock.require(request.bucket)
    request.late_lock = Lock(legal_hold=is_on)
    reauthorise(request)
    object_lock.put_legal_hold(request.store, version, is_on=is_on)
    return S3Response(200)


def _locked(request: S3Request) -> Version:
    """Return the requested version, and check that its bucket has Object Lock enabled.

    Raises: InvalidRequest if Object Lock is not enabled, and the errors of `require_object()`.
    """
    version = require_object(request)
    object_lock.require(request.bucket)
    return version
