"""A request before it is answered: as it came, and with the rule that it follows."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple, Protocol

from bleepstore.auth.parsed_signature import Proof, SignedAlike
from bleepstore.auth.signer_cache import query_signed_in_header
from bleepstore.domain.errors import S3Error
from bleepstore.domain.names import check_key
from bleepstore.s3.outcome import PLAIN, Protocols
from bleepstore.s3.parsing.body import Wire
from bleepstore.s3.request import Headers, Query, S3Response, Target
from bleepstore.s3.routing.rule import Rule

_PLAIN_READS = frozenset({"GetObject", "HeadObject"})
OF_TAGS = "GET tagging"
_OF_PLAIN_READS = frozenset({"x-amz-date", "x-amz-content-sha256", "x-amz-checksum-mode"})


class Incoming(NamedTuple):
    """A request as the server received it. Nothing in it has been decoded or verified."""

    method: str
    raw_target: str
    headers: Headers
    wire: Wire
    remote_address: str
    is_secure: bool
    protocols: Protocols = PLAIN[1]


class Routed(NamedTuple):
    """A parsed request and its rule.

    `form` is set for plain reads, which ask for a whole object or its tags and nothing else. It is the method, with
    " ENABLED" at the end if the client also wants the object's checksum, or " tagging" for the tags.
    `proof` is what the request signed. It can be set if the same request came before, byte for byte, and spares parsing
    the signature again. `services` are set for other APIs than S3's: the names that the signature may give to the API.
    """

    target: Target
    query: Query
    rule: Rule
    form: str | None = None
    proof: Proof | None = None
    services: tuple[str, ...] = ()


class RoutedAlike:
    """Routes reads that differ from a known one only in target, x-amz-date, invocation id and signature."""

    __slots__ = ("_object", "_read_target", "_route", "_signed")

    def __init__(
        self,
        signed: SignedAlike,
        route: Callable[[str], Routed | None],
        read_target: Callable[[str], tuple[Target, Query]],
    ) -> None:
        """`route` is `Pipeline.route` and `read_target` is `parse_target`, both for the method and headers of the known read."""
        self._signed = signed
        self._route = route
        self._read_target = read_target
        self._object = route("/bucket/key")  # all plain reads of objects have its rule and form

    def route(self, target: str, timestamp: str, invocation_id: str, signature: str) -> Routed | None:
        """Return the routed request, or None if it has to be parsed fully. The target's path must be canonical.

        It has a proof, unless it is one of those whose authentication is timed.
        """
        path, _, raw_query = target.partition("?")
        query = query_signed_in_header(raw_query) if raw_query else ""
        if query is None:
            return None
        proof = self._signed.proof(path, query, timestamp, invocation_id, signature)
        if proof is None:
            return None
        if self._signed.is_timed():
            proof = None
        if not raw_query and self._object is not None:
            try:
                read, parameters = self._read_target(path)
                if read.key is not None:
                    check_key(read.key)
                    return Routed(read, parameters, self._object.rule, self._object.form, proof)
            except S3Error:
                return None
        routed = self._route(target)
        return None if routed is None else routed._replace(proof=proof)


def form_of(rule: Rule, query: Query, headers: Headers) -> str | None:
    """Return the value of `Routed.form`."""
    is_of_tags = rule.operation == "GetObjectTagging" and tuple(query) == ("tagging",)
    if not (is_of_tags or (rule.operation in _PLAIN_READS and query.is_plain)) or not headers.asks_for_all:
        return None
    if not _OF_PLAIN_READS.issuperset(headers.amz_names):
        return None
    if is_of_tags:
        return OF_TAGS
    mode = headers.get("x-amz-checksum-mode")
    if mode is not None and mode.upper() != "ENABLED":
        return None
    return rule.method if mode is None else f"{rule.method} ENABLED"


class OtherApi(Protocol):
    """The routes and the errors of another API than S3's, which is answered on S3's port."""

    def route(self, incoming: Incoming) -> Routed:
        """Raises: S3Error."""

    def refusal(self, error: S3Error, incoming: Incoming, request_id: str) -> S3Response: ...


class Api(NamedTuple):
    """`is_for` tells its requests from all others. `wire` is usually a module that is loaded for the first of them."""

    is_for: Callable[[Incoming], bool]
    wire: OtherApi
