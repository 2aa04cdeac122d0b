"""Serve buckets as websites: GET and HEAD for browsers, without signatures.

Pages are read as an anonymous GetObject or HeadObject reads them, by the same authorisation and the same views. So a
website never shows what the S3 port would refuse, and its bytes are sent the same way. Source: specs/websites.md.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, Final, NoReturn

from bleepstore.core import lookup
from bleepstore.core.buckets import website
from bleepstore.core.store import Store
from bleepstore.domain.config import cors
from bleepstore.domain.config.website import Configuration, Redirect, Visited, location
from bleepstore.domain.errors import (
    InternalError,
    InvalidRange,
    MethodNotAllowed,
    NoSuchBucket,
    NoSuchWebsiteConfiguration,
    NotModified,
    PreconditionFailed,
    S3Error,
)
from bleepstore.domain.names import HOST_ID, bucket_of_host, check_key, new_request_id
from bleepstore.domain.principals import ANONYMOUS
from bleepstore.domain.types import Bucket, FileSpan
from bleepstore.s3 import access_logs
from bleepstore.s3.access.authorize import authorise
from bleepstore.s3.outcome import Counts, Ending, Handled, Recorder
from bleepstore.s3.pipeline import Settings
from bleepstore.s3.request import Headers, Query, S3Request, S3Response, Target
from bleepstore.s3.response import SentBody, start_line
from bleepstore.s3.routing.service_paths import LISTENER, WEBSITE
from bleepstore.s3.routing.target import parse_target
from bleepstore.s3.views.object import bp as object_blueprint
from bleepstore.s3.web.cors_headers import VARY, Page
from bleepstore.s3.web.error_page import error_page

OPERATIONS: Final = {"GET": "GetWebsiteObject", "HEAD": "HeadWebsiteObject"}  # in metrics and logs

_READS = {rule.method: rule for rule in object_blueprint.rules if rule.operation in ("GetObject", "HeadObject")}
_NO_QUERY = Query(())
# The client's conditions and ranges are about the page that it asked for, not about the error document.
_ABOUT_PAGE = frozenset({"if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "if-range", "range"})
_ANSWERS_TO_CONDITIONS = (NotModified, PreconditionFailed, InvalidRange)
_ANY_DOMAIN = "site"

_log = logging.getLogger("bleepstore.s3")


@dataclass(frozen=True, slots=True)
class _Visit:
    """One request for a website.

    `visited.key` is what the path says. If it is empty or ends with a slash, it stands for an index document.
    """

    raw_target: str
    raw_path: str
    headers: Headers
    visited: Visited
    outcome: Handled
    protocols: access_logs.Protocols
    is_secure: bool


class Websites:
    """The websites of all buckets that have one. The arguments are those of `Pipeline`."""

    def __init__(self, store: Store, settings: Settings, record: Recorder, counts: Counts | None = None) -> None:
        self._store = store
        self._domains = settings.website_domains
        self._record = record
        self._counts = counts
        self._proxies = settings.proxies
        self._enforces_access = settings.enforces_access
        self._reads_traces = settings.traces

    def bucket_of(self, environ: dict[str, Any]) -> str | None:
        """Return the bucket whose website a request is for, or None if it is not for a website.

        On the websites' own port every request is for one. A host there that is not below a base domain is the name of
        a bucket as a whole.
        """
        listener = environ.get(LISTENER)
        if listener and listener != WEBSITE:
            return None
        host: str = environ.get("HTTP_HOST", "")
        bucket = bucket_of_host(host, self._domains)
        if bucket is None and listener:
            return host.partition(":")[0].lower().rstrip(".")
        return bucket

    def serve(self, bucket: str, environ: dict[str, Any], start_response: Callable[..., Any]) -> Iterable[bytes]:
        """Answer a WSGI request of our server for the website of a bucket."""
        answer, ending = self._handle(bucket, environ)
        start_response(*start_line(answer))
        return SentBody(answer, ending, ending.begin)

    def _handle(self, bucket: str, environ: dict[str, Any]) -> tuple[S3Response, Ending]:
        method, headers = environ["REQUEST_METHOD"], environ["bleepstore.fields"]
        peer, is_secure = environ.get("REMOTE_ADDR", ""), environ.get("wsgi.url_scheme") == "https"
        client = peer
        if self._proxies is not None:
            client = self._proxies.client(headers, peer)
            is_secure = self._proxies.is_secure(headers, peer, is_secure=is_secure)
        outcome = Handled(new_request_id(), method, OPERATIONS.get(method, "Unknown"), bucket, remote_address=client)
        if self._reads_traces:
            outcome.traceparent = headers.get("traceparent") or ""
        ending = Ending(outcome, self._counts, self._record)
        page = Page(method, headers) if headers.get("origin") else None
        try:
            try:
                response = self._answer(environ, outcome, page, is_secure=is_secure)
            except S3Error as error:
                response = _refusal(error, outcome)
        except Exception:
            _log.exception("request.failed", extra={"request_id": outcome.request_id})
            response = _refusal(InternalError(), outcome)
        if page is not None:
            page.allow(response)
        outcome.status = response.status
        _complete(response, outcome)
        return response, ending

    def _answer(self, environ: dict[str, Any], outcome: Handled, page: Page | None, *, is_secure: bool) -> S3Response:
        method, bucket_name, raw_target = outcome.method, outcome.bucket, environ["bleepstore.target"]
        if method not in _READS:
            raise MethodNotAllowed(headers=(("Allow", "GET, HEAD"),), Method=method, ResourceType="WEBSITE")
        if not bucket_name:
            raise NoSuchBucket
        # The query never changes what is read. It is not decoded, because a page may take any text there.
        path = raw_target.partition("?")[0]
        target, _ = parse_target(path, f"{bucket_name}.{_ANY_DOMAIN}", (_ANY_DOMAIN,))
        key = outcome.key = target.key or ""
        scheme = "https" if is_secure else "http"
        visited = Visited(scheme, environ.get("HTTP_HOST", ""), key, environ.get("QUERY_STRING", ""))
        protocols = environ.get("bleepstore.protocols", access_logs.PLAIN[1])
        visit = _Visit(
            raw_target, target.raw_path, environ["bleepstore.fields"], visited, outcome, protocols, is_secure
        )
        bucket = lookup.bucket(self._store, bucket_name)
        outcome.has_bucket = True
        self._log_access(visit, bucket)
        if page is not None:
            page.enter(bucket)
        configuration = website.configuration(bucket)
        if configuration is None:
            raise NoSuchWebsiteConfiguration(BucketName=bucket_name)
        response = self._visit(visit, configuration)
        if page is None and cors.DOCUMENT in bucket.documents:
            response.headers.append(VARY)
        return response

    def _log_access(self, visit: _Visit, bucket: Bucket, request: S3Request | None = None) -> None:
        if access_logs.DOCUMENT in bucket.documents:
            visit.outcome.access_log = access_logs.describe(
                bucket, visit.raw_target, visit.headers, self._store, request, visit.protocols
            )

    def _visit(self, visit: _Visit, configuration: Configuration) -> S3Response:
        if configuration.everything is not None:
            return _moved(configuration.everything, visit.visited)
        asked = visit.visited.key
        rule = configuration.rule_for(asked)
        if rule is not None:
            return _moved(rule.redirect, visit.visited, rule.key_prefix)
        is_directory = not asked or asked.endswith("/")
        key = visit.outcome.key = asked + configuration.index_suffix if is_directory else asked
        try:
            request = self._request(visit, key, visit.headers)
            self._log_access(visit, request.bucket, request)
            if request.version is not None and request.version.attributes.website_redirect is not None:
                return S3Response(301, [("Location", request.version.attributes.website_redirect)])
            response: S3Response = request.rule.view(request)
            return response
        except _ANSWERS_TO_CONDITIONS:
            raise
        except S3Error as error:
            if not is_directory and error.status < 500 and self._has(visit, f"{key}/{configuration.index_suffix}"):
                return _moved(Redirect(status=302), visit.visited._replace(key=f"{key}/"))
            rule = configuration.rule_for(asked, error.status)
            if rule is not None:
                return _moved(rule.redirect, visit.visited, rule.key_prefix)
            if configuration.error_key is None or error.status >= 500:
                raise
            return self._error_document(visit, configuration.error_key, error)

    def _request(self, visit: _Visit, key: str, headers: Headers) -> S3Request:
        """Return an authorised anonymous request for an object. Raises: as GetObject."""
        check_key(key)
        outcome = visit.outcome
        found = lookup.version(self._store, outcome.bucket, key, None, with_bytes=outcome.method == "GET")
        request = S3Request(
            outcome.method,
            Target(visit.raw_path, "", outcome.bucket, key),
            _NO_QUERY,
            headers,
            _no_payload,
            ANONYMOUS,
            outcome.request_id,
            _READS[outcome.method],
            self._store,
            remote_address=outcome.remote_address,
            is_secure=visit.is_secure,
            looked_up=found,
            enforces_access=self._enforces_access,
        )
        authorise(request)
        return request

    def _has(self, visit: _Visit, key: str) -> bool:
        """Return whether an object exists that everybody may read."""
        try:
            version = self._request(visit, key, visit.headers).version
        except S3Error as error:
            if error.status >= 500:
                raise
            return False
        return version is not None and not version.is_delete_marker

    def _error_document(self, visit: _Visit, key: str, error: S3Error) -> S3Response:
        """Return the site's own page for an error, with the error's status; ours if it cannot be read."""
        headers = visit.headers
        if not headers.asks_for_all:
            headers = Headers((name, value) for name, value in headers if name not in _ABOUT_PAGE)
        try:
            request = self._request(visit, key, headers)
            response: S3Response = request.rule.view(request)
        except S3Error as other:
            if other.status >= 500:
                raise
            error.fields["ErrorDocument"] = f"{key}: {other.message}"
            raise error from None
        visit.outcome.code = error.code
        response.status = error.status
        # Whatever the page says of itself is not about the address at which it was seen.
        described = [item for item in response.headers if item[0] not in ("ETag", "Last-Modified", "Accept-Ranges")]
        response.headers = [*_headers_of(error), *described]
        return response


def _no_payload() -> NoReturn:
    raise InternalError


def _moved(redirect: Redirect, visited: Visited, matched_prefix: str | None = None) -> S3Response:
    return S3Response(redirect.status or 301, [("Location", location(redirect, visited, matched_prefix or ""))])


def _refusal(error: S3Error, outcome: Handled) -> S3Response:
    outcome.code = error.code
    if error.status == 304:
        return S3Response(304, list(error.headers))
    headers = [*_headers_of(error), ("Content-Type", "text/html; charset=utf-8")]
    return S3Response(error.status, headers, error_page(error, outcome.request_id))


def _headers_of(error: S3Error) -> list[tuple[str, str]]:
    return [*error.headers, ("x-amz-error-code", error.code), ("x-amz-error-message", error.default)]


def _complete(response: S3Response, outcome: Handled) -> None:
    """Add the ids and the length that every answer has, and drop the body of HEAD."""
    response.headers += [("x-amz-request-id", outcome.request_id), ("x-amz-id-2", HOST_ID)]
    if response.content_length is None:
        body = response.body
        response.content_length = body.length if isinstance(body, FileSpan) else len(body)  # type: ignore[arg-type]
    if outcome.method == "HEAD":
        response.body = b""
