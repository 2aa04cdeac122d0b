"""Put, Get, List and Delete for a bucket's inventory, analytics and metrics configurations."""

from __future__ import annotations

from base64 import b64decode, urlsafe_b64encode
from dataclasses import replace
from functools import partial
from typing import Final

from bleepstore.domain.config.reports import PAGE_MAX, Kind
from bleepstore.domain.errors import AccessDenied, InvalidArgument
from bleepstore.domain.types import Bucket, Version
from bleepstore.jobs.reports import configurations
from bleepstore.s3.access.authorize import reauthorise
from bleepstore.s3.access.log_target import may_deliver
from bleepstore.s3.parsing.body import read_all
from bleepstore.s3.request import S3Request, S3Response, xml_response
from bleepstore.s3.xml import CONFIGURATION_MAX_BYTES, reports as xml

_SERVICE: Final = "s3.amazonaws.com"  # the principal that writes reports at AWS


def _get(request: S3Request) -> S3Response:
    kind = Kind(request.rule.subresource)
    if "id" in request.query:
        return xml_response(xml.configuration(kind, configurations.get(request.bucket, kind, _id(request))))
    token = request.query.get("continuation-token")
    after = _id_in(token or "")
    remaining = [each for each in configurations.of(request.bucket, kind) if each.id > after]
    page = remaining[:PAGE_MAX]
    next_token = urlsafe_b64encode(page[-1].id.encode()).decode() if len(remaining) > PAGE_MAX else None
    return xml_response(xml.listing(kind, page, token, next_token))


def _put(request: S3Request) -> S3Response:
    kind = Kind(request.rule.subresource)
    new = xml.read_configuration(kind, read_all(request.payload, CONFIGURATION_MAX_BYTES))
    id_ = _id(request)
    if new.id != id_:
        raise InvalidArgument.about("id", id_, "The document's Id differs from the id in the URL.")
    request.late_fields = new.fields
    reauthorise(request)
    if new.destination is not None:
        new = replace(new, writer=request.principal.writer_id)
    configurations.put(request.store, request.bucket, kind, new, partial(_permit, request))
    return S3Response(200)


def _delete(request: S3Request) -> S3Response:
    configurations.delete(request.store, request.bucket, Kind(request.rule.subresource), _id(request))
    return S3Response(204)


def _id(request: S3Request) -> str:
    id_ = request.query.get("id")
    if not id_:
        raise InvalidArgument.about("id", "", "This operation needs the id parameter.")
    return id_


def _id_in(token: str) -> str:
    try:
        return b64decode(token, b"-_", validate=True).decode("ascii")
    except ValueError:
        raise InvalidArgument.about(
            "continuation-token", token, "The continuation token provided is incorrect"
        ) from None


def _permit(request: S3Request, destination: Bucket, example: Version) -> None:
    if not may_deliver(request, destination, example, _SERVICE, overwrites=True):
        raise AccessDenied(
            f"To send reports to the bucket {destination.name}, you need s3:PutObject on the destination prefix, or "
            f"the bucket's policy must allow it for the service {_SERVICE}."
        )


VIEWS: Final = {"GET": _get, "PUT": _put, "DELETE": _delete}
