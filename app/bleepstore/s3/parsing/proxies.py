"""Reads the X-Forwarded-* headers of trusted proxies to find a client's address and whether the client uses TLS."""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence
from functools import lru_cache

from bleepstore.s3.request import Headers

HEADER = "x-forwarded-for"
PROTOCOL_HEADER = "x-forwarded-proto"
CACHED_MAX = 1_024  # cached (header, peer) pairs
CACHED_MAX_CHARS = 256  # a longer header is not cached, because any client can send one

Address = ipaddress.IPv4Address | ipaddress.IPv6Address


class TrustedProxies:
    """The addresses or networks of trusted proxies, such as "10.0.0.0/8". Headers from other peers are ignored."""

    def __init__(self, networks: Sequence[str]) -> None:
        self._networks = [ipaddress.ip_network(each, strict=False) for each in networks]
        self._find_cached = lru_cache(maxsize=CACHED_MAX)(self._find)

    def client(self, headers: Headers, peer: str) -> str:
        """Return the client's address. `peer` is the address that the connection comes from.

        If `peer` is not a trusted proxy, or there is no X-Forwarded-For header, return `peer`. Otherwise, read that
        header from right to left, and return the first address that is not a trusted proxy.
        """
        forwarded = headers.get(HEADER)
        if forwarded is None:
            return peer
        return (self._find_cached if len(forwarded) <= CACHED_MAX_CHARS else self._find)(forwarded, peer)

    def is_secure(self, headers: Headers, peer: str, *, is_secure: bool) -> bool:
        """Return whether the client uses TLS, taking X-Forwarded-Proto into account if `peer` is a trusted proxy.

        The parameter `is_secure` says whether the direct connection from `peer` to this server uses TLS.
        """
        forwarded = headers.get(PROTOCOL_HEADER)
        if not forwarded or not self.is_trusted(peer):
            return is_secure
        # Some proxies append their own protocol to the header they received, so every entry must be https.
        return all(text.strip().lower() == "https" for text in forwarded.split(","))

    def _find(self, forwarded: str, peer: str) -> str:
        found = peer
        for text in reversed(forwarded.split(",")):
            if not self.is_trusted(found):
                break
            address = _address(text)
            if address is None:
                break  # "unknown" or a host name does not identify a client
            found = str(address)
        return found

    def is_trusted(self, text: str) -> bool:
        address = _address(text)
        return address is not None and any(address in network for network in self._networks)


def _address(text: str) -> Address | None:
    """Parse an address from a proxy header, with an optional port and, for IPv6, optional brackets.

    An IPv4-mapped IPv6 address is returned as IPv4. Return None if the string is not an address.
    """
    text = text.strip()
    if text.startswith("["):
        text = text[1:].partition("]")[0]
    elif text.count(":") == 1:
        text = text.partition(":")[0]
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return None
    return (address.ipv4_mapped or address) if isinstance(address, ipaddress.IPv6Address) else address
