"""Keeps the default secret key, which is public, from working through a proxy (decision 0099).

A server with that key listens only on loopback, but a reverse proxy or a tunnel connects from there too.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Final, NamedTuple

from bleepstore.config.sections.auth import DEFAULT_SECRET_KEY
from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.identities import ROOT, SESSION_KEY_PREFIX

if TYPE_CHECKING:
    from bleepstore.config import Config
    from bleepstore.domain.principals import Principal

_FORWARDING: Final = frozenset(
    {
        "forwarded", "via", "x-real-ip", "x-client-ip", "true-client-ip", "cf-connecting-ip",
        "x-envoy-external-address", "x-original-forwarded-for",
    }
)  # fmt: skip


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

    def require_direct(self, principal: Principal, header_names: Iterable[str]) -> None:
        """Refuse an authenticated caller who relies on the default secret key behind a proxy. Raises: AccessDenied."""
        # A session does not record which of its user's keys obtained it, so all sessions of these users count.
        is_session = principal.access_key.startswith(SESSION_KEY_PREFIX) and principal.origin.user in self.users
        if (is_session or principal.access_key in self.access_keys) and any(map(is_forwarding_header, header_names)):
            raise AccessDenied(
                "The default secret key is public, so neither it nor its sessions work through a proxy, and this "
                "request has a forwarding header such as X-Forwarded-For. Give the server a secret key of its own, "
                "with auth.secret_key or BLEEPSTORE_AUTH_SECRET_KEY."
            )
