"""Serves plain reads of a whole object or its tags without running their views.

A response's serialised headers are attached to the object's entry in the metadata engine's cache, and are evicted with
it. Access decisions, data keys and decrypted bytes are never cached.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TYPE_CHECKING, NoReturn, cast

from bleepstore.auth.authz import resource as access
from bleepstore.auth.parsed_signature import Authenticated, ParsedSignature
from bleepstore.core import bodies
from bleepstore.core.integrity.expected import is_intact
from bleepstore.core.objects.read import needed_bytes, open_at_once
from bleepstore.core.store import Store
from bleepstore.domain.config import names as documents
from bleepstore.domain.errors import InternalError, S3Error
from bleepstore.domain.names import new_request_id
from bleepstore.domain.principals import Principal
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import Body, Described, Lookup, Version
from bleepstore.observe.metrics.cached_responses import PACKED_PER_S, QUICK_S
from bleepstore.runtime.transfer_memory import BUDGET
from bleepstore.s3.access.authorize import PolicyContext
from bleepstore.s3.outcome import CachedResponse, Counts, HandledOutcome, Outcome, Protocols, Recorder, RequestTracker
from bleepstore.s3.plain_reads import depends_on_caller, is_plain, plain_response
from bleepstore.s3.request import Headers, S3Request, S3Response, Target
from bleepstore.s3.response import BlobResponse, SentBody, add_encrypted_at_rest, add_vary, describe
from bleepstore.s3.routing.routed import TAGS_FORM, Routed
from bleepstore.s3.routing.rule import Needs, Rule
from bleepstore.s3.settings import Settings

if TYPE_CHECKING:
    from bleepstore.auth.authz.identity import IamIdentity
    from bleepstore.s3.access.rate_limits import RequestLimits

SHORT_FILE_MAX_BYTES = 64 << 10

Authenticate = Callable[[str, Target, Headers, ParsedSignature | None], Authenticated]
# A plain read, its cache key (`Routed.form`), its object, and the seconds that the lookup took.
Found = tuple[Routed, str, Lookup, Version, float]


class ResponseCache:
    """A part of the `Pipeline`, which describes the arguments."""

    _values: memoryview[float]  # the metric values; set when the first response is cached

    def __init__(
        self,
        authenticate: Authenticate,
        store: Store,
        settings: Settings,
        record: Recorder,
        counts: Counts | None,
        limits: RequestLimits | None,
    ) -> None:
        self._authenticate = authenticate
        self._store = store
        self._settings = settings
        self._record = record
        self._counts = counts
        self._limits = limits

    def look_up(self, routed: Routed) -> Found | None:
        """Find the object of a plain read, without switching greenlets. Return None for any other request."""
        target, _, rule, form, _, _ = routed
        if form is None:
            return None
        started, metadata = time.perf_counter(), self._store.metadata
        # A request above its rate limit must not cost a read of the database.
        look_up = metadata.look_up_at_once if self._limits is None else metadata.known
        found = look_up(target.bucket or "", target.key or "", inline=rule.needs is Needs.CONTENT)
        if found is None or found.version is None:
            return None
        return routed, form, found, found.version, time.perf_counter() - started

    def repeat(
        self, read: Found, headers: Headers, peer: str, is_secure: bool, protocols: Protocols
    ) -> CachedResponse | BlobResponse | None:
        """Return the response to a plain read, without switching greenlets.

        The headers come from the cache, or from the metadata alone (plain_reads.py). The client is authenticated and
        authorised as in `Pipeline.handle()`. `peer` and `is_secure` describe the connection, which may be a proxy's.

        Return None if the request is rejected or needs its view. The server must then call `Pipeline.handle()` to get
        the response or the error.
        """
        routed, form, found, version, spent_s = read
        target, _, rule, _, parsed_signature, _ = routed
        now_s, settings = time.perf_counter(), self._settings
        started, bucket, key, needs_content = now_s - spent_s, version.bucket, version.key, rule.needs is Needs.CONTENT
        described = None if found.described is None else found.described.get(form)
        body = version.content.inline if needs_content else (described and described.document) or b""
        is_sealed = needs_content and version.encryption is not None
        if (
            (described is None and not (is_plain(found.bucket, version, form) and self._is_settled(found, form)))
            # If the read failed, `handle()` would count the request against its rate limit again.
            or (self._limits is not None and (body is None or is_sealed))
            or (body is None and version.content.blob is None)
            or (is_sealed and not self._store.keys.has_ring)
            or (headers.get("origin") and (settings.cors_origins or documents.CORS in found.bucket.documents))
        ):
            return None
        try:
            principal = self._authenticate(rule.method, target, headers, parsed_signature).principal
        except S3Error:
            return None
        if settings.enforces_access and not (
            access.permits(principal, rule.action, found.bucket, version, key)
            or self._meets_conditions(routed, headers, principal, found, peer, is_secure, protocols)
        ):
            return None
        described = described or self._describe_plain(found, version, rule, form, body)
        remote_address = peer if settings.proxies is None else settings.proxies.client(headers, peer)
        if described is None or (
            self._limits is not None and not self._limits.admits(principal, remote_address, now_s)
        ):
            return None
        facts = new_request_id(), rule.method, rule.operation, bucket, key, principal, remote_address, 200, "", 0, 0
        if body is None or is_sealed:
            opened = open_at_once(self._store, version)
            if not isinstance(opened, bytes) or (body is None and not _is_short_file(version)):
                return self._tracked(opened, version, described, HandledOutcome(*facts, started, has_bucket=True))
            body = opened
        seconds = time.perf_counter() - started
        metric_offset = described.place
        if metric_offset > 0 and seconds <= QUICK_S:
            self._values[metric_offset] += 1.0 + seconds * PACKED_PER_S  # inlined: a call would double the cost
        elif metric_offset and self._counts is not None:
            self._counts.again(metric_offset, seconds, len(body))
        return CachedResponse(described, body, Outcome(*facts, started), self._record, seconds)

    def keep(self, request: S3Request, form: str | None, response: S3Response, outcome: HandledOutcome) -> None:
        """Cache the headers that a view has produced, if the read is plain and the engine has cached the object."""
        found = request.looked_up
        if form is None or found is None or (found.described is not None and form in found.described):
            return
        if not isinstance(response.body, bytes):
            return
        if documents.ACCESS_LOG in found.bucket.documents:  # access logging needs the full pipeline
            return
        if outcome.filters is not None and outcome.filters(outcome.key):  # so do the metrics of a filter
            return
        known = self._store.metadata.known(found.bucket.name, request.key, inline=request.rule.needs is Needs.CONTENT)
        version = found.version
        if known is not found or response.status != 200 or (version is not None and depends_on_caller(version)):
            return
        if not self._is_settled(found, form):
            return
        outcome.status = 200
        body_bytes = 0 if request.method == "HEAD" else response.content_length or 0
        _describe(found, form, response, self._metric_offset(outcome, body_bytes))

    def _is_settled(self, found: Lookup, form: str) -> bool:
        """Return False if a response needs the origin's word without reading its bytes, or the key is excluded."""
        rules, version = rules_of(found.bucket), found.version
        if rules.attachment is None or version is None:
            return True
        is_unread = not version.size_bytes or form.startswith("HEAD")
        return not ((is_unread and rules.may_be_stale(version)) or self._store.origins().hides(found.bucket, version))

    def _meets_conditions(
        self,
        routed: Routed,
        headers: Headers,
        principal: Principal,
        found: Lookup,
        peer: str,
        is_secure: bool,
        protocols: Protocols,
    ) -> bool:
        """Authorise a read again, now with the request's values for the conditions and variables in policies."""
        if principal.member is not None and cast("IamIdentity", principal.member).own_policies.is_long:
            return False  # their evaluation switches greenlets
        if (proxies := self._settings.proxies) is not None:
            peer, is_secure = proxies.client(headers, peer), proxies.is_secure(headers, peer, is_secure=is_secure)
        target, rule = routed.target, routed.rule
        request = S3Request(
            rule.method, target, routed.query, headers, _no_payload, principal, "", rule, self._store,
            remote_address=peer, is_secure=is_secure, looked_up=found, is_signed=not principal.is_anonymous,
            protocols=protocols,
        )  # fmt: skip
        return access.permits(principal, rule.action, found.bucket, found.version, target.key, PolicyContext(request))

    def _describe_plain(
        self, found: Lookup, version: Version, rule: Rule, form: str, body: bytes | None
    ) -> Described | None:
        """Build and cache the headers that the view would return. `body` is the stored bytes, or None for a blob."""
        response = plain_response(found.bucket, version, form)
        if self._store.encrypted_at_rest:
            add_encrypted_at_rest(response)
        add_vary(response, found, self._settings.cors_origins)
        if body is None and not _is_short_file(version):
            return _describe(found, form, response, 0)
        is_get = rule.method == "GET"
        if is_get and body is not None and not is_intact(body, version):
            return None  # the view reports the damage. Intact bytes stay in memory, so one check is enough.
        labels = HandledOutcome(
            "", rule.method, rule.operation, version.bucket, version.key, status=200, has_bucket=True
        )
        return _describe(found, form, response, self._metric_offset(labels, version.size_bytes if is_get else 0))

    def _tracked(
        self, body: Body | None, version: Version, described: Described, outcome: HandledOutcome
    ) -> BlobResponse | None:
        """Return a response with the open blob, or None. Sending may wait for the disk, so the request is tracked."""
        if body is None:
            return None
        if (more_bytes := needed_bytes(body)) is not None and not BUDGET.has_room(more_bytes):
            bodies.close(body)
            return None
        tracker = RequestTracker(outcome, self._counts, self._record)
        response = S3Response(200, [], body, version.size_bytes)
        return BlobResponse(described, outcome.request_id, SentBody(response, tracker, tracker.begin))

    def _metric_offset(self, outcome: HandledOutcome, body_bytes: int) -> int:
        if self._counts is None:
            return 0
        offset = self._counts.cached_offset(outcome, body_bytes)
        self._values = self._counts.values
        return offset


def _is_short_file(version: Version) -> bool:
    """Return whether an origin's object is sent like inline data, which needs no greenlet."""
    return version.size_bytes <= SHORT_FILE_MAX_BYTES and bool(version.content.origin_ref)


def _no_payload() -> NoReturn:
    raise InternalError


def _describe(found: Lookup, form: str, response: S3Response, metric_offset: int) -> Described | None:
    """Serialise a response's headers, and keep them with `found`. Return None if they cannot be cached."""
    described = describe(response, metric_offset, has_document=form == TAGS_FORM)
    if described is not None:
        found.described = {**(found.described or {}), form: described}
    return described
