"""Uses a request's method, target and query parameters to choose exactly one routing rule.

A sub-resource is a query parameter that selects an operation, such as `?tagging`. If a request has a known AWS
sub-resource that no rule matches, the response is MethodNotAllowed. The request never falls back to the base operation,
which is the one that would run without the parameter (PutObject, for example).

Unknown parameters are ignored on GET and HEAD and rejected on other methods. An unknown parameter could be a
sub-resource that AWS adds later, and running the base operation instead could destroy data. Source: specs/routing.md.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cache

from bleepstore.domain.errors import InvalidArgument, MethodNotAllowed, S3Error, S3NotImplemented
from bleepstore.domain.names import shown
from bleepstore.s3.parsing.headers import RESPONSE_OVERRIDES
from bleepstore.s3.request import Headers, Query, S3Request, S3Response, Target
from bleepstore.s3.routing.rule import COPY_SOURCE, Level, Rule
from bleepstore.s3.routing.subresources import BUCKET_SUBRESOURCES, EVENTS, OBJECT_SUBRESOURCES, PART, UNIMPLEMENTED

View = Callable[[S3Request], S3Response]

METHODS = ("GET", "HEAD", "PUT", "POST", "DELETE")  # every method that a rule can have
REPLICATION_REQUEST = "x-minio-source-replication-request"


class Router:
    """The server's routing table.

    `rules_for` returns the rules with a `Rule.selector`. `replica_rules` returns the rules for objects that take
    precedence in requests from another server's replication. Each is called when the first such request arrives.
    """

    def __init__(
        self, rules_for: Callable[[str], Iterable[Rule]], replica_rules: Callable[[], Iterable[Rule]] = tuple
    ) -> None:
        self._replica_rules = cache(lambda: {(r.method, r.subresource, r.copies): r for r in replica_rules()})
        self._routes = cache(lambda selector: _by_route(rules_for(selector)))
        # The rules for requests without parameters.
        self._base = {route: last for route, (*_, last) in self._routes("").items() if last.query is None}

    def match(self, method: str, target: Target, query: Query, headers: Headers) -> Rule:
        """Return a request's rule.

        Raises: MethodNotAllowed, InvalidArgument (conflicting or unknown parameters), S3NotImplemented.
        """
        level = level_of(target)
        if REPLICATION_REQUEST in headers.values and level is Level.OBJECT:
            route = method, _subresource(method, level, query), COPY_SOURCE in headers
            variant = self._replica_rules().get(route)
            if variant is not None:
                _reject_unknown_parameters(variant, query)
                return variant
        if query.is_plain and COPY_SOURCE not in headers.values:
            base = self._base.get((method, level))
            if base is not None:
                return base
        subresource = _subresource(method, level, query)
        candidates = self._routes(subresource).get((method, level), ())
        if not subresource and COPY_SOURCE in headers:
            candidates = self._routes(COPY_SOURCE).get((method, level), candidates)
        for rule in candidates:
            if rule.copies and COPY_SOURCE not in headers:
                continue
            if rule.query is not None and query.get(rule.query[0]) != rule.query[1]:
                continue
            if method not in ("GET", "HEAD"):
                _reject_unknown_parameters(rule, query)
            return rule
        raise self._no_rule(method, level, subresource)

    def _no_rule(self, method: str, level: Level, subresource: str) -> S3Error:
        allowed = [each for each in METHODS if (each, level) in self._routes(subresource)]
        resource = subresource.upper() or level.upper()
        return MethodNotAllowed(headers=(("Allow", ", ".join(allowed)),), Method=method, ResourceType=resource)


def _by_route(rules: Iterable[Rule]) -> dict[tuple[str, str], list[Rule]]:
    """Group rules by method and level. Special cases come first, so the plain operation matches only the remainder."""
    routes: dict[tuple[str, str], list[Rule]] = {}
    for rule in sorted(rules, key=lambda rule: (not rule.copies, rule.query is None)):
        routes.setdefault((rule.method, rule.level), []).append(rule)
    return routes


def level_of(target: Target) -> Level:
    if target.bucket is None:
        return Level.SERVICE
    return Level.BUCKET if target.key is None else Level.OBJECT


def _subresource(method: str, level: Level, query: Query) -> str:
    if unimplemented := UNIMPLEMENTED[level].intersection(query):
        raise S3NotImplemented(f"The query parameter {min(unimplemented)} is not implemented.")
    if level is Level.SERVICE:
        return EVENTS if EVENTS in query else ""
    known = BUCKET_SUBRESOURCES if level is Level.BUCKET else OBJECT_SUBRESOURCES
    named = [name for name in query if name in known]
    if len(named) > 1:
        raise InvalidArgument.about(
            "ResourceType", named[1], "Conflicting query string parameters: " + ", ".join(sorted(named))
        )
    if level is Level.OBJECT and (method != "GET" or "uploadId" in query):
        multipart = _multipart(method, query)
        if multipart:
            if named:
                raise InvalidArgument.about("ResourceType", named[0], "Conflicting query string parameters.")
            return multipart
    return named[0] if named else ""


def _multipart(method: str, query: Query) -> str:
    """Return the sub-resource "uploadId" if the request addresses a multipart upload, otherwise "".

    AWS's API model lists `uploadId` and `partNumber` as ordinary parameters. The router treats them like sub-resources,
    because they select the operation.
    """
    has_upload, has_part = "uploadId" in query, "partNumber" in query
    if method == "GET" and has_upload and PART in query:
        raise S3NotImplemented("GetPart is not implemented.")
    if method == "PUT" and has_upload != has_part:
        missing = "partNumber" if has_upload else "uploadId"
        raise InvalidArgument.about(missing, "", f"This operation needs the {missing} parameter.")
    return "uploadId" if has_upload else ""


# A query with all of these parameters uses Signature Version 2. The router accepts them, and authentication decides
# whether Version 2 is allowed.
_SIGNATURE_V2 = frozenset({"AWSAccessKeyId", "Expires", "Signature"})
# Some SDKs copy an upload's headers into the presigned query. AWS accepts these parameters but stores only the real
# headers. See github.com/aws/aws-sdk-js, issues 151 (Content-MD5), 542 (Content-Disposition) and 780 (Content-Type).
_COPIED_BY_SIGNERS = frozenset(
    {
        "cache-control",
        "content-disposition",
        "content-encoding",
        "content-language",
        "content-length",
        "content-md5",
        "content-type",
        "expires",
        # Bun adds these to a presigned URL for any method. They affect only GET and HEAD.
        *RESPONSE_OVERRIDES,
    }
)


def _reject_unknown_parameters(rule: Rule, query: Query) -> None:
    is_v2 = set(query) >= _SIGNATURE_V2
    is_presigned = is_v2 or "X-Amz-Credential" in query
    for name in query:
        # The base operation has the sub-resource "", which must not match a parameter with an empty name.
        if (rule.subresource and name == rule.subresource) or name in rule.parameters:
            continue
        if rule.subresource == "uploadId" and name in ("uploadId", "partNumber"):
            continue
        if name[:2].lower() == "x-" or (is_v2 and name in _SIGNATURE_V2):
            continue
        if is_presigned and name.lower() in _COPIED_BY_SIGNERS:
            continue
        raise InvalidArgument.about(
            name, query.get(name) or "", f"This operation does not take the query parameter '{shown(name)}'."
        )
