"""The request pipeline, which handles every S3 request, whether the HTTP server calls it directly or through WSGI.

The steps are: parse, route, authenticate, look up the bucket and version, authorise, ask the store's mode, and call the
view. An S3 error at any step becomes the response.

The pipeline does not read the body or send "100 Continue" until the caller is authorised. There is one exception: if a
signed request omits x-amz-content-sha256, its body must be hashed before the signature can be verified. Only small
bodies are accepted in that case (s3/parsing/unhashed_body.py).
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Sequence
from copy import copy
from functools import partial
from typing import TYPE_CHECKING

from bleepstore.auth import payload_mode
from bleepstore.auth.disabled import DisabledAuthenticator
from bleepstore.auth.parsed_signature import Authenticated
from bleepstore.auth.payload_mode import PayloadHashMissing
from bleepstore.auth.public_secret import PublicSecret
from bleepstore.core import last_use
from bleepstore.core.lookup import NEEDS_CURRENT, last_seen_bucket, require_writable, store_id, version_at_once
from bleepstore.core.mode import Effect
from bleepstore.core.store import Store
from bleepstore.domain.config import names as documents
from bleepstore.domain.errors import (
    AccessDenied,
    InternalError,
    MethodNotAllowed,
    NoSuchKey,
    NoSuchVersion,
    OriginIsThisStore,
    S3Error,
)
from bleepstore.domain.names import READER_HEADER, bucket_of_host, check_key, new_request_id
from bleepstore.domain.principals import Principal
from bleepstore.domain.slashes import DOCUMENT as SLASHES
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import Bucket, Lookup
from bleepstore.s3 import assumed_bucket, minio_headers, request_filters, slashes
from bleepstore.s3.access.authorize import authorise, look_up_target
from bleepstore.s3.error_responses import ErrorResponder, with_hint
from bleepstore.s3.outcome import Outcome, Recorder, RequestTracker
from bleepstore.s3.parsing.body import RequestPayload
from bleepstore.s3.parsing.headers import reject_write_offset
from bleepstore.s3.parsing.unhashed_body import UnhashedBodies
from bleepstore.s3.request import MINIO_HEADERS, Headers, Query, S3Request, S3Response, Target
from bleepstore.s3.response import OBJECT_DATA_OPERATIONS, VARY, add_encrypted_at_rest, finalise
from bleepstore.s3.routing.routed import Api, Incoming, Routed, TemplateRouter
from bleepstore.s3.routing.router import Router
from bleepstore.s3.routing.rule import Needs, Rule
from bleepstore.s3.routing.service_paths import API_PATHS
from bleepstore.s3.routing.target import ACCOUNT_ID, is_control, parse_target
from bleepstore.s3.settings import Settings
from bleepstore.s3.writes import call_writing
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.auth.interface import Authenticates
    from bleepstore.observe.metrics.requests import RequestCounts
    from bleepstore.s3 import access_logs
    from bleepstore.s3.access.rate_limits import FailureLimit, RequestLimits
    from bleepstore.s3.web import cors_headers, preflight
else:
    access_logs = LazyModule("bleepstore.s3.access_logs")
    cors_headers = LazyModule("bleepstore.s3.web.cors_headers")
    preflight = LazyModule("bleepstore.s3.web.preflight")

_CONTROL = Api(
    "S3Control",
    lambda incoming: is_control(incoming.raw_target, incoming.headers),
    LazyModule("bleepstore.s3.routing.control"),
)

_WITH_BYTES = {Needs.VERSION: False, Needs.CONTENT: True}
_API_SEGMENTS = frozenset(path.split("/")[1] for path in API_PATHS)
_READS = ("GET", "HEAD")
_READ = Effect.READ

# The operations on objects that a bucket with a writable origin supports.
_WRITTEN_THROUGH = frozenset({
    "PutObject", "CopyObject", "DeleteObject", "DeleteObjects", "PutObjectTagging", "DeleteObjectTagging", "PutObjectAcl",
    "CreateMultipartUpload", "UploadPart", "UploadPartCopy", "CompleteMultipartUpload", "AbortMultipartUpload",
})  # fmt: skip

_log = logging.getLogger("bleepstore.s3")


class Pipeline:
    """Runs S3 requests through routing, authentication, authorisation and their views."""

    def __init__(
        self,
        router: Router,
        authenticator: Authenticates,
        store: Store,
        settings: Settings,
        record: Recorder,
        counts: RequestCounts | None = None,
        apis: Sequence[Api] = (),
        limits: RequestLimits | None = None,
        failures: FailureLimit | None = None,
    ) -> None:
        """Create a pipeline that serves S3 and the additional `apis`.

        The callback `record` receives the outcome of each request. `counts` is the collector of request metrics, or
        None if metrics are disabled. `limits` is the rate limiter, or None if request rates are unlimited.
        """
        self._apis = (_CONTROL, *apis)
        self.router = router
        self.authenticator = authenticator
        self._limits = limits
        self.failures = failures
        self._errors = ErrorResponder(store, failures)
        public_secret = store.features[PublicSecret]
        self._public_secret = public_secret if public_secret.users else None
        self._authenticate_form = authenticator.authenticate_form
        if limits is not None:
            self._authenticate_form = partial(limits.authenticate_and_count, authenticator.authenticate_form)
        self._store = store
        self._settings = settings
        self._proxies = settings.proxies
        self._origins = settings.cors_origins
        self._record = record
        self._is_audited = store.audit is not None
        self._counts = counts
        self._unhashed = UnhashedBodies(store.monotonic)
        self._noted = store.features[last_use.UseRecorder].noted
        self._may_lag: tuple[str, ...] = _READS  # the methods that a node may answer from its own copy of the metadata

    def acting_as(self, principal: Principal) -> Pipeline:
        """Return a pipeline for the S3 requests by which another API serves this caller.

        They are authorised and logged, and always read current data. They are not signed, and neither rate limits nor
        metrics count them, because the caller's own request was counted.
        """
        inner = copy(self)
        inner.authenticator = DisabledAuthenticator(principal)
        inner._apis = inner._may_lag = ()
        inner._limits = inner._counts = inner._proxies = None
        return inner

    def route(self, method: str, raw_target: str, headers: Headers) -> Routed | None:
        """Parse and route a bucket or object request, without authenticating or authorising it.

        Return None if the request is invalid or matches no rule.
        """
        settings = self._settings
        if ACCOUNT_ID in headers.values:
            return None
        try:
            if settings.website_domains and self.is_for_website(headers):
                return None
            target, query = parse_target(raw_target, headers.get("host") or "", settings.domains)
            if target.bucket is None or (target.bucket in _API_SEGMENTS and raw_target.startswith(API_PATHS)):
                return None
            rule = self.router.match(method, target, query, headers)
            if target.key is not None:
                check_key(target.key)
        except S3Error, OSError:  # a view's module cannot be imported without a file descriptor; `handle` reports both
            return None
        return Routed(target, query, rule)

    def is_for_website(self, headers: Headers) -> bool:
        return bucket_of_host(headers.get("host") or "", self._settings.website_domains) is not None

    def with_parsed_signature(self, routed: Routed, headers: Headers) -> Routed | None:
        """Return a copy of the routed request that includes its parsed signature.

        The HTTP server can keep the result, and skip parsing when a byte-identical request arrives. Return None if the
        parsed request cannot be reused in this way. The signature is not verified here, but for every request.
        """
        if not routed.query.is_plain:
            return None
        target = routed.target
        try:
            parsed_signature = self.authenticator.parse_signature(
                routed.rule.method, target.raw_path, target.raw_query, headers.values
            )
        except S3Error:
            return None
        return routed._replace(parsed_signature=parsed_signature)

    def template_router(self, routed: Routed, headers: Headers) -> TemplateRouter | None:
        """Return a `TemplateRouter`, which quickly routes later GET or HEAD requests that resemble this one.

        Return None if this request is not signed in the Authorization header.
        """
        method = routed.rule.method
        try:
            parsed_signature = self.authenticator.parse_signature(method, routed.target.raw_path, "", headers.values)
        except S3Error:
            return None
        signed = (
            None
            if parsed_signature is None
            else self.authenticator.signature_template(method, headers.values, parsed_signature)
        )
        if signed is None:
            return None
        read_target = partial(parse_target, host=headers.get("host") or "", domains=self._settings.domains)
        return TemplateRouter(signed, partial(self.route, method, headers=headers), read_target)

    def look_up(self, routed: Routed) -> Lookup | None:
        """Look up the object of a read in advance, if that needs no waiting. Pass the result in `Incoming.looked_up`."""
        target, query, rule, _, _ = routed
        with_bytes = _WITH_BYTES.get(rule.needs)
        # A request above its rate limit must not cost a read of the database.
        if with_bytes is None or self._limits is not None or query.get("versionId") is not None:
            return None
        try:
            return version_at_once(self._store, target.bucket or "", target.key or "", with_bytes)
        except Exception:  # `handle` repeats the lookup, and reports the error
            return None

    def handle(self, incoming: Incoming, routed: Routed | None = None) -> tuple[S3Response, RequestTracker]:
        """Handle a request. Return the response, and a `RequestTracker` that records the request's outcome.

        The HTTP server must notify the tracker when it begins and finishes sending the response. If the server has
        already routed the request, it passes the result of `route()` or `with_parsed_signature()` as `routed`.
        """
        tracker = self.track(incoming)
        method, headers, outcome = incoming.method, incoming.headers, tracker.outcome
        api = None if routed is not None else self.api_of(incoming)
        page = None
        if not headers.is_ordinary and headers.get("origin") and method != "OPTIONS":
            page = cors_headers.CrossOriginRequest(method, headers, self._origins)
        token = NEEDS_CURRENT.set(api is not None or method not in self._may_lag)
        try:
            try:
                if self._limits is not None:
                    self._limits.check_address(outcome.remote_address)
                if api is not None:
                    routed = api.wire.route(incoming)
                response = self._dispatch(incoming, outcome, routed, page)
            except PayloadHashMissing:
                response = self._dispatch_unhashed(incoming, outcome, routed, page, api)
            except S3Error as error:
                # Do not store the error in another variable. Its traceback refers to this frame, and the reference
                # cycle would keep the body in memory until the garbage collector runs.
                response = self._errors.respond(
                    with_hint(error, incoming) if api is None else error, incoming, outcome, api
                )
            if page is not None and response.status < 500:  # after a 5xx error, the metadata engine may be down
                page.find_bucket(self._store, outcome.bucket)
        except Exception:
            _log.exception("request.failed", extra={"request_id": outcome.request_id})
            response = self._errors.respond(InternalError(), incoming, outcome, api)
        finally:
            NEEDS_CURRENT.reset(token)
        if page is not None:
            page.allow(response)
        outcome.status = response.status
        finalise(response, method, outcome.request_id)
        return response, tracker

    def track(self, incoming: Incoming) -> RequestTracker:
        """Begin to record a request. `handle` does this itself."""
        outcome = Outcome(new_request_id(), incoming.method)
        outcome.incoming, outcome.remote_address = incoming, incoming.remote_address
        if self._proxies is not None:
            outcome.remote_address = self._proxies.client(incoming.headers, incoming.remote_address)
        if self._settings.traces:
            outcome.traceparent = incoming.headers.get("traceparent") or ""
        outcome.via = incoming.protocols.via
        return RequestTracker(outcome, self._counts, self._record)

    def refuse(self, error: S3Error, incoming: Incoming, outcome: Outcome) -> S3Response:
        """Return the response that `handle` would give, for an error that was raised outside the pipeline."""
        response = self._errors.respond(error, incoming, outcome, self.api_of(incoming))
        if incoming.headers.get("origin") and incoming.method != "OPTIONS":
            page = cors_headers.CrossOriginRequest(incoming.method, incoming.headers, self._origins)
            if response.status < 500:
                page.find_bucket(self._store, outcome.bucket)
            page.allow(response)
        outcome.status = response.status
        finalise(response, incoming.method, outcome.request_id)
        return response

    def api_of(self, incoming: Incoming) -> Api | None:
        """Return the API that a request is for, or None for S3."""
        return next((each for each in self._apis if each.matches(incoming)), None)

    def parse(self, incoming: Incoming) -> tuple[Target, Query]:
        """Raises: InvalidURI."""
        return parse_target(incoming.raw_target, incoming.headers.get("host") or "", self._settings.domains)

    def stored_key(self, bucket: str, key: str) -> str:
        """Return the key that `handle` will use for the one in a request's path. Raises: S3Error."""
        return slashes.stored_key(self._store, bucket, key)

    def _dispatch(
        self,
        incoming: Incoming,
        outcome: Outcome,
        routed: Routed | None,
        page: cors_headers.CrossOriginRequest | None,
    ) -> S3Response:
        headers, store = incoming.headers, self._store
        if not headers.is_ordinary and READER_HEADER in headers and headers.get(READER_HEADER) == store_id(store):
            raise OriginIsThisStore  # before authentication, because the keys may be those of the former service
        if routed is None and incoming.method == "OPTIONS":
            target, _ = self._parse(incoming, outcome)
            outcome.operation = preflight.OPERATION
            on_bucket = partial(self._on_bucket, outcome, incoming=incoming, page=None)
            return preflight.respond(store, target, headers, on_bucket, self._origins)
        request = self._request_of(incoming, outcome, routed)
        bucket = last_seen_bucket(store, outcome.bucket) if request.rule.operation == "PutObject" else None
        if bucket is not None and incoming.on_authorised is None:  # a hook must not see a request twice
            response = assumed_bucket.attempt(request, bucket, partial(self._serve, incoming, outcome, routed, page))
            if response is not None:
                return response
            outcome.has_bucket, outcome.access_log, outcome.filters = False, None, None
        return self._serve(incoming, outcome, routed, page, request)

    def _serve(
        self,
        incoming: Incoming,
        outcome: Outcome,
        routed: Routed | None,
        page: cors_headers.CrossOriginRequest | None,
        request: S3Request,
    ) -> S3Response:
        """Authorise an authenticated request, and call its view."""
        store, rule, found = self._store, request.rule, request.looked_up
        if found is None:
            found = request.looked_up = look_up_target(request)
        if self._is_audited and found is not None and found.bucket.versioning and outcome.key:
            outcome.version_id = request.version_id or (found.version.version_id if found.version else "")
        if found is not None:
            try:
                if rule.copies or (SLASHES in found.bucket.documents and _may_have_slashes(request)):
                    slashes.apply(request)
                    outcome.key = request.target.key or ""
            finally:  # a refusal belongs in the bucket's access log too
                self._on_bucket(outcome, found.bucket, incoming, page, request)
        if incoming.on_authorised is None:
            _admit(request)
        else:
            _admit_and_report(request, incoming.on_authorised)
        try:
            response: S3Response = rule.view(request) if rule.effect <= _READ else _write(request)
        finally:
            outcome.bytes_in, outcome.object_bytes = request.received_bytes, request.object_bytes
            outcome.operation = request.operation or rule.operation
            if request.posted is not None:
                outcome.principal, outcome.key = request.posted
        if self._is_audited and rule.effect > _READ:
            _note_written_version(outcome, request, response)
        if store.encrypted_at_rest and rule.operation in OBJECT_DATA_OPERATIONS:
            add_encrypted_at_rest(response)
        if self._origins or (found is not None and documents.CORS in found.bucket.documents):
            response.headers.append(VARY)
        if request.response_headers:
            response.headers += request.response_headers
        return response

    def _parse(self, incoming: Incoming, outcome: Outcome) -> tuple[Target, Query]:
        target, query = self.parse(incoming)
        outcome.bucket, outcome.key = target.bucket or "", target.key or ""
        return target, query

    def _request_of(self, incoming: Incoming, outcome: Outcome, routed: Routed | None) -> S3Request:
        """Route and authenticate a request."""
        method, _, headers, wire, peer, is_secure, protocols, looked_up, _ = incoming
        rule: Rule | None
        if routed is not None:
            target, query, rule, parsed_signature, services = routed
            outcome.bucket, outcome.key, routing_error = target.bucket or "", target.key or "", None
        else:
            (target, query), parsed_signature, services = self._parse(incoming, outcome), None, ()
            # Authenticate before reporting a routing error, so that unauthenticated callers get no details.
            rule, routing_error = self._match(method, target, query, headers)
        # A failed check of a parsed signature gives no reason. Authenticating from scratch then raises the right error.
        authenticated = None if parsed_signature is None else self.authenticator.verify(parsed_signature)
        authenticated = authenticated or self._authenticate(method, target, headers, services)
        principal = authenticated.principal
        if principal.subject not in self._noted:
            last_use.note(self._store, principal.subject, _service_of(incoming, rule))
        self._store.mode.admit_caller(principal)
        outcome.principal = principal
        if self._public_secret is not None:
            self._public_secret.require_direct(principal, headers.values)
        if self._limits is not None:
            self._limits.check_user(principal)
        if not headers.is_ordinary:
            headers = headers.without_unset()  # after authentication, because the signature covers empty headers too
        if query.in_headers and authenticated.is_presigned:
            headers = headers.added(query.in_headers).without_unset()
            if "x-amz-copy-source" in headers:
                rule, routing_error = self._match(method, target, query, headers)
        if routing_error is not None or rule is None:
            raise AccessDenied if principal.is_anonymous else routing_error or MethodNotAllowed()
        outcome.operation = rule.operation
        if target.key is not None:
            check_key(target.key)
        if self._proxies is not None:
            is_secure = self._proxies.is_secure(incoming.headers, peer, is_secure=is_secure)
        return S3Request(
            method, target, query, headers, partial(RequestPayload, wire, authenticated, headers), principal,
            outcome.request_id, rule, self._store, outcome.remote_address, is_secure, looked_up, bool(principal.id),
            self._settings.enforces_access, self._authenticate_form, protocols,
        )  # fmt: skip

    def _dispatch_unhashed(
        self,
        incoming: Incoming,
        outcome: Outcome,
        routed: Routed | None,
        page: cors_headers.CrossOriginRequest | None,
        api: Api | None,
    ) -> S3Response:
        """Handle a signed request without x-amz-content-sha256, by receiving and hashing its body first."""
        try:
            with self._unhashed.received(incoming.wire) as (wire, sha256):
                headers = incoming.headers.added([(payload_mode.HEADER, sha256)])
                hashed = incoming._replace(headers=headers, wire=wire)
                return self._dispatch(hashed, outcome, routed, page)
        except S3Error as error:
            return self._errors.respond(error, incoming, outcome, api)

    def _on_bucket(
        self,
        outcome: Outcome,
        bucket: Bucket,
        incoming: Incoming,
        page: cors_headers.CrossOriginRequest | None,
        request: S3Request | None = None,
    ) -> None:
        outcome.has_bucket = True
        if documents.ACCESS_LOG in bucket.documents:
            outcome.access_log = access_logs.describe(
                bucket, incoming.raw_target, incoming.headers, self._store, request, incoming.protocols
            )
        if documents.METRICS in bucket.documents and self._counts is not None:
            outcome.filters = request_filters.matcher(bucket, request)
        if page is not None:
            page.enter(bucket)

    def _authenticate(self, method: str, target: Target, headers: Headers, services: Collection[str]) -> Authenticated:
        if services:
            return self.authenticator.authenticate_for(
                services, method, target.raw_path, target.raw_query, headers.values
            )
        return self.authenticator.authenticate(method, target.raw_path, target.raw_query, headers.values)

    def _match(self, method: str, target: Target, query: Query, headers: Headers) -> tuple[Rule | None, S3Error | None]:
        try:
            return self.router.match(method, target, query, headers), None
        except S3Error as error:
            return None, error


