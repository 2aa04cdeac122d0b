"""A request before and after routing (`Incoming` and `Routed`), and the interface for other APIs on the S3 port."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple, Protocol

from bleepstore.auth.parsed_signature import ParsedSignature, SignatureTemplate
from bleepstore.auth.signer_cache import query_signed_in_header
from bleepstore.domain.errors import S3Error
from bleepstore.domain.names import check_key
from bleepstore.domain.types import Lookup
from bleepstore.s3.outcome import PLAIN, Protocols
from bleepstore.s3.parsing.body import Wire
from bleepstore.s3.request import Headers, Query, S3Request, S3Response, Target
from bleepstore.s3.routing.rule import Rule
from bleepstore.s3.routing.service_paths import API_PATHS, SERVICE_PATHS, SERVICE_PREFIX
from bleepstore.util.frozen import new_tuple

_OTHER_SERVICES = (SERVICE_PREFIX, *API_PATHS)


class Incoming(NamedTuple):
    """A request as the server received it. Nothing in it has been decoded or verified.

    `looked_up` is the result of `Pipeline.look_up`, if the server has called that. `on_authorised` is called before the
    request has any effect, and may reject it by raising an S3 error.
    """

    method: str
    raw_target: str
    headers: Headers
    wire: Wire
    remote_address: str
    is_secure: bool
    protocols: Protocols = PLAIN[1]
    looked_up: Lookup | None = None
    on_authorised: Callable[[S3Request], None] | None = None


class Routed(NamedTuple):
    """A parsed request and the routing rule that it matched.

    The field `parsed_signature` is set only if an earlier request could serve as a template for parsing the signature.

    The field `services` is set only for APIs other than S3. It lists the service names that the signature may use.
    """

    target: Target
    query: Query
    rule: Rule
    parsed_signature: ParsedSignature | None = None
    services: tuple[str, ...] = ()


class TemplateRouter:
    """Routes a GET or HEAD request quickly, by reusing the routing of an earlier, nearly identical request.

    The new request may differ from the earlier one only as `SignatureTemplate` allows.
    """

    __slots__ = ("_object", "_read_target", "_route", "_signed")

    def __init__(
        self,
        signed: SignatureTemplate,
        route: Callable[[str], Routed | None],
        read_target: Callable[[str], tuple[Target, Query]],
    ) -> None:
        """Create a router for requests that resemble an earlier GET or HEAD request.

        `signed` is a template made from the earlier request. It speeds up parsing the signature of a new request.

        The callbacks `route` and `read_target` wrap `Pipeline.route()` and `parse_target()`. Each takes only a request
        target (path and query), and gets its other arguments from the earlier request.
        """
        self._signed = signed
        self._route = route
        self._read_target = read_target
        self._object = route("/bucket/key")  # supplies the rule for every object read without a query

    def route(self, target: str, headers: Headers, signature: str) -> Routed | None:
        """Route a request that resembles the one that this router was built from.

        The path in `target` must already be in the canonical form that is used for signing. Return None if the request
        has to be parsed in full instead.

        The result normally includes the parsed signature. The signature is omitted for a sample of requests, so that
        they go through full authentication and the server can measure how long that takes.
        """
        path, _, raw_query = target.partition("?")
        query = query_signed_in_header(raw_query) if raw_query else ""
        if query is None or path.startswith(_OTHER_SERVICES) or path in SERVICE_PATHS:
            return None
        parsed_signature = self._signed.parse_signature(path, query, headers.values, signature)
        if parsed_signature is None:
            return None
        if self._signed.is_timed():
            parsed_signature = None
        if not raw_query and self._object is not None:
            try:
                read, parameters = self._read_target(path)
                if read.key is not None:
                    check_key(read.key)
                    return new_tuple(Routed, (read, parameters, self._object.rule, parsed_signature, ()))
            except S3Error:
                return None
        routed = self._route(target)
        return routed and new_tuple(Routed, (*routed[:3], parsed_signature, ()))


class OtherApi(Protocol):
    """The interface of an API that shares the S3 port: it routes its own requests and renders its own errors."""

    def route(self, incoming: Incoming) -> Routed:
        """Parse the request, and select the routing rule for its operation. Raises: S3Error."""

    def rejection(self, error: S3Error, incoming: Incoming, request_id: str) -> S3Response: ...


class Api(NamedTuple):
    """An API other than S3 that is served on the S3 port.

    * `name`: the name of its Flask endpoint.
    * `matches`: a function that returns whether a request is meant for this API.
    * `wire`: the API's wire protocol, which routes requests and renders errors. It is usually a lazily imported module.
    """

    name: str
    matches: Callable[[Incoming], bool]
    wire: OtherApi
