"""Data types for authentication: its result, and parsed signatures that later requests can reuse."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from hashlib import sha256
from operator import itemgetter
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
# The headers whose values differ between a client's reads. None of them affects routing or names the signer.
VARYING_HEADERS = frozenset(
    {
        "x-amz-date", INVOCATION_ID, "date", "range", "if-match", "if-none-match", "if-modified-since",
        "if-unmodified-since", "if-range", "referer", "traceparent", "x-amzn-trace-id",
    }
)  # fmt: skip
_MARK = "\0"  # a placeholder for a varying value; no header can contain it


class SignatureTemplate:
    """Builds the `ParsedSignature` of a request cheaply, by reusing the work done for an earlier, similar request.

    The two requests may differ only in their path, query and signature, and in the values of VARYING_HEADERS. They must
    be signed in the Authorization header, and the signature must cover x-amz-date.
    """

    __slots__ = ("_claim", "_lines", "_method", "_mode", "_scope", "_take_varying", "_token", "is_timed")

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
        self._method, self._claim, self._mode, self._token = method, claim, mode, headers.get(TOKEN)
        self._scope = claim.scope.text
        varying = [name for name in claim.signed if name in VARYING_HEADERS and name in headers]
        marked = {**headers, **dict.fromkeys(varying, _MARK)}
        request = canonical_request("", "", "", marked, claim.signed, claim.payload_hash).decode("latin-1")
        self._lines = request[2:].replace("%", "%%").replace(_MARK, "%s")  # what follows the query, as a format string
        self._take_varying = itemgetter(*varying)

    def parse_signature(
        self, path: str, query: str, headers: Mapping[str, str], signature: str
    ) -> ParsedSignature | None:
        """Return the `ParsedSignature` of a request that resembles the template's.

        `path`, `query` and the varying headers' values must be in canonical form. Return None if the timestamp is
        malformed, or is not on the same day as the template's.
        """
        scope, _, signed, _, payload_hash, _, _ = self._claim
        timestamp = headers["x-amz-date"]
        if (moment_s := read_timestamp(timestamp)) is None or timestamp[:8] != scope.date:
            return None
        request = f"{self._method}\n{path}\n{query}{self._lines % self._take_varying(headers)}".encode("latin-1")
        text = f"{ALGORITHM}\n{timestamp}\n{self._scope}\n{sha256(request).hexdigest()}".encode("latin-1")
        claim = new_tuple(Claim, (scope, timestamp, signed, signature, payload_hash, query, ""))
        return new_tuple(
            ParsedSignature, (claim, text, self._mode, moment_s - SKEW_MAX_S, moment_s + SKEW_MAX_S, False, self._token)
        )
