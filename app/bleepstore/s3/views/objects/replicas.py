"""The views for writes that another server replicates to this one. Source: specs/replicas.md.

They are variants of ordinary operations, with the same names and responses but with other IAM actions. The router
prefers them if a request has the header x-minio-source-replication-request. The first such request imports them.
"""

from __future__ import annotations

from typing import Final

from bleepstore.auth.authz import resource as access
from bleepstore.core.buckets import quotas
from bleepstore.core.encryption.selection import choose_encryption
from bleepstore.core.objects import multipart, replica_uploads, replicas
from bleepstore.core.objects.replicas import Ciphertext, Origin
from bleepstore.core.objects.write import NewObject
from bleepstore.domain import conditions
from bleepstore.domain.encryption import BUCKET_KEY, SSE_C, DataKey, EncryptionSpec
from bleepstore.domain.errors import AccessDenied, InvalidArgument, InvalidRequest, PreconditionFailed, S3NotImplemented
from bleepstore.domain.multipart import replica_id_of
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.quotas import counted
from bleepstore.domain.types import REPLICA, Upload
from bleepstore.s3 import xml
from bleepstore.s3.access import replicas as rights
from bleepstore.s3.access.authorize import authorise
from bleepstore.s3.access.conditional import delete_condition, may_compare_version
from bleepstore.s3.access.kms import DECRYPT, GENERATE, require_kms
from bleepstore.s3.access.object_lock import requested_lock
from bleepstore.s3.access.replicas import REPLICATE_DELETE, REPLICATE_OBJECT, commit_condition
from bleepstore.s3.parsing import copy_source, replica_headers as source
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.parsing.encryption import key_of, new_object_encryption_headers, written_headers
from bleepstore.s3.parsing.headers import checksum_algorithm, reject_write_offset
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.routing.rule import Needs
from bleepstore.s3.views.common import DELETE_MARKER, VERSION_ID, part_number, require_object
from bleepstore.s3.views.objects import multipart as ordinary_uploads, object as ordinary_objects
from bleepstore.s3.views.objects.writing import acl_in_headers, checksum_headers, new_object, tags_in_header

bp = S3Blueprint("replicas")

OBJECT: Final = "/<bucket>/<key:key>"
NAMES_VERSION: Final = ("versionId",)


@bp.put(OBJECT, action=REPLICATE_OBJECT, parameters=NAMES_VERSION)
def put_object(request: S3Request) -> S3Response:
    headers = request.headers
    origin = Origin(_begin(request), source.modified_ms(headers), source.etag(headers), source.is_migrated(headers))
    reject_write_offset(headers)
    checksum_algorithm(headers)  # called only to reject an unknown algorithm
    new = _new_object(request)
    ciphertext = _ciphertext(request) if source.WRAPPED_KEY in headers else None
    condition = commit_condition(request, origin.version_id)
    stored = replicas.put_object(request.store, request.bucket, new, origin, request.payload, ciphertext, condition)
    request.object_bytes = stored.size_bytes
    described = [*checksum_headers(stored.checksum), *new_object_encryption_headers(request, new)]
    return S3Response(200, [("ETag", f'"{stored.etag}"'), (VERSION_ID, origin.version_id), *described])


@bp.put(OBJECT, action=REPLICATE_OBJECT, needs=Needs.VERSION, parameters=NAMES_VERSION, copies=True)
def copy_object(request: S3Request) -> S3Response:
    """Change the tags, the ACL or the lock of a version."""
    version_id = _begin(request)
    if copy_source.read(request.headers) != (request.bucket.name, request.key, version_id):
        raise source.invalid(request.headers, copy_source.HEADER, "the version that the request changes")
    tags = None if copy_source.copies_tags(request) else tags_in_header(request)
    version, lock = require_object(request), requested_lock(request)
    acl = None if access.is_enforced(request.bucket) else acl_in_headers(request, version.owner_id)
    rights.require_change(request, version, tags, acl, lock or Lock())
    may_read = may_compare_version(request, request.key, version_id)
    if request.headers.beginning_with("x-amz-copy-source-if-") and not may_read:
        raise AccessDenied("A condition on the version also needs the permission s3:GetObjectVersion.")
    conditions.evaluate_copy_source(request.headers.get, version.etag, version.modified_ms)
    condition = delete_condition(request)
    if condition is not None and not condition.holds_for(version):
        raise PreconditionFailed
    replicas.update(request.store, version, tags=tags, acl=acl, lock=lock)
    shown = version if may_read else version._replace(etag="", modified_ms=0, checksum=None)
    document = xml.results.copy_object_result(shown.etag, shown.modified_ms, shown.checksum)
    return xml_response(document, headers={VERSION_ID: version_id})


@bp.delete(OBJECT, action=REPLICATE_DELETE, parameters=NAMES_VERSION)
def delete_object(request: S3Request) -> S3Response:
    version_id = _begin(request)
    if request.headers.get(source.DELETE_MARKER) != "true":
        rights.require(request, "s3:DeleteObjectVersion")
        replicas.check_removal(request.store, request.bucket, request.key, version_id)
        return ordinary_objects.delete_object(request)
    rights.require_marker(request)
    bucket, modified_ms = request.bucket, source.modified_ms(request.headers)
    owner_id, condition = request.principal.id or bucket.owner_id, commit_condition(request, version_id)
    is_migrated = source.is_migrated(request.headers)
    replicas.add_marker(
        request.store, bucket, request.key, version_id, modified_ms, owner_id, condition, is_migrated=is_migrated
    )
    return S3Response(204, [(VERSION_ID, version_id), (DELETE_MARKER, "true")])


