"""Verifies the signatures of clients whose clock a test has frozen or moved."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping

from bleepstore.auth.canonical import query_pairs
from bleepstore.auth.parsed_signature import Authenticated
from bleepstore.auth.presigned_parser import presigned_version
from bleepstore.auth.signature_parser import read_moment
from bleepstore.auth.sigv4 import Authenticator
from bleepstore.domain.principals import Principal


class AnyDateAuthenticator:
    """Accepts a correct signature of any date. A presigned URL expires by the clock `client_s`."""

    def __init__(self, strict: Authenticator, client_s: Callable[[], float]) -> None:
        self._strict, self._client_s = strict, client_s

    def authenticate(self, method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]) -> Authenticated:
        return self._timed(raw_query, headers).authenticate(method, raw_path, raw_query, headers)

    def authenticate_for(
        self, services: Collection[str], method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]
    ) -> Authenticated:
        return self._timed(raw_query, headers).authenticate_for(services, method, raw_path, raw_query, headers)

    def authenticate_form(self, fields: Mapping[str, str]) -> Principal:
        return self._strict.authenticate_form(fields)

    def parse_signature(self, *_: object) -> None:
        """Return None, so that no signature is cached and every request goes through `authenticate`."""

    alike = verify = parse_signature

    def _timed(self, raw_query: str, headers: Mapping[str, str]) -> Authenticator:
        if "authorization" in headers:
            return self._strict.at(read_moment(headers.get("x-amz-date") or headers.get("date", "")) or 0)
        query = query_pairs(raw_query)
        if not presigned_version(query):
            return self._strict
        return self._strict.at(max(read_moment(dict(query).get("X-Amz-Date", "")) or 0, self._client_s()))
