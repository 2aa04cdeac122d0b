"""The request pipeline, which handles every S3 request, whether the HTTP server calls it directly or through WSGI.

The steps are: parse, route, authenticate, look up the bucket and version, authorise, and call the view. An S3 error at
any step becomes the response.

The pipeline does not read the body or send "100 Continue" until the caller is authorised. There is one exception: if a
signed request omits x-amz-content-sha256, its body must be hashed before the signature can be verified. Only small
bodies are accepted in that case (s3/parsing/unhashed_body.py).
"""

from __future__ import annotations

import logging
import time
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from bleepstore.auth import payload_mode
from bleepstore.auth.authz import resource as access
from bleepstore.auth.parsed_signature import Authenticated, ParsedSignature
from bleepstore.auth.payload_mode import PayloadHashMissing
from bleepstore.core.feed.describe import REQUEST
from bleepstore.core.lookup import NEEDS_CURRENT
from bleepstore.core.store import Store
from bleepstore.domain.config import names as documents
from bleepstore.domain.errors import (
    AccessDenied,
    InternalError,
    MethodNotAllowed,
    S3Error,
)
from bleepstore.domain.names import bucket_of_host, check_key, new_request_id
from bleepstore.domain.types import Bucket, Described, Lookup, Version
from bleepstore.observe.metrics.cached_responses import PACKED_PER_S, QUICK_S
from bleepstore.s3.access.authorize import authorise, look_up_target
from bleepstore.s3.error_responses import MINIO_ADMIN_PATHS, ErrorResponder, with_admin_hint
from bleepstore.s3.outcome import CachedResponse, Counts, HandledOutcome, Outcome, Recorder, RequestTracker
from bleepstore.s3.parsing.body import RequestPayload
from bleepstore.s3.parsing.headers import reject_write_offset
from bleepstore.s3.plain_reads import is_plain, plain_response
from bleepstore.s3.request import Headers, Query, S3Request, S3Response, Target
from bleepstore.s3.response import OBJECT_DATA_OPERATIONS, add_encrypted_at_rest, describe, finalise
from bleepstore.s3.routing.routed import TAGS_FORM, Api, Incoming, Routed, TemplateRouter, form_of
from bleepstore.s3.routing.router import Router
from bleepstore.s3.routing.rule import Needs, Rule
from bleepstore.s3.routing.target import ACCOUNT_ID, is_control, parse_target
from bleepstore.util.lazy_import import LazyModule

if TYPE_CHECKING:
    from bleepstore.auth.interface import Authenticates
    from bleepstore.s3 import access_logs, request_filters
    from bleepstore.s3.access.rate_limits import FailureLimit, RequestLimits
    from bleepstore.s3.parsing.proxies import TrustedProxies
    from bleepstore.s3.parsing.unhashed_body import UnhashedBodies
    from bleepstore.s3.web import cors_headers, preflight
else:
    access_logs = LazyModule("bleepstore.s3.access_logs")
    cors_headers = LazyModule("bleepstore.s3.web.cors_headers")
    request_filters = LazyModule("bleepstore.s3.request_filters")
    preflight = LazyModule("bleepstore.s3.web.preflight")

_CONTROL = Api(
    lambda incoming: is_control(incoming.raw_target, incoming.headers),
    LazyModule("bleepstore.s3.routing.control"),
)

_log = logging.getLogger("bleepstore.s3")


@dataclass(frozen=True, slots=True)
class Settings:
    """The server settings that the pipeline uses.

    * `domains`: the base domains for virtual-hosted-style requests.
    * `enforces_access`: if false, every caller may do everything.
    * `proxies`: the proxies that are trusted to report a client's address and protocol.
    * `traces`: read the traceparent header of each request. This is slower, because it disables cached responses.
    * `website_domains`: hosts below these domains serve websites instead of the S3 API.
    * `cors_origins`: the origins allowed to send cross-origin requests, except to buckets with their own CORS rules.
    """

    domains: Sequence[str] = ()
    enforces_access: bool = True
    proxies: TrustedProxies | None = None
    traces: bool = False
    website_domains: Sequence[str] = ()
    cors_origins: tuple[str, ...] = ()


