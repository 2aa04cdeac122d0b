"""Data types for authentication: its result, and parsed signatures that later requests can reuse."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from hashlib import sha256
from typing import NamedTuple

from bleepstore.auth.canonical import ALGORITHM, canonical_request
from bleepstore.auth.chunked import ChunkSigner
from bleepstore.auth.credentials import read_timestamp
from bleepstore.auth.payload_mode import PayloadMode
from bleepstore.auth.signature_parser import SKEW_MAX_S, Claim
from bleepstore.auth.signer_cache import TOKEN
from bleepstore.domain.principals import Principal
from bleepstore.util.frozen import new_tuple


class Authenticated(NamedTuple):
    """The result of authentication: the caller, and how to read the body.

    If the body has signed chunks (`payload.has_signatures`), `seed` is the signer that verifies them. Otherwise it is
    None.
    """

    principal: Principal
    payload: PayloadMode
    seed: ChunkSigner | None = None
    is_presigned: bool = False


class ParsedSignature(NamedTuple):
    """A request's signature and string to sign, parsed once and reused for byte-identical requests.

    Only the parsing is reused: `Authenticator.verify` still verifies each request.

    The fields `since_s` and `until_s` give the period in which the signature is valid, in seconds since the epoch. The
    field `claim` holds the signature parameters, or None if there is no signature to verify. The field `token` is the
    session token.
    """

    claim: Claim | None
    text: bytes  # the string to sign
    payload: PayloadMode
    since_s: float
    until_s: float
    is_presigned: bool
    token: str | None = None


INVOCATION_ID = "amz-sdk-invocation-id"  # a new value in each AWS SDK request; some SDKs sign it
_MARK = "\0"  # a placeholder for the invocation ID; no header can contain it


class SignatureTemplate:
    """Builds the `ParsedSignature` of a request cheaply, by reusing the work done for an earlier, similar request.

    The two requests may differ only in their path and query, x-amz-date, SDK invocation ID and signature. They must be
    signed in the Authorization header, and the signature must cover x-amz-date.
    """

    __slots__ = (
        "_after_id",
        "_before_id",
        "_claim",
        "_headers",
        "_method",
        "_mode",
        "_moment_s",
        "_signs_id",
        "_text",
        "_token",
        "is_timed",
    )

    def __init__(
        self,
        method: str,
        headers: Mapping[str, str],
        claim: Claim,
        mode: PayloadMode,
        is_timed: Callable[[], bool],
    ) -> None:
        """Create a template from a request that `Authenticator.parse_signature()` has parsed and accepted.

        The server measures how long authentication takes for a sample of requests. Before using the template for a
        request, call `is_timed()` to find out whether the request is in that sample. If it is, pass the request to
        `Authenticator.authenticate()` instead, which takes the measurement.
        """
        self.is_timed = is_timed
        self._method = method
        self._headers = {**headers, INVOCATION_ID: _MARK}
        self._signs_id = INVOCATION_ID in claim.signed
        self._claim = claim
        self._mode = mode
        self._token = headers.get(TOKEN)
        self._moment_s, self._before_id, self._after_id, self._text = 0, "", "", ""
        self._set_time(claim.timestamp)

    def parse_signature(
        self, path: str, query: str, timestamp: str, invocation_id: str, signature: str
    ) -> ParsedSignature | None:
        """Return the `ParsedSignature` of a request that differs from the template's request only in these arguments.

        `path` and `query` must be in canonical form.

        Return None if `timestamp` is malformed, or is not on the same day as the template's request.
        """
        if timestamp != self._claim.timestamp and not self._set_time(timestamp):
            return None
        signed_id = invocation_id if self._signs_id else ""
        request = f"{self._method}\n{path}\n{query}{self._before_id}{signed_id}{self._after_id}".encode("latin-1")
        text = f"{self._text}{sha256(request).hexdigest()}".encode("latin-1")
        claim, moment_s = self._claim, self._moment_s
        claim = Claim(claim.scope, timestamp, claim.signed, signature, claim.payload_hash, query)
        return new_tuple(
            ParsedSignature, (claim, text, self._mode, moment_s - SKEW_MAX_S, moment_s + SKEW_MAX_S, False, self._token)
        )

    def _set_time(self, timestamp: str) -> bool:
        """Precompute the parts of the string to sign that all requests with this timestamp share.

        Return False if the timestamp is malformed or its date differs from the date in the credential scope.
        """
        claim, moment_s = self._claim, read_timestamp(timestamp)
        if moment_s is None or timestamp[:8] != claim.scope.date:
            return False
        headers = {**self._headers, "x-amz-date": timestamp}
        request = canonical_request("", "", "", headers, claim.signed, claim.payload_hash)
        self._before_id, _, self._after_id = request.decode("latin-1")[2:].partition(_MARK)
        self._text = f"{ALGORITHM}\n{timestamp}\n{claim.scope.text}\n"
        self._moment_s = moment_s
        self._claim = claim._replace(timestamp=timestamp)
        return True
