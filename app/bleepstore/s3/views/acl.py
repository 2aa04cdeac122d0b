"""Reads the ACL of a PutBucketAcl or PutObjectAcl request, from either the headers or the body."""

from __future__ import annotations

from bleepstore.domain.acl import Acl
from bleepstore.domain.errors import MissingSecurityHeader, UnexpectedContent
from bleepstore.s3 import xml
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.parsing.headers import acl_from_headers
from bleepstore.s3.request import S3Request


def requested_acl(request: S3Request, owner_id: str) -> Acl:
    """Return the ACL that a `PUT ?acl` request sets on a bucket or object owned by `owner_id`.

    The request must give the ACL either in its headers or in its body.

    Raises:
        UnexpectedContent: the request has both ACL headers and a body.
        MissingSecurityHeader: the request has no ACL headers and no body.
        InvalidRequest: the headers give both a canned ACL and explicit grants, or too many grants.
        MalformedACLError, InvalidArgument, UnresolvableGrantByEmailAddress: the ACL is invalid.
    """
    in_headers = acl_from_headers(request.headers, owner_id, request.bucket.owner_id, request.store.directory)
    body = read_all(request.payload, xml.CONFIGURATION_MAX_BYTES)
    if in_headers is not None:
        if body:
            raise UnexpectedContent
        return in_headers
    if not body:
        raise MissingSecurityHeader(MissingHeaderName="x-amz-acl")
    return xml.read.read_acl(body)
