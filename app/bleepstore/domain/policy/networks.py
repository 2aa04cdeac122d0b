"""Parses the IP networks in a policy and matches addresses against them."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from functools import lru_cache
from typing import NamedTuple

_ADDRESSES_MAX = 128  # parsed client addresses to cache
_BITS = {4: 32, 6: 128}
_LENGTH_DIGITS_MAX = 3
_FIXED_BITS_MIN = {4: 8, 6: 32}  # by IP version; AWS considers a network with a shorter prefix public


class Network(NamedTuple):
    """An IPv4 or IPv6 network, in a form that is quick to match against.

    The field `version` is 4 or 6, and `start` is the network prefix as an integer, with the host bits shifted out. An
    address is therefore in the network if `address >> host_bits == start`.
    """

    version: int
    host_bits: int
    start: int

    @property
    def is_public(self) -> bool:
        """Whether this network is so large that a policy granting access to it counts as public."""
        return _BITS[self.version] - self.host_bits < _FIXED_BITS_MIN[self.version]


class Networks:
    """A set of networks. A lookup takes one step per distinct prefix length, regardless of the number of networks."""

    __slots__ = ("_starts",)

    def __init__(self, texts: Iterable[str]) -> None:
        """Parse the networks, ignoring invalid ones."""
        self._starts: dict[tuple[int, int], set[int]] = {}
        for text in texts:
            network = read_network(text)
            if network is not None:
                self._starts.setdefault((network.version, network.host_bits), set()).add(network.start)

    def contain(self, text: str) -> bool:
        """Return whether `text` is an address in one of the networks."""
        version, number = _read_address(text)
        return any(family == version and number >> bits in starts for (family, bits), starts in self._starts.items())


@lru_cache(maxsize=_ADDRESSES_MAX)
def _read_address(text: str) -> tuple[int, int]:
    """Return an address's IP version and its value as an integer. The version is 0 if the address is invalid."""
    try:
        address = ipaddress.ip_address(text.partition("%")[0])
    except ValueError:
        return 0, 0
    # A listener for both IPv4 and IPv6 reports IPv4 clients as IPv4-mapped IPv6 addresses.
    mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
    return (address.version, int(address)) if mapped is None else (4, int(mapped))


def read_network(text: str) -> Network | None:
    """Parse an IP address or a CIDR range. Return None if it is invalid.

    As at AWS, a range may have non-zero host bits, such as "10.1.2.3/8". Those bits are ignored.
    """
    written, slash, length = text.partition("/")
    try:
        if slash and not (length.isascii() and length.isdigit() and len(length) <= _LENGTH_DIGITS_MAX):
            # The netmask form, which is several times slower to parse.
            network = ipaddress.ip_network(text, strict=False)
            host_bits = _BITS[network.version] - network.prefixlen
            return Network(network.version, host_bits, int(network.network_address) >> host_bits)
        address = ipaddress.ip_address(written)
    except ValueError:
        return None
    host_bits = _BITS[address.version] - int(length) if slash else 0
    return None if host_bits < 0 else Network(address.version, host_bits, int(address) >> host_bits)
