"""The steps that every S3 request takes, whichever server code received it.

parse -> rule -> authenticate -> look up -> authorise -> view. An S3 error at any step becomes the answer. The body is
not read, and no 100 Continue is sent, before the caller is authorised. The exception is a small body whose hash the
client has signed but not sent (s3/parsing/unhashed_body.py).
"""

from __future__ import annotations

import logging
import time
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Protocol

from bleepstore.auth import payload_mode
from bleepstore.auth.authz import resource as access
from bleepstore.auth.parsed_signature import Authenticated, Proof, SignedAlike
from bleepstore.auth.payload_mode import PayloadHashMissing
from bleepstore.core.store import Store
from bleepstore.domain.config import names as documents
from bleepstore.domain.errors import (
    AccessDenied,
    InternalError,
    MethodNotAllowed,
    S3Error,
)
from bleepstore.domain.names import bucket_of_host, check_key, new_request_id
from bleepstore.domain.principals import Principal
from bleepstore.domain.types import Bucket, Lookup
from bleepstore.observe.metrics.cached_responses import PACKED_PER_S, QUICK_S
from bleepstore.s3.access.authorize import authorise, look_up_target
from bleepstore.s3.error_responses import MINIO_ADMIN_PATHS, ErrorResponder, error_of
from bleepstore.s3.outcome import Counts, Ending, Handled, Outcome, Recorder, Repeat
from bleepstore.s3.parsing.body import RequestPayload
from bleepstore.s3.parsing.headers import refuse_unbuilt
from bleepstore.s3.request import Headers, Query, S3Request, S3Response, Target
from bleepstore.s3.response import OBJECT_DATA_OPERATIONS, add_encrypted_at_rest, describe, finalise
from bleepstore.s3.routing.routed import OF_TAGS, Api, Incoming, Routed, RoutedAlike, form_of
from bleepstore.s3.routing.router import Router
from bleepstore.s3.routing.rule import Needs, Rule
from bleepstore.s3.routing.target import ACCOUNT_ID, is_control, parse_target
from bleepstore.util.lazy_import import Later

if TYPE_CHECKING:
    from bleepstore.s3 import access_logs
    from bleepstore.s3.access.rate_limits import FailureLimit, RequestLimits
    from bleepstore.s3.parsing.proxies import TrustedProxies
    from bleepstore.s3.parsing.unhashed_body import UnhashedBodies
    from bleepstore.s3.web import cors_headers, preflight
else:
    access_logs = Later("bleepstore.s3.access_logs")
    cors_headers = Later("bleepstore.s3.web.cors_headers")
    preflight = Later("bleepstore.s3.web.preflight")

_CONTROL = Api(
    lambda incoming: is_control(incoming.raw_target, incoming.headers),
    Later("bleepstore.s3.routing.control"),
)

_log = logging.getLogger("bleepstore.s3")


class Authenticates(Protocol):
    """Implemented by `bleepstore.auth.sigv4.Authenticator`, and by `Unchecked` for servers without authentication."""

    def authenticate(self, method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]) -> Authenticated: ...

    def proof(self, method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]) -> Proof | None: ...

    def alike(self, method: str, headers: Mapping[str, str], proof: Proof) -> SignedAlike | None: ...

    def verify(self, proof: Proof) -> Authenticated | None: ...

    def authenticate_for(
        self, services: Collection[str], method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]
    ) -> Authenticated: ...

    def authenticate_form(self, fields: Mapping[str, str]) -> Principal: ...


@dataclass(frozen=True, slots=True)
class Settings:
    """`domains` are the base domains for virtual-host style. Without `enforces_access` everybody may do everything.

    `proxies` are trusted to say who a client is. With `traces`, the traceparent header of each request is read. This
    takes time, because `Pipeline.repeat` can then answer none. Hosts below `website_domains` are websites, not S3.
    Pages of `cors_origins` may use everything but buckets with CORS rules of their own.
    """

    domains: Sequence[str] = ()
    enforces_access: bool = True
    proxies: TrustedProxies | None = None
    traces: bool = False
    website_domains: Sequence[str] = ()
    cors_origins: tuple[str, ...] = ()


