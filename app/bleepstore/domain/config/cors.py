"""A bucket's CORS rules, which define the cross-origin requests that browsers may send to it.

Source: "Elements of a CORS configuration", AWS S3 user guide; specs/cors.md.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from bleepstore.domain.config.names import CORS
from bleepstore.domain.errors import InvalidArgument, InvalidRequest
from bleepstore.domain.policy.globs import Glob
from bleepstore.util.sized_cache import DOCUMENTS_MAX_BYTES, sized_cache

DOCUMENT: Final = CORS  # key in `Bucket.documents`; the value is written by `dump`
METHODS: Final = ("GET", "PUT", "HEAD", "POST", "DELETE")
RULES_MAX: Final = 100
ID_MAX: Final = 255
REQUESTED_HEADERS_MAX: Final = 200  # limits the cost of matching; browsers request only a few headers

_HEADER_NAME = re.compile(r"[!#$%&'+.^_`|~0-9A-Za-z-]*")  # RFC 9110 section 5.6.2, without "*"
# The response headers to expose. Browsers ignore "*" if the request has cookies, so common headers are also named.
_ALL_HEADERS = (
    "*", "Accept-Ranges", "Content-Disposition", "Content-Encoding", "Content-Range", "Date", "ETag",
    "x-amz-request-id", "x-amz-version-id",
)  # fmt: skip


class Rule(NamedTuple):
    """One CORSRule. An origin or an allowed header may contain one "*", which matches any string."""

    origins: tuple[str, ...]
    methods: tuple[str, ...]
    allowed_headers: tuple[str, ...] = ()
    exposed_headers: tuple[str, ...] = ()
    max_age_s: int | None = None
    id: str | None = None


def check(rules: Sequence[Rule]) -> None:
    """Validate a bucket's CORS rules. Raises: InvalidRequest, InvalidArgument."""
    if len(rules) > RULES_MAX:
        raise InvalidRequest(f"The number of CORS rules should not exceed allowed limit of {RULES_MAX} rules.")
    for rule in rules:
        for method in rule.methods:
            if method not in METHODS:
                raise InvalidRequest(f"Found unsupported HTTP method in CORS config. Unsupported method is {method}")
        for name, texts in (("AllowedOrigin", rule.origins), ("AllowedHeader", rule.allowed_headers)):
            for text in texts:
                if text.count("*") > 1:
                    raise InvalidRequest(f'{name} "{text}" can not have more than one wildcard.')
        for text in rule.exposed_headers:
            if "*" in text:
                raise InvalidRequest(
                    f'ExposeHeader "{text}" contains wildcard. We currently do not support wildcard for ExposeHeader.'
                )
            if not _HEADER_NAME.fullmatch(text):
                raise InvalidRequest(f'ExposeHeader "{text}" contains invalid character.')
        if rule.id is not None and len(rule.id) > ID_MAX:
            raise InvalidArgument(f"ID length should not exceed allowed limit of {ID_MAX}", ArgumentName="ID")


def server_rules(patterns: Collection[str], origin: str) -> tuple[Rule, ...]:
    """Return the server-wide CORS rules for `origin`. `patterns` is the setting `server.cors_origins`.

    If a pattern matches the origin, the result is one rule that allows everything. Otherwise the result is empty. As in
    MinIO, a pattern may contain any number of "*" and "?" wildcards.
    """
    matching = {pattern for pattern in patterns if Glob([(pattern, True)]).matches(origin)}
    if not matching:
        return ()
    # If only the pattern "*" matches, do not let the origin send cookies: a proxy in front of the server might accept
    # them as a login.
    return (Rule(("*" if matching == {"*"} else origin,), METHODS, ("*",), _ALL_HEADERS),)


def find(rules: Sequence[Rule], origin: str, method: str, requested_headers: Collection[str]) -> Rule | None:
    """Return the first rule that allows the origin, the method and all requested headers (given in lower case)."""
    if len(requested_headers) > REQUESTED_HEADERS_MAX:
        return None
    for rule in rules:
        if (
            method in rule.methods
            and any(_matches(pattern, origin) for pattern in rule.origins)
            and _allows_headers(rule, requested_headers)
        ):
            return rule
    return None


def _allows_headers(rule: Rule, requested: Collection[str]) -> bool:
    if not requested:
        return True
    patterns = [pattern.lower() for pattern in rule.allowed_headers]
    return all(any(_matches(pattern, name) for pattern in patterns) for name in requested)


def _matches(pattern: str, text: str) -> bool:
    beginning, star, end = pattern.partition("*")
    if not star:
        return text == pattern
    return len(text) >= len(beginning) + len(end) and text.startswith(beginning) and text.endswith(end)


def dump(rules: Sequence[Rule]) -> str:
    return json.dumps(rules, separators=(",", ":"))


@sized_cache(DOCUMENTS_MAX_BYTES)
def load(text: str) -> tuple[Rule, ...]:
    """Parse the output of `dump`. Raises: ValueError or TypeError for any other input."""
    return tuple(
        Rule(
            origins=tuple(origins), methods=tuple(methods), allowed_headers=tuple(allowed),
            exposed_headers=tuple(exposed), max_age_s=max_age_s, id=id_,
        )
        for origins, methods, allowed, exposed, max_age_s, id_ in json.loads(text)
    )  # fmt: skip
