"""Keeps the default secret key, which is public, from working through a proxy (decision 0099).

A server with that key listens only on loopback, but a reverse proxy or a tunnel connects from there too. So does a
web page whose own host name resolves to loopback (DNS rebinding).
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from bleepstore.config import Config
from bleepstore.config.sections.auth import DEFAULT_SECRET_KEY
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.names import shown
from bleepstore.domain.principals import ROOT, SESSION_KEY_PREFIX, Principal

_FORWARDING: Final = frozenset(
    {
        "forwarded", "via", "x-real-ip", "x-client-ip", "true-client-ip", "cf-connecting-ip",
        "x-envoy-external-address", "x-original-forwarded-for",
    }
)  # fmt: skip
# The unspecified addresses also lead to the client's own machine. The console and the gRPC process put their own names
# into the requests that they make. The console has checked the browser's.
_LOOPBACK_HOST: Final = re.compile(
    r"((.+\.)?localhost(\.localdomain)?\.?|(\[::ffff:)?127(\.[0-9]+){3}]?|0\.0\.0\.0|\[::1?]|)(:[0-9]*)?|console|grpc",
    re.IGNORECASE,
)


def is_forwarding_header(name: str) -> bool:
    """Return whether a header, whose name is in lower case, is one that proxies add."""
    return name in _FORWARDING or name.startswith("x-forwarded")


class PublicSecret(NamedTuple):
    """The configured users who have the default secret key, and their access keys."""

    users: frozenset[str] = frozenset()
    access_keys: frozenset[str] = frozenset()

    @classmethod
    def from_config(cls, config: Config) -> PublicSecret:
        auth = config.auth
        keys = {each.name: each.access_key for each in auth.users if each.secret_key == DEFAULT_SECRET_KEY}
        if auth.secret_key == DEFAULT_SECRET_KEY:
            keys[ROOT] = auth.access_key
        return cls(frozenset(keys), frozenset(keys.values())) if auth.enabled else cls()

    def require_direct(self, principal: Principal, headers: Mapping[str, str]) -> None:
        """Refuse an authenticated caller who relies on the default secret key behind a proxy. Raises: AccessDenied."""
        # A session does not record which of its user's keys obtained it, so all sessions of these users count.
        is_session = principal.access_key.startswith(SESSION_KEY_PREFIX) and principal.origin.user in self.users
        if (is_session or principal.access_key in self.access_keys) and (sign := _sign_of_proxy(headers)):
            raise AccessDenied(
                "The default secret key is public, so neither it nor its sessions work through a proxy, and this "
                f"request has {sign}. Give the server a secret key of its own, with auth.secret_key or "
                "BLEEPSTORE_AUTH_SECRET_KEY."
            )


def _sign_of_proxy(headers: Mapping[str, str]) -> str | None:
    if any(map(is_forwarding_header, headers)):
        return "a forwarding header such as X-Forwarded-For"
    if not _LOOPBACK_HOST.fullmatch(host := headers.get("host", "")):
        return f"the host {shown(host)}, instead of localhost or 127.0.0.1"
    return None
