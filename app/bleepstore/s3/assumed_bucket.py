"""Serves a small PUT without first reading its bucket from a remote database (decision 0090).

The request is authorised against the bucket as this worker last saw it, and the commit checks that the bucket is still
the same. No error rests on that assumption: if the bucket has changed, the request starts again with the same body.

A rejected commit has already carried the body to the database's log, or a blob to the disks. Only a body that leaves the
worker encrypted may therefore rely on the assumption: the bucket may demand encryption by now.
"""

from __future__ import annotations

from collections.abc import Callable
from copy import copy
from typing import Final

from bleepstore.core import lookup
from bleepstore.domain.config.names import READ_ONLY, TRASH
from bleepstore.domain.errors import NoSuchBucket, S3Error
from bleepstore.domain.types import Bucket, Lookup
from bleepstore.s3.parsing.body import RequestPayload
from bleepstore.s3.parsing.encryption import chosen_encryption
from bleepstore.s3.parsing.headers import requests_extraction
from bleepstore.s3.request import S3Request, S3Response

BODY_MAX_BYTES: Final = 16_384  # beside a larger body, the read of the bucket hardly counts


def attempt(request: S3Request, bucket: Bucket, serve: Callable[[S3Request], S3Response]) -> S3Response | None:
    """Call `serve` for a PutObject, assuming `bucket`. Return None if the caller must serve `request` as usual."""
    payload = request.make_payload()
    if not isinstance(payload, RequestPayload) or not _is_one_small_commit(request, payload):
        return None
    assuming = copy(request)
    assuming.looked_up = Lookup(bucket, None)
    # A read-only bucket may write through to its origin, which changes before any commit checks the assumption. A
    # trash is written before that commit too.
    if (
        READ_ONLY in bucket.documents
        or TRASH in bucket.documents
        or (payload.size_bytes and not _is_encrypted(assuming))
    ):
        return None
    request.make_payload = assuming.make_payload = payload.repeatable()
    token = lookup.ASSUMED_BUCKET.set(bucket)
    try:
        return serve(assuming)
    except lookup.OutcomeUnknown, lookup.MetadataUnavailable:
        raise  # no setting causes these, and a commit that may have succeeded must not be repeated (I9)
    except Exception:
        if _is_current(request, bucket):
            raise
        return None
    finally:
        lookup.ASSUMED_BUCKET.reset(token)


def _is_one_small_commit(request: S3Request, payload: RequestPayload) -> bool:
    """Exclude replicas, appends and archives, which can succeed without a commit that checks the bucket."""
    if request.rule.action != "s3:PutObject" or not request.headers.is_ordinary or requests_extraction(request.headers):
        return False
    try:
        return payload.size_bytes is not None and payload.size_bytes <= BODY_MAX_BYTES
    except S3Error:
        return False


def _is_encrypted(request: S3Request) -> bool:
    try:
        return chosen_encryption(request) is not None
    except S3Error:
        return False


def _is_current(request: S3Request, bucket: Bucket) -> bool:
    try:
        return lookup.bucket(request.store, bucket.name).generation == bucket.generation
    except NoSuchBucket:
        return False
