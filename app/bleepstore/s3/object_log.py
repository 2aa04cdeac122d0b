"""Records the objects of a request that has several, such as DeleteObjects, in the audit log and in access logs."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from typing import TYPE_CHECKING

from bleepstore.core import lookup
from bleepstore.domain.config.names import ACCESS_LOG
from bleepstore.domain.errors import S3Error
from bleepstore.domain.object_records import READ, ObjectRecord
from bleepstore.domain.types import Bucket, Lookup, Version
from bleepstore.s3.access import sources
from bleepstore.s3.request import S3Request
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.s3 import access_logs
else:
    access_logs = LazyModule("bleepstore.s3.access_logs")


def record(
    request: S3Request, bucket: Bucket, event: str, records: Iterable[ObjectRecord], logged_as: str = ""
) -> None:
    """`logged_as` is the operation's name in access logs, if AWS has one. Without a log, `records` is not read."""
    if logged_as and ACCESS_LOG in bucket.documents:
        records = list(records)
        access_logs.log_objects(request, bucket, logged_as, event, records)
    if (audit := request.store.audit) is not None:
        audit.objects(event, request.operation_name, bucket.name, records, request, request.via)


def of_read(bucket: Bucket, version: Version) -> ObjectRecord:
    return ObjectRecord(version.key, version.version_id if bucket.versioning else None, None, version.size_bytes)


def look_up_source(request: S3Request, bucket: str, key: str, version_id: str | None) -> Lookup:
    """Call `sources.look_up_source`, and record the read."""
    name = "REST.COPY.PART_GET" if request.rule.operation == "UploadPartCopy" else "REST.COPY.OBJECT_GET"
    try:
        found = sources.look_up_source(request, bucket, key, version_id)
    except S3Error as error:
        with suppress(S3Error):
            record(request, lookup.bucket(request.store, bucket), READ, [ObjectRecord(key, version_id, error)], name)
        raise
    assert found.version is not None
    record(request, found.bucket, READ, [of_read(found.bucket, found.version)], name)
    return found
