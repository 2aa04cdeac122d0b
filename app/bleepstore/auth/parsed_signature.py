"""What is known of a request's signature, before and after it was verified."""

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


class Authenticated(NamedTuple):
    """`seed` starts the chain of chunk signatures. It is None unless `payload.has_signatures`."""

    principal: Principal
    payload: PayloadMode
    seed: ChunkSigner | None = None
    is_presigned: bool = False


class Proof(NamedTuple):
    """What a request signed, parsed once for requests that repeat byte for byte.

    Each of them is still verified (`Authenticator.verify`). The signature can be valid from `since_s` to `until_s`, in
    seconds since the epoch. `claim` is None if there is no signature to verify. `token` is the session token.
    """

    claim: Claim | None
    text: bytes  # the string to sign
    payload: PayloadMode
    since_s: float
    until_s: float
    is_presigned: bool
    token: str | None = None


INVOCATION_ID = "amz-sdk-invocation-id"  # AWS's SDKs send another one with each request, and some sign it
_MARK = "\0"  # no header can hold it


class SignedAlike:
    """Makes the proofs of requests that differ from a known one only in target, x-amz-date, invocation id and signature.

    They are signed in a header, x-amz-date included.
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
        """The known request must have been found correct by `Authenticator.proof`.

        `is_timed` counts a request, and returns whether `Authenticator.authenticate` will report how long it takes. Such
        a request must be authenticated without its proof.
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

    def proof(self, path: str, query: str, timestamp: str, invocation_id: str, signature: str) -> Proof | None:
        """Return the proof of a request, or None if its time is malformed or on another day than the known one's.

        `path` and `query` must be canonical.
        """
        if timestamp != self._claim.timestamp and not self._set_time(timestamp):
            return None
        signed_id = invocation_id if self._signs_id else ""
        request = f"{self._method}\n{path}\n{query}{self._before_id}{signed_id}{self._after_id}".encode("latin-1")
        text = f"{self._text}{sha256(request).hexdigest()}".encode("latin-1")
        claim, moment_s = self._claim, self._moment_s
        claim = Claim(claim.scope, timestamp, claim.signed, signature, claim.payload_hash, query)
        return Proof(claim, text, self._mode, moment_s - SKEW_MAX_S, moment_s + SKEW_MAX_S, False, self._token)

    def _set_time(self, timestamp: str) -> bool:
        """Prepare what all requests of this second sign. Return whether the time is valid."""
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
