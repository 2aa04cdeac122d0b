"""Converts between Werkzeug's HTTP errors, S3's errors and Flask's responses."""

from __future__ import annotations

import flask
from werkzeug.exceptions import HTTPException

from bleepstore.domain.errors import AccessDenied, InternalError, S3Error
from bleepstore.domain.names import new_request_id
from bleepstore.s3.error_responses import render_error
from bleepstore.s3.wsgi_adapter import incoming_of


def s3_error_of(error: HTTPException) -> S3Error | None:
    """Return the S3 error for an `abort(…)`, with the same status. Return None for a redirect or a given response."""
    if error.response is not None or error.code is None or error.code < 400:
        return None
    headers = tuple(each for each in error.get_headers() if each[0].lower() != "content-type")
    message = None if error.description == type(error).description else str(error.description)
    if known := {403: AccessDenied, 500: InternalError}.get(error.code):
        return known(message, headers=headers)
    converted = S3Error(message or error.name, headers=headers)
    vars(converted).update(status=error.code, code="".join(filter(str.isalnum, error.name)))
    return converted


def plain_error_response(error: S3Error) -> flask.Response:
    """Return the response to an S3 error in a request that is not for S3, such as a health probe."""
    rendered = render_error(error, incoming_of(flask.request.environ, reads_body=False), new_request_id(), "")
    assert isinstance(rendered.body, bytes)
    return flask.Response(rendered.body, rendered.status, rendered.headers)
