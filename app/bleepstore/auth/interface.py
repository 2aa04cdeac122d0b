"""The interface through which the S3 pipeline and the administration API authenticate requests."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Protocol

from bleepstore.auth.parsed_signature import Authenticated, ParsedSignature, SignatureTemplate
from bleepstore.domain.principals import Principal


class Authenticates(Protocol):
    """The authenticator interface: `auth.sigv4.Authenticator`, or `DisabledAuthenticator` if authentication is off."""

    def authenticate(self, method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]) -> Authenticated: ...

    def parse_signature(
        self, method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]
    ) -> ParsedSignature | None: ...

    def signature_template(
        self, method: str, headers: Mapping[str, str], parsed_signature: ParsedSignature
    ) -> SignatureTemplate | None: ...

    def verify(self, parsed_signature: ParsedSignature) -> Authenticated | None: ...

    def authenticate_for(
        self, services: Collection[str], method: str, raw_path: str, raw_query: str, headers: Mapping[str, str]
    ) -> Authenticated: ...

    def authenticate_form(self, fields: Mapping[str, str]) -> Principal: ...
