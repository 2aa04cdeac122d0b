"""Flask's request object, with the caller that the pipeline has authenticated."""

from __future__ import annotations

from typing import NamedTuple

import flask

from bleepstore.domain.principals import Principal


class Caller(NamedTuple):
    """Who has sent a request, as docs/connect/extending.md describes it."""

    name: str
    access_key: str
    is_root: bool
    is_anonymous: bool


class Request(flask.Request):
    principal: Principal | None = None  # None until the request has been authenticated, or has failed to be

    @property
    def caller(self) -> Caller | None:
        principal = self.principal
        if principal is None:
            return None
        if principal.is_anonymous:  # after a wrong signature, it has the access key that the client has claimed
            return Caller("", "", is_root=False, is_anonymous=True)
        is_root = principal.is_root and not principal.origin.limits
        return Caller(principal.name, principal.access_key, is_root, is_anonymous=False)
