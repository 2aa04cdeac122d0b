"""Tell from the headers of trusted proxies who a client is and whether it uses TLS."""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence
from functools import lru_cache

from bleepstore.s3.request import Headers

HEADER = "x-forwarded-for"
PROTOCOL_HEADER = "x-forwarded-proto"
REMEMBERED_MAX = 1_024  # pairs of a header and a peer

Address = ipaddress.IPv4Address | ipaddress.IPv6Address


class TrustedProxies:
    """`networks` are the proxies' addresses or networks, such as "10.0.0.0/8". Headers from other peers are ignored."""

    def __init__(self, networks: Sequence[str]) -> None:
        self._networks = [ipaddress.ip_network(each, strict=False) for each in networks]
        self._known = lru_cache(maxsize=REMEMBERED_MAX)(self._find)

    def client(self, headers: Headers, peer: str) -> str:
        """Return the address nearest to this server that is not a trusted proxy's, or `peer` without the header."""
        forwarded = headers.get(HEADER)
        return peer if forwarded is None else self._known(forwarded, peer)

    def is_secure(self, headers: Headers, peer: str, *, is_secure: bool) -> bool:
        """Return whether the client's own connection uses TLS. `is_secure`: whether the connection from `peer` does."""
        forwarded = headers.get(PROTOCOL_HEADER)
        if not forwarded or not self._is_trusted(peer):
            return is_secure
        # Some proxies append their own protocol to the header that they received, so all of them must be https.
        return all(text.strip().lower() == "https" for text in forwarded.split(","))

    def _find(self, forwarded: str, peer: str) -> str:
        found = peer
        for text in reversed(forwarded.split(",")):
            if not self._is_trusted(found):
                break
            address = _address(text)
            if address is None:
                break  # "unknown" or a name, which does not identify a client
            found = str(address)
        return found

    def _is_trusted(self, text: str) -> bool:
        address = _address(text)
        return address is not None and any(address in network for network in self._networks)


def _address(text: str) -> Address | None:
    """Parse an address that a proxy wrote, with or without a port, and for IPv6 with or without brackets.

    An IPv4 address mapped to IPv6 gives the IPv4 address. Return None if the text is no address.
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
