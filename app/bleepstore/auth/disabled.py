"""Disabled authentication (`auth.enabled: false`): every request, signed or not, has the same principal."""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping

from bleepstore.auth.canonical import query_pairs
from bleepstore.auth.chunked import UncheckedSigner
from bleepstore.auth.parsed_signature import Authenticated, ParsedSignature
from bleepstore.auth.payload_mode import HEADER, UNSIGNED_PAYLOAD, read_mode
from bleepstore.auth.presigned_parser import presigned_version
from bleepstore.domain.principals import Principal


class DisabledAuthenticator:
    """An `Authenticator` that checks no signatures.

    Request bodies are still decoded, and verified against the hash that the client declares.
    """

    def __init__(self, principal: Principal) -> None:
        self._principal = principal

    def authenticate(self, method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]) -> Authenticated:
        """Return the caller, which is always the same principal, and the body's encoding.

        The encoding is read from x-amz-content-sha256. Raises: InvalidArgument if that header is invalid.
        """
        mode = read_mode(headers.get(HEADER, UNSIGNED_PAYLOAD).strip(" \t"))
        seed = UncheckedSigner() if mode.has_signatures else None
        in_query = bool(raw_query) and presigned_version(query_pairs(raw_query)) > 0
        return Authenticated(self._principal, mode, seed, in_query)

    def authenticate_for(
        self, _services: Collection[str], method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]
    ) -> Authenticated:
        if headers.get(HEADER, "").endswith("="):  # a hash in base64, as Iceberg's clients send it
            headers = {}
        return self.authenticate(method, raw_path, raw_query, headers)

    def authenticate_form(self, fields: Mapping[str, str]) -> Principal:
        return self._principal

    def parse_signature(
        self, method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]
    ) -> ParsedSignature | None:
        """Return a `ParsedSignature`, which lets `verify` accept identical requests without parsing them.

        Authentication is disabled, so the result holds no actual signature, only the body's encoding and whether the
        URL is presigned. Return None if the body has signed chunks, because only `authenticate` sets up their decoding.

        Raises: the same errors as `authenticate()`.
        """
        _, payload, seed, in_query = self.authenticate(method, raw_path, raw_query, headers)
        return (
            ParsedSignature(
                claim=None, text=b"", payload=payload, since_s=-math.inf, until_s=math.inf, is_presigned=in_query
            )
            if seed is None
            else None
        )

    def signature_template(self, _method: str, _headers: Mapping[str, str], _parsed_signature: ParsedSignature) -> None:
        """Return None, because this authenticator parses no signatures.

        With authentication enabled, `alike()` returns a `SignatureTemplate`, which speeds up parsing for later requests
        with similar headers.
        """

    def verify(self, parsed_signature: ParsedSignature) -> Authenticated:
        return Authenticated(self._principal, parsed_signature.payload, None, parsed_signature.is_presigned)
