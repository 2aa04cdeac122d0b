"""The request pipeline, which handles every S3 request, whether the HTTP server calls it directly or through WSGI.

The steps are: parse, route, authenticate, look up the bucket and version, authorise, and call the view. An S3 error at
any step becomes the response.

The pipeline does not read the body or send "100 Continue" until the caller is authorised. There is one exception: if a
signed request omits x-amz-content-sha256, its body must be hashed before the signature can be verified. Only small
bodies are accepted in that case (s3/parsing/unhashed_body.py).
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Sequence
from functools import partial
from typing import TYPE_CHECKING

from bleepstore.auth import payload_mode
from bleepstore.auth.parsed_signature import Authenticated, ParsedSignature
from bleepstore.auth.payload_mode import PayloadHashMissing
from bleepstore.core.feed.describe import REQUEST
from bleepstore.core.lookup import NEEDS_CURRENT, require_writable, store_id
from bleepstore.core.store import Store
from bleepstore.domain.config import names as documents
from bleepstore.domain.errors import (
    AccessDenied,
    InternalError,
    MethodNotAllowed,
    OriginIsThisStore,
    S3Error,
)
from bleepstore.domain.names import READER_HEADER, bucket_of_host, check_key, new_request_id
from bleepstore.domain.types import Bucket
from bleepstore.s3 import awaited_rebuild
from bleepstore.s3.access.authorize import authorise, look_up_target, require_served
from bleepstore.s3.error_responses import ErrorResponder, with_admin_hint
from bleepstore.s3.outcome import Counts, HandledOutcome, Recorder, RequestTracker
from bleepstore.s3.parsing.body import RequestPayload
from bleepstore.s3.parsing.headers import MINIO_HEADERS, reject_write_offset
from bleepstore.s3.request import Headers, Query, S3Request, S3Response, Target
from bleepstore.s3.response import OBJECT_DATA_OPERATIONS, add_encrypted_at_rest, add_vary, finalise
from bleepstore.s3.response_cache import ResponseCache
from bleepstore.s3.routing.routed import Api, Incoming, Routed, TemplateRouter, form_of
from bleepstore.s3.routing.router import Router
from bleepstore.s3.routing.rule import Rule
from bleepstore.s3.routing.service_paths import MINIO_ADMIN_PATHS
from bleepstore.s3.routing.target import ACCOUNT_ID, is_control, parse_target
from bleepstore.s3.settings import Settings
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.auth.interface import Authenticates
    from bleepstore.s3 import access_logs, minio_headers, request_filters
    from bleepstore.s3.access.rate_limits import FailureLimit, RequestLimits
    from bleepstore.s3.parsing.unhashed_body import UnhashedBodies
    from bleepstore.s3.web import cors_headers, preflight
else:
    access_logs = LazyModule("bleepstore.s3.access_logs")
    cors_headers = LazyModule("bleepstore.s3.web.cors_headers")
    minio_headers = LazyModule("bleepstore.s3.minio_headers")
    request_filters = LazyModule("bleepstore.s3.request_filters")
    preflight = LazyModule("bleepstore.s3.web.preflight")

_CONTROL = Api(
    lambda incoming: is_control(incoming.raw_target, incoming.headers),
    LazyModule("bleepstore.s3.routing.control"),
)

_log = logging.getLogger("bleepstore.s3")


class Pipeline:
    """Runs S3 requests through routing, authentication, authorisation and their views.

    `handle()` serves any request. `repeat()` is faster, but only serves plain reads of a whole object or its tags.
    """

    def __init__(
        self,
        router: Router,
        authenticator: Authenticates,
        store: Store,
        settings: Settings,
        record: Recorder,
        counts: Counts | None = None,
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
        self._authenticator = authenticator
        self._limits = limits
        self._failures = failures
        self._errors = ErrorResponder(store, failures)
        self._authenticate_form = authenticator.authenticate_form
        if limits is not None:
            self._authenticate_form = partial(limits.authenticate_and_count, authenticator.authenticate_form)
        self._store = store
        self._settings = settings
        self._proxies = settings.proxies
        self._origins = settings.cors_origins
        self._record = record
        self._counts = counts
        self._unhashed: UnhashedBodies | None = None
        self._responses = ResponseCache(self._authenticate, store, settings, record, counts, limits)
        self.look_up = self._responses.look_up
        self.repeat = self._responses.repeat

    @property
    def authenticator(self) -> Authenticates:
        return self._authenticator

    @property
    def failures(self) -> FailureLimit | None:
        return self._failures

    def route(self, method: str, raw_target: str, headers: Headers) -> Routed | None:
        """Parse and route a bucket or object request, without authenticating or authorising it.

        Return None if the request is invalid or matches no rule.
        """
        settings = self._settings
        if ACCOUNT_ID in headers.values:
            return None
        try:
            host = headers.get("host") or ""
            if settings.website_domains and bucket_of_host(host, settings.website_domains) is not None:
                return None
            target, query = parse_target(raw_target, host, settings.domains)
            if target.bucket is None or (target.bucket == "minio" and raw_target.startswith(MINIO_ADMIN_PATHS)):
                return None
            rule = self.router.match(method, target, query, headers)
            if target.key is not None:
                check_key(target.key)
        except S3Error:
            return None
        # Traced requests cannot use cached responses, because `repeat` does not read the traceparent header.
        return Routed(target, query, rule, None if self._settings.traces else form_of(rule, query, headers))

    def prove(self, routed: Routed, headers: Headers) -> Routed | None:
        """Return a copy of the routed request that includes its parsed signature.

        The HTTP server can keep the result, and skip parsing when a byte-identical request arrives. Return None if the
        parsed request cannot be reused in this way. The signature is not verified here, but for every request.
        """
        if not routed.query.is_plain:
            return None
        target = routed.target
        try:
            parsed_signature = self._authenticator.parse_signature(
                routed.rule.method, target.raw_path, target.raw_query, headers.values
            )
        except S3Error:
            return None
        return routed._replace(parsed_signature=parsed_signature)

    def alike(self, routed: Routed, headers: Headers) -> TemplateRouter | None:
        """Return a `TemplateRouter`, which quickly routes later GET or HEAD requests that resemble this one.

        They may differ from this request only in their path, query, x-amz-date header, SDK invocation id and signature.
        Return None if this request is not signed in the Authorization header.
        """
        method = routed.rule.method
        try:
            parsed_signature = self._authenticator.parse_signature(method, routed.target.raw_path, "", headers.values)
        except S3Error:
            return None
        signed = (
            None if parsed_signature is None else self._authenticator.alike(method, headers.values, parsed_signature)
        )
        if signed is None:
            return None
        read_target = partial(parse_target, host=headers.get("host") or "", domains=self._settings.domains)
        return TemplateRouter(signed, partial(self.route, method, headers=headers), read_target)

    def handle(self, incoming: Incoming, routed: Routed | None = None) -> tuple[S3Response, RequestTracker]:
        """Handle a request. Return the response, and a `RequestTracker` that records the request's outcome.

        The HTTP server must notify the tracker when it begins and finishes sending the response. If the server has
        already routed the request, it passes the result of `route()` or `prove()` as `routed`.
        """
        remote_address = incoming.remote_address
        if self._proxies is not None:
            remote_address = self._proxies.client(incoming.headers, remote_address)
        outcome = HandledOutcome(new_request_id(), incoming.method, remote_address=remote_address)
        if self._settings.traces:
            outcome.traceparent = incoming.headers.get("traceparent") or ""
        tracker = RequestTracker(outcome, self._counts, self._record)
        api = None if routed is not None else next((each for each in self._apis if each.matches(incoming)), None)
        is_cross_origin = incoming.headers.get("origin") and incoming.method != "OPTIONS"
        page = (
            cors_headers.CrossOriginRequest(incoming.method, incoming.headers, self._origins)
            if is_cross_origin
            else None
        )
        token = NEEDS_CURRENT.set(api is not None or incoming.method not in ("GET", "HEAD"))
        try:
            try:
                if self._limits is not None:
                    self._limits.check_address(remote_address)
                if api is not None:
                    routed = api.wire.route(incoming)
                response = self._dispatch(incoming, outcome, routed, page)
            except PayloadHashMissing:
                response = self._dispatch_unhashed(incoming, outcome, routed, page, api)
            except S3Error as error:
                # Do not store the error in another variable. Its traceback refers to this frame, and the reference
                # cycle would keep the body in memory until the garbage collector runs.
                response = self._errors.respond(
                    with_admin_hint(error, incoming) if api is None else error, incoming, outcome, api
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
        finalise(response, incoming.method, outcome.request_id)
        return response, tracker

    def _dispatch(
        self,
        incoming: Incoming,
        outcome: HandledOutcome,
        routed: Routed | None,
        page: cors_headers.CrossOriginRequest | None,
    ) -> S3Response:
        headers = incoming.headers
        if READER_HEADER in headers.values and headers.get(READER_HEADER) == store_id(self._store):
            raise OriginIsThisStore  # before authentication, because the keys may be those of the former service
        rule: Rule | None
        routing_error: S3Error | None = None
        if routed is not None:
            target, query, rule, _, parsed_signature, services = routed
            outcome.bucket, outcome.key = target.bucket or "", target.key or ""
        else:
            parsed_signature, services = None, ()
            target, query = parse_target(incoming.raw_target, headers.get("host") or "", self._settings.domains)
            outcome.bucket, outcome.key = target.bucket or "", target.key or ""
            if incoming.method == "OPTIONS":
                outcome.operation = preflight.OPERATION
                on_bucket = partial(self._on_bucket, outcome, incoming=incoming, page=None)
                return preflight.respond(self._store, target, headers, on_bucket, self._origins)
            # Authenticate before reporting a routing error, so that unauthenticated callers get no details.
            rule, routing_error = self._match(incoming.method, target, query, headers)
        authenticated = self._authenticate(incoming.method, target, headers, parsed_signature, services)
        outcome.principal = authenticated.principal
        if self._limits is not None:
            self._limits.check_user(authenticated.principal)
        headers = headers.without_unset()  # after authentication, because the signature covers empty headers too
        if authenticated.is_presigned and query.in_headers:
            headers = headers.added(query.in_headers).without_unset()
            if "x-amz-copy-source" in headers:
                rule, routing_error = self._match(incoming.method, target, query, headers)
        if routing_error is not None or rule is None:
            raise AccessDenied if authenticated.principal.is_anonymous else routing_error or MethodNotAllowed()
        outcome.operation = rule.operation
        if target.key is not None:
            check_key(target.key)
        request = S3Request(
            incoming.method,
            target,
            query,
            headers,
            partial(RequestPayload, incoming.wire, authenticated, headers),
            authenticated.principal,
            outcome.request_id,
            rule,
            self._store,
            remote_address=outcome.remote_address,
            is_secure=self._is_secure(incoming),
            is_signed=not authenticated.principal.is_anonymous,
            enforces_access=self._settings.enforces_access,
            authenticate_form=self._authenticate_form,
            protocols=incoming.protocols,
        )
        found = request.looked_up = look_up_target(request)
        if found is not None:
            self._on_bucket(outcome, found.bucket, incoming, page, request)
        _admit(request)
        is_read = incoming.method in ("GET", "HEAD") and "iam" not in services  # IAM accepts any action as a GET
        try:
            response: S3Response = rule.view(request) if is_read else _write(request)
        finally:
            outcome.bytes_in = request.received_bytes
            outcome.object_bytes = request.object_bytes
            outcome.operation = request.operation or outcome.operation
            if request.posted is not None:
                outcome.principal, outcome.key = request.posted
        if self._store.encrypted_at_rest and rule.operation in OBJECT_DATA_OPERATIONS:
            add_encrypted_at_rest(response)
        add_vary(response, found, self._origins)
        response.headers += request.response_headers
        self._responses.keep(request, None if routed is None else routed.form, response, outcome)
        return response

    def _dispatch_unhashed(
        self,
        incoming: Incoming,
        outcome: HandledOutcome,
        routed: Routed | None,
        page: cors_headers.CrossOriginRequest | None,
        api: Api | None,
    ) -> S3Response:
        """Handle a signed request without x-amz-content-sha256, by receiving and hashing its body first."""
        if self._unhashed is None:
            from bleepstore.s3.parsing.unhashed_body import UnhashedBodies  # imported lazily: few clients need it

            self._unhashed = UnhashedBodies(self._store.monotonic)
        try:
            with self._unhashed.received(incoming.wire) as (wire, sha256):
                headers = incoming.headers.added([(payload_mode.HEADER, sha256)])
                hashed = incoming._replace(headers=headers, wire=wire)
                return self._dispatch(hashed, outcome, routed, page)
        except S3Error as error:
            return self._errors.respond(error, incoming, outcome, api)

    def _on_bucket(
        self,
        outcome: HandledOutcome,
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

    def _is_secure(self, incoming: Incoming) -> bool:
        if self._proxies is None:
            return incoming.is_secure
        return self._proxies.is_secure(incoming.headers, incoming.remote_address, is_secure=incoming.is_secure)

    def _authenticate(
        self,
        method: str,
        target: Target,
        headers: Headers,
        parsed_signature: ParsedSignature | None,
        services: Collection[str] = (),
    ) -> Authenticated:
        """Authenticate the caller, using `parsed_signature` if there is one.

        A failed check of `parsed_signature` gives no reason, so the request is then authenticated from scratch to raise
        the right error.
        """
        authenticated = None if parsed_signature is None else self._authenticator.verify(parsed_signature)
        if authenticated is None and services:
            authenticated = self._authenticator.authenticate_for(
                services, method, target.raw_path, target.raw_query, headers.values
            )
        elif authenticated is None:
            authenticated = self._authenticator.authenticate(method, target.raw_path, target.raw_query, headers.values)
        require_served(self._store, authenticated.principal)
        return authenticated

    def _match(self, method: str, target: Target, query: Query, headers: Headers) -> tuple[Rule | None, S3Error | None]:
        try:
            return self.router.match(method, target, query, headers), None
        except S3Error as error:
            return None, error


def _admit(request: S3Request) -> None:
    """Authorise a request, and reject the headers that its operation cannot honour."""
    if request.headers.beginning_with(MINIO_HEADERS):
        minio_headers.reject_unsupported(request)  # first, or a file inside a ZIP would be reported as missing
    authorise(request)
    if request.store.tiered is not None:
        awaited_rebuild.check(request)
    if request.target.key is not None and request.rule.operation != "PutObject":
        reject_write_offset(request.headers)


def _write(request: S3Request) -> S3Response:
    """Call a view that may write. `core` needs the request to describe its writes in the change feed."""
    store, target = request.store, request.target
    if request.rule.operation != "IAM" and not _only_reads(request):  # IAM checks once it knows the action
        store.require_writable()
        changes_objects = target.key is not None or request.rule.operation == "DeleteObjects"
        if changes_objects and request.looked_up is not None and not request.rule.judges:
            require_writable(request.looked_up.bucket)
    acknowledge = None if store.tiered is None else store.tiered.begin_write(target.bucket, target.key)
    token = REQUEST.set(request)
    try:
        response: S3Response = request.rule.view(request)
        if acknowledge is not None and not _only_reads(request):
            acknowledge()
        return response
    finally:
        REQUEST.reset(token)


def _only_reads(request: S3Request) -> bool:
    """Return whether a request changes nothing, as with S3 Select, STS and many calls of IAM."""
    is_query = (request.operation or "").startswith(("Assume", "Get", "List", "Simulate"))
    return is_query or request.rule.action == "s3:GetObject"