@bp.post(OBJECT, subresource="uploads", action=REPLICATE_OBJECT, parameters=NAMES_VERSION)
def create_multipart_upload(request: S3Request) -> S3Response:
    version_id = _begin(request)
    new = _new_object(request)
    quotas.require_room_for_upload(request.store, request.bucket, counted(new.writer, new.owner_id))
    upload = replica_uploads.create_upload(
        request.store,
        request.bucket,
        new,
        version_id,
        request.principal.caller_id,
        _upload_algorithm(request),
        ordinary_uploads.checksum_type(request),
    )
    headers = dict(new_object_encryption_headers(request, new))
    return xml_response(xml.results.initiate_multipart_upload_result(upload), headers=headers)


@bp.put(OBJECT, subresource="uploadId", action=REPLICATE_OBJECT)
def upload_part(request: S3Request) -> S3Response:
    number = part_number(request.query.get("partNumber") or "")
    upload, headers = multipart.require_open(_upload(request)), request.headers
    if upload.encryption is not None and upload.encryption.kind == SSE_C and source.SEAL in headers:
        part = replica_uploads.upload_ciphertext(request.store, upload, number, request.payload, _ciphertext(request))
    else:
        quotas.require_room_for_part(request.store, request.bucket, upload, number, request.payload.size_bytes)
        part, _ = multipart.upload_part(request.store, upload, number, request.payload, key_of(request, upload))
    described = [*checksum_headers(part.checksum, with_type=False), *written_headers(request, upload)]
    return S3Response(200, [("ETag", f'"{part.etag}"'), *described])


@bp.post(OBJECT, subresource="uploadId", action=REPLICATE_OBJECT)
def complete_multipart_upload(request: S3Request) -> S3Response:
    listed = xml.read.read_complete_multipart_upload(
        read_all(request.payload, xml.read.COMPLETE_MAX_BYTES, has_checksum=False)
    )
    upload, headers = _upload(request), request.headers
    require_kms(request, upload, GENERATE, DECRYPT)
    modified_ms, etag = source.modified_ms(headers), source.etag(headers, is_multipart=True)
    origin = Origin(replica_id_of(upload), modified_ms, etag, source.is_migrated(headers))
    stored = replica_uploads.complete_upload(
        request.store,
        request.bucket,
        upload,
        origin,
        [multipart.ListedPart(part.number, part.etag, part.checksums) for part in listed],
        ordinary_uploads.expected_object(request),
        commit_condition(request, origin.version_id),
    )
    request.object_bytes = stored.size_bytes
    document = ordinary_uploads.completion_document(request, stored)
    return xml_response(document, headers={VERSION_ID: origin.version_id, **dict(written_headers(request, upload))})


@bp.delete(OBJECT, subresource="uploadId", action=REPLICATE_OBJECT)
def abort_multipart_upload(request: S3Request) -> S3Response:
    rights.require(request, REPLICATE_OBJECT)  # the pipeline leaves this operation's authorisation to the view
    upload = multipart.require_open(_upload(request, "s3:AbortMultipartUpload"))
    multipart.abort_upload(request.store, upload.bucket, upload.key, upload.upload_id)
    return S3Response(204)


def _admit(request: S3Request) -> None:
    if request.enforces_access and request.principal.is_anonymous:
        raise AccessDenied("Anonymous callers cannot do this. Sign the request.")
    request.is_replica = True


def _begin(request: S3Request) -> str:
    """Check a request that names a version, and return the version's id. Raises: AccessDenied, InvalidArgument."""
    _admit(request)
    # A signature must cover every x-amz- header. Without this one, the holder of a presigned URL could add the others.
    if request.headers.get(source.STATUS) != REPLICA:
        raise source.invalid(request.headers, source.STATUS, REPLICA)
    if "x-minio-source-replication-check" in request.headers:
        raise InvalidRequest("This server does not answer MinIO's trial requests. Nothing has been stored.")
    if request.version_id is None:
        raise InvalidArgument("A replica needs the parameter versionId.", ArgumentName="versionId")
    return request.version_id


def _upload(request: S3Request, ordinary_action: str = "s3:PutObject") -> Upload:
    """Return the replica's upload that the request names. Raises: AccessDenied, NoSuchUpload."""
    _admit(request)
    twin = rights.twin(request, ordinary_action)
    authorise(twin)
    upload_id = request.query.get("uploadId") or ""
    upload = replica_uploads.find_upload(request.store, request.bucket.name, request.key, upload_id)
    for each in (request, twin):
        ordinary_uploads.require_upload(each, upload)
    return upload


def _upload_algorithm(request: S3Request) -> str | None:
    """Return a new upload's checksum algorithm. MinIO sends the object's checksum and its type instead."""
    algorithm = checksum_algorithm(request.headers)
    if algorithm is not None or ordinary_uploads.checksum_type(request) is None:
        return algorithm
    checksum = ordinary_uploads.expected_object(request).checksum
    return None if checksum is None else checksum.algorithm


def _new_object(request: S3Request) -> NewObject:
    if request.headers.beginning_with("x-minio-replication-server-side-encryption-"):
        raise S3NotImplemented("The body is in MinIO's SSE-C format, which this server could never decrypt.")
    rights.require_new_object(request)
    new = new_object(request)
    encryption = source.customer_encryption(request.headers)
    if encryption is None:
        return new
    choose_encryption(request.store, request.bucket, EncryptionSpec(SSE_C))  # raises if the bucket blocks SSE-C
    headers = tuple(header for header in new.attributes.headers if header[0] != BUCKET_KEY)
    # Only the customer's key can unwrap the data key, and ciphertext is stored without it.
    return new._replace(data_key=DataKey(b"", encryption), attributes=new.attributes._replace(headers=headers))


def _ciphertext(request: S3Request) -> Ciphertext:
    return Ciphertext(source.seal(request.headers), source.plain_checksum(request.headers))