class Pipeline:
    _values: memoryview[float]  # counters of answers from memory; set with the first kept description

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
        """`counts` counts requests; None if metrics are off. `record` is called with the outcome of each request.

        `apis` are answered besides S3. `limits` is None if users and addresses may send any number of requests.
        """
        self._apis = (_CONTROL, *apis)
        self.router = router
        self._authenticator = authenticator
        self._limits = limits
        self._failures = failures
        self._errors = ErrorResponder(store, failures)
        self._authenticate_form = authenticator.authenticate_form
        if limits is not None:
            self._authenticate_form = partial(limits.of_forms, authenticator.authenticate_form)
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
        """Parse a request for a bucket or an object and find its rule. Return None if it has no rule or an error.

        This neither authenticates nor authorises the request.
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
        # `repeat` does not read the traceparent header, so it cannot answer traced requests.
        return Routed(target, query, rule, None if self._settings.traces else form_of(rule, query, headers))

    def prove(self, routed: Routed, headers: Headers) -> Routed | None:
        """Return `routed` with what the request signed, for reuse when the same bytes come again.

        Return None if such a request must be parsed again.
        """
        if not routed.query.is_plain:
            return None
        target = routed.target
        try:
            proof = self._authenticator.proof(routed.rule.method, target.raw_path, target.raw_query, headers.values)
        except S3Error:
            return None
        return routed._replace(proof=proof)

    def alike(self, routed: Routed, headers: Headers) -> RoutedAlike | None:
        """Return a router of reads like this one, or None if it has no signature in its header."""
        method = routed.rule.method
        try:
            proof = self._authenticator.proof(method, routed.target.raw_path, "", headers.values)
        except S3Error:
            return None
        signed = None if proof is None else self._authenticator.alike(method, headers.values, proof)
        if signed is None:
            return None
        read_target = partial(parse_target, host=headers.get("host") or "", domains=self._settings.domains)
        return RoutedAlike(signed, partial(self.route, method, headers=headers), read_target)

    def repeat(self, routed: Routed, headers: Headers, remote_address: str) -> Repeat | None:
        """Return the answer to a plain read if the same was read before and is still in memory, else None. Never waits.

        The caller is authenticated and authorised as in `handle`. If this returns None, call `handle`: it answers all
        requests, and gives the reason of a refusal.
        """
        target, _, rule, form, proof, _ = routed
        if form is None:
            return None
        started = time.perf_counter()
        bucket, key = target.bucket or "", target.key or ""
        looked_up = self._store.metadata.known(bucket, key, inline=rule.needs is Needs.CONTENT)
        if looked_up is None or looked_up.described is None or looked_up.version is None:
            return None
        if headers.get("origin") and (self._origins or documents.CORS in looked_up.bucket.documents):
            return None  # the answer has headers for this origin
        described = looked_up.described.get(form)
        if described is None:
            return None
        body = looked_up.version.content.inline if rule.needs is Needs.CONTENT else described.document or b""
        if body is None:
            return None
        try:
            principal = self._authenticate(rule.method, target, headers, proof).principal
        except S3Error:
            return None
        if self._settings.enforces_access and not access.permits(
            principal, rule.action, looked_up.bucket, looked_up.version, key
        ):
            return None
        if self._proxies is not None:
            remote_address = self._proxies.client(headers, remote_address)
        if self._limits is not None and not self._limits.admits(principal, remote_address, started):
            return None
        outcome = Outcome(
            new_request_id(), rule.method, rule.operation, bucket, key, principal, remote_address, 200, started=started
        )
        seconds = time.perf_counter() - started
        place = described.place
        if place > 0 and seconds <= QUICK_S:
            self._values[place] += 1.0 + seconds * PACKED_PER_S  # inline, because a call would double the cost
        elif place and self._counts is not None:
            self._counts.again(place, seconds, len(body))
        return Repeat(described, body, outcome, self._record, seconds)

    def handle(self, incoming: Incoming, routed: Routed | None = None) -> tuple[S3Response, Ending]:
        """Return the answer and its `Ending`, which must be told when sending begins and ends.

        `routed` is the result of `route` or `prove` for this request, if one of them was called.
        """
        remote_address = incoming.remote_address
        if self._proxies is not None:
            remote_address = self._proxies.client(incoming.headers, remote_address)
        outcome = Handled(new_request_id(), incoming.method, remote_address=remote_address)
        if self._settings.traces:
            outcome.traceparent = incoming.headers.get("traceparent") or ""
        ending = Ending(outcome, self._counts, self._record)
        api = None if routed is not None else next((each for each in self._apis if each.is_for(incoming)), None)
        is_of_page = incoming.headers.get("origin") and incoming.method != "OPTIONS"
        page = cors_headers.Page(incoming.method, incoming.headers, self._origins) if is_of_page else None
        try:
            try:
                if self._limits is not None:
                    self._limits.check_address(remote_address)
                if api is not None:
                    routed = api.wire.route(incoming)
                response = self._answer(incoming, outcome, routed, page)
            except PayloadHashMissing:
                response = self._answer_unhashed(incoming, outcome, routed, page, api)
            except S3Error as error:
                # No name for the error: its traceback holds this frame, which would keep the body until the collector runs.
                response = self._errors.respond(
                    error_of(error, incoming) if api is None else error, incoming, outcome, api
                )
            if page is not None and response.status < 500:  # else the store may be what has failed
                page.find_bucket(self._store, outcome.bucket)
        except Exception:
            _log.exception("request.failed", extra={"request_id": outcome.request_id})
            response = self._errors.respond(InternalError(), incoming, outcome, api)
        if page is not None:
            page.allow(response)
        outcome.status = response.status
        finalise(response, incoming.method, outcome.request_id)
        return response, ending

    def _answer(
        self, incoming: Incoming, outcome: Handled, routed: Routed | None, page: cors_headers.Page | None
    ) -> S3Response:
        headers = incoming.headers
        rule: Rule | None
        no_rule: S3Error | None = None
        if routed is not None:
            target, query, rule, _, proof, services = routed
            outcome.bucket, outcome.key = target.bucket or "", target.key or ""
        else:
            proof, services = None, ()
            target, query = parse_target(incoming.raw_target, headers.get("host") or "", self._settings.domains)
            outcome.bucket, outcome.key = target.bucket or "", target.key or ""
            if incoming.method == "OPTIONS":
                outcome.operation = preflight.OPERATION
                note_bucket = partial(self._note_bucket, outcome, incoming=incoming, page=None)
                return preflight.answer(self._store, target, headers, note_bucket, self._origins)
            # Authenticate even if there is no rule, so that unauthenticated callers learn only that they are refused.
            rule, no_rule = self._match(incoming.method, target, query, headers)
        authenticated = self._authenticate(incoming.method, target, headers, proof, services)
        outcome.principal = authenticated.principal
        if self._limits is not None:
            self._limits.check_user(authenticated.principal)
        headers = headers.without_unset()  # only now, because the signature covers them
        if authenticated.is_presigned and query.in_headers:
            headers = headers.added(query.in_headers).without_unset()
            if "x-amz-copy-source" in headers:
                rule, no_rule = self._match(incoming.method, target, query, headers)
        if no_rule is not None or rule is None:
            raise AccessDenied if authenticated.principal.is_anonymous else no_rule or MethodNotAllowed()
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
            self._note_bucket(outcome, found.bucket, incoming, page, request)
        authorise(request)
        if target.key is not None and rule.operation != "PutObject":
            refuse_unbuilt(headers)
        try:
            response: S3Response = rule.view(request)
        finally:
            outcome.bytes_in = request.received_bytes
            outcome.object_bytes = request.object_bytes
            outcome.operation = request.operation or outcome.operation
            if request.posted is not None:
                outcome.principal, outcome.key = request.posted
        if self._store.encrypted_at_rest and rule.operation in OBJECT_DATA_OPERATIONS:
            add_encrypted_at_rest(response)
        _say_varies(response, found, self._origins)
        response.headers += request.answer_headers
        self._keep_description(request, None if routed is None else routed.form, response, outcome)
        return response

    def _answer_unhashed(
        self,
        incoming: Incoming,
        outcome: Handled,
        routed: Routed | None,
        page: cors_headers.Page | None,
        api: Api | None,
    ) -> S3Response:
        """Answer a request that is signed but does not tell the hash of its body."""
        if self._unhashed is None:
            from bleepstore.s3.parsing.unhashed_body import UnhashedBodies  # few clients sign like this

            self._unhashed = UnhashedBodies(self._store.monotonic)
        try:
            with self._unhashed.received(incoming.wire) as (wire, sha256):
                headers = incoming.headers.added([(payload_mode.HEADER, sha256)])
                hashed = incoming._replace(headers=headers, wire=wire)
                return self._answer(hashed, outcome, routed, page)
        except S3Error as error:
            return self._errors.respond(error, incoming, outcome, api)

    def _note_bucket(
        self,
        outcome: Handled,
        bucket: Bucket,
        incoming: Incoming,
        page: cors_headers.Page | None,
        request: S3Request | None = None,
    ) -> None:
        outcome.has_bucket = True
        if documents.ACCESS_LOG in bucket.documents:
            outcome.access_log = access_logs.describe(
                bucket, incoming.raw_target, incoming.headers, self._store, request, incoming.protocols
            )
        if page is not None:
            page.enter(bucket)

    def _is_secure(self, incoming: Incoming) -> bool:
        if self._proxies is None:
            return incoming.is_secure
        return self._proxies.is_secure(incoming.headers, incoming.remote_address, is_secure=incoming.is_secure)

    def _keep_description(self, request: S3Request, form: str | None, response: S3Response, outcome: Handled) -> None:
        """Keep the headers of an answer for `repeat`, if the metadata engine caches the look-up it was made from."""
        found = request.looked_up
        if form is None or found is None or (found.described is not None and form in found.described):
            return
        if documents.ACCESS_LOG in found.bucket.documents:  # each request is logged with its headers
            return
        known = self._store.metadata.known(found.bucket.name, request.key, inline=request.rule.needs is Needs.CONTENT)
        version = found.version
        # Who asks decides what is told of a lock, and encrypted bytes are not kept as they are sent.
        is_own = version is not None and (version.lock is not None or version.encryption is not None)
        if known is not found or response.status != 200 or is_own:
            return
        outcome.status = 200
        body_bytes = 0 if request.method == "HEAD" else response.content_length or 0
        place = 0
        if self._counts is not None:
            place = self._counts.repeat_place(outcome, body_bytes)
            self._values = self._counts.values
        described = describe(response, place, has_document=form == OF_TAGS)
        if described is not None:
            found.described = {**(found.described or {}), form: described}

    def _authenticate(
        self, method: str, target: Target, headers: Headers, proof: Proof | None, services: Collection[str] = ()
    ) -> Authenticated:
        """Authenticate the caller. If `proof` does not hold, the full check raises the error that gives the reason."""
        authenticated = None if proof is None else self._authenticator.verify(proof)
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


def _say_varies(response: S3Response, found: Lookup | None, origins: tuple[str, ...]) -> None:
    """Add that the answer depends on the request's origin if the server or the bucket has CORS rules."""
    if origins or (found is not None and documents.CORS in found.bucket.documents):
        response.headers.append(cors_headers.VARY)