class Pipeline:
    """Runs S3 requests through routing, authentication, authorisation and their views.

    `handle()` serves any request. `repeat()` is faster, but only serves plain reads of a whole object or its tags.
    """

    _values: memoryview[float]  # the metric values; set when the first response is cached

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
        parsed request cannot be reused in this way.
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

    def repeat(self, routed: Routed, headers: Headers, remote_address: str) -> CachedResponse | None:
        """Return the whole response to a plain read of an object or its tags, without switching greenlets.

        The response comes from the cache, or from the metadata alone (plain_reads.py). The client is authenticated and
        authorised as in `handle()`.

        Return None if the request is rejected, if it needs its view, or if it has no cache key (`routed.form`). The
        server must then call `handle()` to get the response or the error.
        """
        target, _, rule, form, parsed_signature, _ = routed
        if form is None:
            return None
        started = time.perf_counter()
        bucket, key, needs_content = target.bucket or "", target.key or "", rule.needs is Needs.CONTENT
        if self._limits is None:
            looked_up = self._store.metadata.look_up_at_once(bucket, key, inline=needs_content)
        else:  # a request above its rate limit must not cost a read of the database
            looked_up = self._store.metadata.known(bucket, key, inline=needs_content)
        if looked_up is None or (version := looked_up.version) is None:
            return None
        described = None if looked_up.described is None else looked_up.described.get(form)
        body = version.content.inline if needs_content else (described and described.document) or b""
        if body is None or (described is None and not is_plain(looked_up.bucket, version, form)):
            return None
        if headers.get("origin") and (self._origins or documents.CORS in looked_up.bucket.documents):
            return None  # the response needs CORS headers for this origin
        try:
            principal = self._authenticate(rule.method, target, headers, parsed_signature).principal
        except S3Error:
            return None
        if self._settings.enforces_access and not access.permits(
            principal, rule.action, looked_up.bucket, version, key
        ):
            return None
        described = described or self._describe_plain(looked_up, version, rule, form, len(body))
        if self._proxies is not None:
            remote_address = self._proxies.client(headers, remote_address)
        if described is None or (
            self._limits is not None and not self._limits.admits(principal, remote_address, started)
        ):
            return None
        outcome = Outcome(
            new_request_id(), rule.method, rule.operation, bucket, key, principal, remote_address, 200, started=started
        )
        seconds = time.perf_counter() - started
        metric_offset = described.place
        if metric_offset > 0 and seconds <= QUICK_S:
            self._values[metric_offset] += 1.0 + seconds * PACKED_PER_S  # inlined: a call would double the cost
        elif metric_offset and self._counts is not None:
            self._counts.again(metric_offset, seconds, len(body))
        return CachedResponse(described, body, outcome, self._record, seconds)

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
        authorise(request)
        if target.key is not None and rule.operation != "PutObject":
            reject_write_offset(headers)
        try:
            response: S3Response = rule.view(request) if incoming.method in ("GET", "HEAD") else _write(request)
        finally:
            outcome.bytes_in = request.received_bytes
            outcome.object_bytes = request.object_bytes
            outcome.operation = request.operation or outcome.operation
            if request.posted is not None:
                outcome.principal, outcome.key = request.posted
        if self._store.encrypted_at_rest and rule.operation in OBJECT_DATA_OPERATIONS:
            add_encrypted_at_rest(response)
        _add_vary(response, found, self._origins)
        response.headers += request.response_headers
        self._cache_response(request, None if routed is None else routed.form, response, outcome)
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

    def _cache_response(
        self, request: S3Request, form: str | None, response: S3Response, outcome: HandledOutcome
    ) -> None:
        """Cache the headers of a response, so that `repeat()` can serve later reads of the same object or its tags.

        The headers are attached to the object's entry in the metadata engine's in-memory cache, under the key `form`.
        Nothing is cached if the object has no such entry, or if `form` is None, which marks an uncacheable request.
        """
        found = request.looked_up
        if form is None or found is None or (found.described is not None and form in found.described):
            return
        if not isinstance(response.body, bytes):  # `repeat()` never reads a blob
            return
        if documents.ACCESS_LOG in found.bucket.documents:  # access logging needs the full pipeline
            return
        if outcome.filters is not None and outcome.filters(outcome.key):  # so do the metrics of a filter
            return
        known = self._store.metadata.known(found.bucket.name, request.key, inline=request.rule.needs is Needs.CONTENT)
        version = found.version
        # Lock headers depend on the caller's permissions, and encrypted bytes must be decrypted for each response.
        is_uncacheable = version is not None and (version.lock is not None or version.encryption is not None)
        if known is not found or response.status != 200 or is_uncacheable:
            return
        outcome.status = 200
        body_bytes = 0 if request.method == "HEAD" else response.content_length or 0
        self._describe(found, form, response, outcome, body_bytes)

    def _describe_plain(
        self, found: Lookup, version: Version, rule: Rule, form: str, body_bytes: int
    ) -> Described | None:
        """Build and cache the headers that `handle()` would return for a plain read."""
        response = plain_response(found.bucket, version, form)
        if rule.method == "GET" and body_bytes != version.size_bytes:
            return None  # the row is damaged
        if self._store.encrypted_at_rest:
            add_encrypted_at_rest(response)
        _add_vary(response, found, self._origins)
        labels = HandledOutcome(
            "", rule.method, rule.operation, version.bucket, version.key, status=200, has_bucket=True
        )
        return self._describe(found, form, response, labels, body_bytes)

    def _describe(
        self, found: Lookup, form: str, response: S3Response, outcome: HandledOutcome, body_bytes: int
    ) -> Described | None:
        """Serialise a response's headers, and keep them with `found`. Return None if they cannot be cached."""
        metric_offset = 0
        if self._counts is not None:
            metric_offset = self._counts.cached_offset(outcome, body_bytes)
            self._values = self._counts.values
        described = describe(response, metric_offset, has_document=form == TAGS_FORM)
        if described is not None:
            found.described = {**(found.described or {}), form: described}
        return described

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
        if authenticated is not None:
            return authenticated
        if services:
            return self._authenticator.authenticate_for(
                services, method, target.raw_path, target.raw_query, headers.values
            )
        return self._authenticator.authenticate(method, target.raw_path, target.raw_query, headers.values)

    def _match(self, method: str, target: Target, query: Query, headers: Headers) -> tuple[Rule | None, S3Error | None]:
        try:
            return self.router.match(method, target, query, headers), None
        except S3Error as error:
            return None, error


def _write(request: S3Request) -> S3Response:
    """Call a view that may write. `core` needs the request to describe its writes in the change feed."""
    token = REQUEST.set(request)
    try:
        response: S3Response = request.rule.view(request)
        if request.store.tiered is not None and not _only_reads(request):
            request.store.tiered.acknowledge()
        return response
    finally:
        REQUEST.reset(token)


def _only_reads(request: S3Request) -> bool:
    """Return whether a POST changes nothing, as with S3 Select, STS and many calls of IAM."""
    is_query = (request.operation or "").startswith(("Assume", "Get", "List", "Simulate"))
    return is_query or request.rule.action == "s3:GetObject"


def _add_vary(response: S3Response, found: Lookup | None, origins: tuple[str, ...]) -> None:
    """Add the Vary header if the server or the bucket has CORS rules."""
    if origins or (found is not None and documents.CORS in found.bucket.documents):
        response.headers.append(cors_headers.VARY)
