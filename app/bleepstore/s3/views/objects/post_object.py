"""PostObject: uploads from an HTML form. The signature covers the form's `policy` field."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING
from urllib.parse import quote, urlencode, urlsplit

from bleepstore.auth import post_policy
from bleepstore.auth.public_secret import PublicSecret
from bleepstore.auth.signature_parser import missing_field
from bleepstore.core import last_use
from bleepstore.core.objects import write as objects
from bleepstore.domain.errors import InvalidArgument, S3NotImplemented
from bleepstore.domain.names import check_key, shown
from bleepstore.domain.principals import Principal
from bleepstore.domain.tags import OBJECT_TAGS_MAX
from bleepstore.s3 import slashes, xml
from bleepstore.s3.access.authorize import authorise
from bleepstore.s3.parsing.body import expected_in
from bleepstore.s3.parsing.encryption import new_object_encryption_headers
from bleepstore.s3.parsing.headers import reject_write_offset
from bleepstore.s3.request import Headers, Query, S3Request, S3Response, xml_response
from bleepstore.s3.routing.blueprint import S3Blueprint
from bleepstore.s3.views.objects.writing import checksum_headers, new_object, version_id_header

if TYPE_CHECKING:
    from bleepstore.s3.parsing.form import Form

bp = S3Blueprint("post_object")

_FILENAME = "${filename}"
_FAN_OUT = "x-minio-fanout-list"
_HEADER_FIELDS = frozenset(
    {
        "cache-control", "content-disposition", "content-encoding", "content-language", "content-md5", "content-type",
        "expires",
    }
)  # fmt: skip
_SIGNATURE_FIELDS = frozenset(
    {"x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-security-token", "x-amz-signature"}
)
# Form fields that bucket policies can test, like the query parameters of a presigned URL.
_POLICY_QUERY_FIELDS = ("X-Amz-Algorithm", "X-Amz-Date")
_STATUSES = {"200": 200, "201": 201, "204": 204}


@bp.post("/<bucket>", action="s3:PutObject")
def post_object(request: S3Request) -> S3Response:
    from bleepstore.s3.parsing.form import read_form  # it loads Werkzeug, and most servers get no forms

    form = read_form(request.payload, request.headers.get("content-type"))
    fields = form.fields
    if fields.get(_FAN_OUT):
        raise S3NotImplemented(f"The field {_FAN_OUT} is not implemented. Upload one object, and copy it.")
    fields["key"] = key = _key(form)
    principal = _authenticate(request, form)
    request.posted = (principal, key)
    posted = replace(
        request,
        target=request.target._replace(key=key),
        query=Query((name, fields[name.lower()]) for name in _POLICY_QUERY_FIELDS if name.lower() in fields),
        headers=_headers(request, fields),
        principal=principal,
        is_signed=not principal.is_anonymous,
    )
    slashes.apply(posted)  # the form's policy has tested the key as it was sent
    request.posted = (principal, posted.key)
    authorise(posted)
    if request.on_authorised is not None:
        request.on_authorised(posted)
    request.response_headers = posted.response_headers
    check_key(posted.key)
    reject_write_offset(posted.headers)
    form.file.expected = expected_in(posted.headers)
    new = new_object(posted)
    stored = objects.put_object(request.store, new, form.file, None)
    request.object_bytes = stored.size_bytes
    headers = [
        ("ETag", f'"{stored.etag}"'), *checksum_headers(stored.checksum), *version_id_header(stored.published),
        *new_object_encryption_headers(posted, new),
    ]  # fmt: skip
    return _response(posted, fields, stored.etag, headers)


def _key(form: Form) -> str:
    key = form.fields.get("key")
    if not key:
        raise missing_field("key")
    # Some browsers send the whole path of the file.
    return key.replace(_FILENAME, form.filename.replace("\\", "/").rpartition("/")[2])


def _authenticate(request: S3Request, form: Form) -> Principal:
    """Verify the form's signature, check its fields against its POST policy, and return the signer.

    A form without a `policy` field is unsigned. In that case, return the principal of the HTTP request itself.
    """
    fields = form.fields
    if not fields.get("policy"):
        if "x-amz-signature" in fields or "signature" in fields:
            raise missing_field("policy")
        return request.principal
    if request.authenticate_form is None:
        raise InvalidArgument("This server does not accept signed forms.", ArgumentName="policy")
    principal = request.authenticate_form(fields)
    last_use.note(request.store, principal.subject, "s3")
    request.store.features[PublicSecret].require_direct(principal, request.headers.values)
    lengths = post_policy.check(
        fields["policy"], {**fields, "bucket": request.bucket.name}, request.store.form_clock_s()
    )
    form.file.limit(*lengths)
    return principal


def _headers(request: S3Request, fields: Mapping[str, str]) -> Headers:
    """Convert the form's fields to PutObject headers, and add the request's own Host, User-Agent and Referer."""
    items = [(name, request.headers.get(name) or "") for name in ("host", "user-agent", "referer")]
    for name, value in fields.items():
        if name == "acl":
            items.append(("x-amz-acl", value))
        elif name == "tagging" and value.strip():
            tags = xml.read.read_tagging(value.encode(), OBJECT_TAGS_MAX)
            items.append(("x-amz-tagging", urlencode(tags, quote_via=quote)))
        elif name in _HEADER_FIELDS or (name.startswith("x-amz-") and name not in _SIGNATURE_FIELDS):
            items.append((name, value))
    return Headers((name, _header_value(name, value)) for name, value in items).without_unset()


def _header_value(name: str, value: str) -> str:
    """Convert a form field's value to a header value, by encoding it as UTF-8 and decoding the bytes as latin-1.

    Raises: InvalidArgument for control characters, because the value may later be sent in a response header.
    """
    if any(char < " " or char == "\x7f" for char in value if char != "\t"):
        raise InvalidArgument("The field contains control characters.", ArgumentName=shown(name))
    return value.encode().decode("latin-1")


def _response(posted: S3Request, fields: Mapping[str, str], etag: str, headers: list[tuple[str, str]]) -> S3Response:
    scheme = "https" if posted.is_secure else "http"
    path = f"{posted.target.raw_path.rstrip('/')}/{quote(posted.key)}"
    location = f"{scheme}://{posted.headers.get('host') or ''}{path}"
    redirect = _redirect(fields.get("success_action_redirect") or fields.get("redirect"), posted, etag)
    if redirect is not None:
        return S3Response(303, [("Location", redirect), *headers])
    status = _STATUSES.get(fields.get("success_action_status", ""), 204)
    headers.append(("Location", location))
    if status != 201:
        return S3Response(status, headers)
    document = xml.results.post_response(location, posted.bucket.name, posted.key, etag)
    return xml_response(document, 201, dict(headers))


def _redirect(target: str | None, posted: S3Request, etag: str) -> str | None:
    """Return the URL to redirect the browser to, with the new object's bucket, key and ETag as parameters.

    Return None if `target` is missing or is not an http or https URL. AWS also ignores such a target.
    """
    if not target or not target.isascii() or not target.isprintable() or " " in target:
        return None
    try:
        parts = urlsplit(target)
    except ValueError:
        return None
    if parts.scheme not in ("http", "https") or not parts.netloc:
        return None
    added = urlencode({"bucket": posted.bucket.name, "key": posted.key, "etag": f'"{etag}"'}, quote_via=quote)
    return parts._replace(query=f"{parts.query}&{added}" if parts.query else added).geturl()
