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
from bleepstore.config.values.addresses import domains_in
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.names import shown
from bleepstore.domain.principals import ROOT, SESSION_KEY_PREFIX, Principal

_FORWARDING: Final = frozenset(
    {
        "forwarded", "via", "x-real-ip", "x-client-ip", "true-client-ip", "cf-connecting-ip",
        "x-envoy-external-address", "x-original-forwarded-for",
    }
)  # fmt: skip
_QUALIFIED_NAME: Final = re.compile(r"([^:]*\.[a-z][a-z0-9-]*)\.?(?::[0-9]*)?")  # no IP address matches
_PRIVATE_DOMAINS: Final = (".localhost", ".local", ".localdomain", ".internal", ".test", ".lan", ".home.arpa")


def is_forwarding_header(name: str) -> bool:
    """Return whether a header, whose name is in lower case, is one that proxies add."""
    return name in _FORWARDING or name.startswith("x-forwarded")


class PublicSecret(NamedTuple):
    """The configured users who have the default secret key, and their access keys."""

    users: frozenset[str] = frozenset()
    access_keys: frozenset[str] = frozenset()
    domains: tuple[str, ...] = ()  # with a leading dot: those that no stranger can register, and the server's own

    @classmethod
    def from_config(cls, config: Config) -> PublicSecret:
        auth = config.auth
        keys = {each.name: each.access_key for each in auth.users if each.secret_key == DEFAULT_SECRET_KEY}
        if auth.secret_key == DEFAULT_SECRET_KEY:
            keys[ROOT] = auth.access_key
        domains = _PRIVATE_DOMAINS + tuple(f".{each}" for each in domains_in(config.server.domain))
        return cls(frozenset(keys), frozenset(keys.values()), domains) if auth.enabled else cls()

    def require_direct(self, principal: Principal, headers: Mapping[str, str]) -> None:
        """Refuse an authenticated caller who relies on the default secret key behind a proxy. Raises: AccessDenied."""
        # A session does not record which of its user's keys obtained it, so all sessions of these users count.
        is_session = principal.access_key.startswith(SESSION_KEY_PREFIX) and principal.origin.user in self.users
        if (is_session or principal.access_key in self.access_keys) and (sign := self._sign_of_proxy(headers)):
            raise AccessDenied(
                "The default secret key is public, so neither it nor its sessions work through a proxy, and this "
                f"request has {sign}. Give the server a secret key of its own, with auth.secret_key or "
                "BLEEPSTORE_AUTH_SECRET_KEY."
            )

    def _sign_of_proxy(self, headers: Mapping[str, str]) -> str | None:
        if any(map(is_forwarding_header, headers)):
            return "a forwarding header such as X-Forwarded-For"
        name = _QUALIFIED_NAME.fullmatch(headers.get("host", "").lower())
        if name and not f".{name[1]}".endswith(self.domains):
            return f"the public host name {shown(name[1])}, which is not in server.domain"
        return None
