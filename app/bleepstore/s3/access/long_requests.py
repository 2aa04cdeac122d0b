"""Checks the credentials of a request again while it goes on to further objects or events."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator

from bleepstore.auth.signer_cache import TOKEN
from bleepstore.core.identities.stamps import stamp_of
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.principals import Principal
from bleepstore.s3.request import S3Request


class Caller:
    """The sender of a long request. Once its credentials are revoked, methods raise AccessDenied or a token error."""

    def __init__(self, request: S3Request) -> None:
        self._request = request
        self._is_checked = request.enforces_access and request.is_signed
        self._token = session_token(request)
        self._stamp, self._generation, self._began_s = "", -1, time.time()
        self.check()

    def current(self) -> Principal:
        """Return the caller with their present policies. Credentials that have expired count as revoked."""
        return self._at(time.time()) if self._is_checked else self._request.principal

    def check(self) -> None:
        """Check only for a revocation. As for GetObject, a transfer may outlast the expiry of its credentials."""
        if self._is_checked and self._may_have_changed(self._request.store.metadata.identities_generation()):
            self._at(self._began_s)

    def checking[T](self, items: Iterable[T]) -> Iterator[T]:
        for item in items:
            self.check()
            yield item

    def _at(self, now_s: float) -> Principal:
        identities, first = self._request.store.identities(), self._request.principal
        generation = identities.metadata.identities_generation()
        credential = identities.any_credential(first.access_key, now_s, self._token)
        # The key may already have changed between the verification of the signature and the first stamp.
        if credential is None or _state(credential.principal) != _state(first):
            raise AccessDenied
        if self._may_have_changed(generation):
            stamp = stamp_of(identities, credential)
            if self._stamp not in ("", stamp):
                raise AccessDenied
            self._stamp, self._generation = stamp, generation
        return credential.principal

    def _may_have_changed(self, generation: int) -> bool:
        return generation != self._generation or bool(generation & 1)


def session_token(request: S3Request) -> str | None:
    in_query = (request.query.get(name) for name in request.query if name.lower() == TOKEN)
    return request.headers.get(TOKEN) or next(in_query, None)


def _state(principal: Principal) -> tuple[str, str]:
    return principal.origin.key_epoch, principal.origin.revocation
