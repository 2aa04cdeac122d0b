"""Serves buckets as static websites, for unsigned GET and HEAD requests from browsers.

Each page is read as an anonymous GetObject or HeadObject request, through the same authorisation and views as in the S3
API. A website therefore never exposes an object that the S3 API would deny, and both use the same code to send object
data. Source: specs/websites.md.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final, NoReturn

from bleepstore.core import lookup
from bleepstore.core.buckets import website
from bleepstore.core.buckets.slashes import resolve
from bleepstore.core.store import Store
from bleepstore.domain import slashes
from bleepstore.domain.config import cors
from bleepstore.domain.config.access_logs import DOCUMENT as LOGGING_DOCUMENT
from bleepstore.domain.config.names import METRICS
from bleepstore.domain.config.website import Configuration, Redirect, RequestedUrl, location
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
from bleepstore.domain.names import bucket_of_host, check_key, new_request_id
from bleepstore.domain.principals import ANONYMOUS
from bleepstore.domain.types import Bucket
from bleepstore.s3 import access_logs, request_filters
from bleepstore.s3.access.authorize import authorise
from bleepstore.s3.error_responses import unless_unknown
from bleepstore.s3.outcome import PLAIN, Outcome, Protocols, Recorder, RequestTracker
from bleepstore.s3.request import Headers, Query, S3Request, S3Response, Target
from bleepstore.s3.response import VARY, finalise
from bleepstore.s3.routing.service_paths import LISTENER, WEBSITE
from bleepstore.s3.routing.target import parse_target
from bleepstore.s3.settings import Settings
from bleepstore.s3.slashes import stored_key
from bleepstore.s3.views.objects.object import bp as object_blueprint
from bleepstore.s3.web.cors_headers import CrossOriginRequest
from bleepstore.s3.web.error_page import error_page
from bleepstore.s3.wsgi_adapter import incoming_of, respond

if TYPE_CHECKING:
    from bleepstore.observe.metrics.requests import RequestCounts

OPERATIONS: Final = {"GET": "GetWebsiteObject", "HEAD": "HeadWebsiteObject"}  # the names in metrics and logs

_READS = {rule.method: rule for rule in object_blueprint.rules if rule.operation in ("GetObject", "HeadObject")}
_NO_QUERY = Query(())
# Conditions and ranges apply to the requested page, so these headers are removed when reading the error document.
_PAGE_CONDITIONS = frozenset(
    {"if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "if-range", "range"}
)
_CONDITION_ERRORS = (NotModified, PreconditionFailed, InvalidRange)
_ANY_DOMAIN = "site"

OnAuthorised = Callable[[S3Request], None] | None

_log = logging.getLogger("bleepstore.s3")


@dataclass(frozen=True, slots=True)
class _Visit:
    """One request to a bucket's website.

    The field `visited` is the requested URL, and `visited.key` is the object key from its path. A key that is empty or
    ends with a slash refers to an index document.
    """

    raw_target: str
    raw_path: str
    headers: Headers
    visited: RequestedUrl
    outcome: Outcome
    protocols: Protocols
    is_secure: bool
    on_authorised: OnAuthorised


class Websites:
    """Serves static websites from the buckets that have a website configuration.

    The constructor's arguments have the same meaning as in `Pipeline`, the class that serves S3 API requests.
    """

    def __init__(self, store: Store, settings: Settings, record: Recorder, counts: RequestCounts | None = None) -> None:
        self._store = store
        self._domains = settings.website_domains
        self._record = record
        self._counts = counts
        self._proxies = settings.proxies
        self._enforces_access = settings.enforces_access
        self._reads_traces = settings.traces

    def bucket_of(self, environ: dict[str, Any]) -> str | None:
        """Return the name of the bucket whose website the request is for, or None if it is not a website request.

        If the host is BUCKET.DOMAIN for one of the configured website domains, the result is BUCKET. If the request has
        any other host but arrived on the dedicated website port, the whole host name is the bucket name.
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
        """Handle a WSGI request for a bucket's website."""
        return respond(*self.handle(bucket, environ), environ, start_response)

    def handle(
        self, bucket: str, environ: dict[str, Any], on_authorised: OnAuthorised = None
    ) -> tuple[S3Response, RequestTracker]:
        """Do what `Pipeline.handle` does. `on_authorised` is called for each object that the page needs."""
        method, headers = environ["REQUEST_METHOD"], environ["bleepstore.fields"]
        peer, is_secure = environ.get("REMOTE_ADDR", ""), environ.get("wsgi.url_scheme") == "https"
        client = peer
        if self._proxies is not None:
            client = self._proxies.client(headers, peer)
            is_secure = self._proxies.is_secure(headers, peer, is_secure=is_secure)
        outcome = Outcome(new_request_id(), method, OPERATIONS.get(method, "Unknown"), bucket, remote_address=client)
        if self._reads_traces:
            outcome.traceparent = headers.get("traceparent") or ""
        outcome.incoming = incoming_of(environ, reads_body=False)
        tracker = RequestTracker(outcome, self._counts, self._record)
        page = CrossOriginRequest(method, headers) if headers.get("origin") else None
        try:
            try:
                response = self._dispatch(environ, outcome, page, on_authorised, is_secure=is_secure)
            except S3Error as error:
                response = _error_response(unless_unknown(error, self._store), outcome)
        except Exception:
            _log.exception("request.failed", extra={"request_id": outcome.request_id})
            response = _error_response(InternalError(), outcome)
        if page is not None:
            page.allow(response)
        outcome.status = response.status
        finalise(response, method, outcome.request_id)
        return response, tracker

    def _dispatch(
        self,
        environ: dict[str, Any],
        outcome: Outcome,
        page: CrossOriginRequest | None,
        on_authorised: OnAuthorised,
        *,
        is_secure: bool,
    ) -> S3Response:
        method, bucket_name, raw_target = outcome.method, outcome.bucket, environ["bleepstore.target"]
        self._store.mode.admit_caller(ANONYMOUS)
        if method not in _READS:
            raise MethodNotAllowed(headers=(("Allow", "GET, HEAD"),), Method=method, ResourceType="WEBSITE")
        if not bucket_name:
            raise NoSuchBucket
        # The query never affects which object is read. It is not decoded, because a page may put anything in it.
        path = raw_target.partition("?")[0]
        target, _ = parse_target(path, f"{bucket_name}.{_ANY_DOMAIN}", (_ANY_DOMAIN,))
        key = outcome.key = target.key or ""
        scheme = "https" if is_secure else "http"
        visited = RequestedUrl(scheme, environ.get("HTTP_HOST", ""), key, environ.get("QUERY_STRING", ""))
        protocols = environ.get("bleepstore.protocols", PLAIN[1])
        visit = _Visit(
            raw_target=raw_target, raw_path=target.raw_path, headers=environ["bleepstore.fields"], visited=visited,
            outcome=outcome, protocols=protocols, is_secure=is_secure, on_authorised=on_authorised,
        )  # fmt: skip
        bucket = lookup.bucket(self._store, bucket_name)
        outcome.has_bucket = True
        if slashes.affects(bucket, key):  # before the routing rules, which test its prefix
            outcome.key = resolve(self._store, bucket, key) or key.lstrip("/")
            visit = replace(visit, visited=visited._replace(key=outcome.key))
        self._observe(visit, bucket)
        if page is not None:
            page.enter(bucket)
        configuration = website.configuration(bucket)
        if configuration is None:
            raise NoSuchWebsiteConfiguration(BucketName=bucket_name)
        response = self._visit(visit, configuration)
        if page is None and cors.DOCUMENT in bucket.documents:
            response.headers.append(VARY)
        return response

    def _observe(self, visit: _Visit, bucket: Bucket, request: S3Request | None = None) -> None:
        if LOGGING_DOCUMENT in bucket.documents:
            visit.outcome.access_log = access_logs.describe(
                bucket, visit.raw_target, visit.headers, self._store, request, visit.protocols
            )
        if METRICS in bucket.documents:
            visit.outcome.filters = request_filters.matcher(bucket, request)

    def _visit(self, visit: _Visit, configuration: Configuration) -> S3Response:
        if configuration.everything is not None:
            return _redirect(configuration.everything, visit.visited)
        asked = visit.visited.key
        rule = configuration.rule_for(asked)
        if rule is not None:
            return _redirect(rule.redirect, visit.visited, rule.key_prefix)
        is_directory = not asked or asked.endswith("/")
        key = visit.outcome.key = asked + configuration.index_suffix if is_directory else asked
        try:
            request = self._request(visit, key, visit.headers)
            self._observe(visit, request.bucket, request)
            if request.version is not None and request.version.attributes.website_redirect is not None:
                return S3Response(301, [("Location", request.version.attributes.website_redirect)])
            response: S3Response = request.rule.view(request)
            return response
        except _CONDITION_ERRORS:
            raise
        except S3Error as error:
            if (
                not is_directory
                and error.status < 500
                and self._is_public(visit, f"{key}/{configuration.index_suffix}")
            ):
                return _redirect(Redirect(status=302), visit.visited._replace(key=f"{key}/"))
            rule = configuration.rule_for(asked, error.status)
            if rule is not None:
                return _redirect(rule.redirect, visit.visited, rule.key_prefix)
            if configuration.error_key is None or error.status >= 500:
                raise
            return self._error_document(visit, configuration.error_key, error)

    def _request(self, visit: _Visit, key: str, headers: Headers) -> S3Request:
        """Build and authorise an anonymous request for an object. Raises: the errors of GetObject."""
        check_key(key)
        outcome = visit.outcome
        found = lookup.version(self._store, outcome.bucket, key, None, with_bytes=outcome.method == "GET")
        request = S3Request(
            method=outcome.method, target=Target(visit.raw_path, "", outcome.bucket, key), query=_NO_QUERY,
            headers=headers, make_payload=_no_payload, principal=ANONYMOUS, request_id=outcome.request_id,
            rule=_READS[outcome.method], store=self._store, remote_address=outcome.remote_address,
            is_secure=visit.is_secure, protocols=visit.protocols, looked_up=found,
            enforces_access=self._enforces_access,
        )  # fmt: skip
        authorise(request)
        if visit.on_authorised is not None:
            visit.on_authorised(request)
        return request

    def _is_public(self, visit: _Visit, key: str) -> bool:
        """Return whether the object exists and is publicly readable."""
        try:
            version = self._request(visit, key, visit.headers).version
        except S3Error as error:
            if error.status >= 500:
                raise
            return False
        return version is not None and not version.is_delete_marker

    def _error_document(self, visit: _Visit, key: str, error: S3Error) -> S3Response:
        """Return the site's error document, with the HTTP status of `error`.

        If the document cannot be read, raise `error`.
        """
        headers = visit.headers
        if not headers.asks_for_all:
            headers = Headers((name, value) for name, value in headers if name not in _PAGE_CONDITIONS)
        try:
            request = self._request(visit, stored_key(self._store, visit.outcome.bucket, key), headers)
            response: S3Response = request.rule.view(request)
        except S3Error as other:
            if other.status >= 500:
                raise
            error.fields["ErrorDocument"] = f"{key}: {other.message}"
            raise error from None
        visit.outcome.fail_with(error)
        response.status = error.status
        # The error document's ETag, Last-Modified and Accept-Ranges do not apply to the requested URL.
        described = [
            item for item in response.all_headers() if item[0] not in ("ETag", "Last-Modified", "Accept-Ranges")
        ]
        response.headers, response.header_lines = [*_headers_of(error), *described], ""
        return response


def _no_payload() -> NoReturn:
    raise InternalError


def _redirect(redirect: Redirect, visited: RequestedUrl, matched_prefix: str | None = None) -> S3Response:
    return S3Response(redirect.status or 301, [("Location", location(redirect, visited, matched_prefix or ""))])


def _error_response(error: S3Error, outcome: Outcome) -> S3Response:
    outcome.fail_with(error)
    if error.status == 304:
        return S3Response(304, list(error.headers))
    headers = [*_headers_of(error), ("Content-Type", "text/html; charset=utf-8")]
    return S3Response(error.status, headers, error_page(error, outcome.request_id))


def _headers_of(error: S3Error) -> list[tuple[str, str]]:
    return [*error.headers, ("x-amz-error-code", error.code), ("x-amz-error-message", error.default)]