def _service_of(incoming: Incoming, rule: Rule | None) -> str:
    """Name the API that a request uses. IAM and STS differ only in their signature until the body has been read."""
    if rule is None or rule.operation != "IAM":
        return "admin" if rule is not None and rule.operation == "MinioAdmin" else "s3"
    return "sts" if "/sts/aws4_request" in (incoming.headers.get("authorization") or "") else "iam"


def _may_have_slashes(request: S3Request) -> bool:
    name = request.target.key or request.query.get("prefix") or ""
    return name[:1] == "/" or "//" in name


def _note_written_version(outcome: Outcome, request: S3Request, response: S3Response) -> None:
    for name, value in response.headers:
        if name == "x-amz-version-id":
            outcome.version_id = value
        elif name == "x-amz-delete-marker" and request.method == "DELETE":
            outcome.delete_marker = "removed" if request.version_id else "created"


def _admit(request: S3Request) -> None:
    """Authorise a request, ask the store's mode, and reject the headers that its operation cannot honour."""
    is_ordinary = request.headers.is_ordinary
    if not is_ordinary and request.headers.beginning_with(MINIO_HEADERS):
        minio_headers.reject_unsupported(request)  # first, or a file inside a ZIP would be reported as missing
    authorise(request)
    request.store.mode.admit(request.rule.effect, tolerates_outage=True)  # weakly consistent reads need no quorum
    if not is_ordinary and request.target.key is not None and request.rule.operation != "PutObject":
        reject_write_offset(request.headers)


def _admit_and_report(request: S3Request, on_authorised: Callable[[S3Request], None]) -> None:
    try:
        _admit(request)
    except NoSuchKey, NoSuchVersion:  # or a caller whom `on_authorised` rejects would learn which keys exist
        on_authorised(request)
        raise
    if request.rule.operation == "PostObject":
        request.on_authorised = on_authorised
    else:
        on_authorised(request)


def _write(request: S3Request) -> S3Response:
    found, operation = request.looked_up, request.rule.operation
    if found is not None and documents.READ_ONLY in found.bucket.documents and not request.rule.authorises_itself:
        if request.target.key is not None or operation == "DeleteObjects":
            require_writable(request.store, found.bucket, None if operation in _WRITTEN_THROUGH else operation)
        else:
            rules_of(found.bucket).require_configurable()
    response: S3Response = call_writing(request, request.rule.view)
    return response
