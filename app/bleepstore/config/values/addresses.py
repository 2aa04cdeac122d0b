"""Validators for hosts, addresses and credentials. Each returns an error message, or None if the value is valid."""

from __future__ import annotations

import ipaddress
import re

from bleepstore.config.kinds import host_and_port, shown

CREDENTIAL_CHARS_MAX = 128
TOKEN_CHARS_MAX = 4_000  # large enough for MinIO's bearer tokens, which have about 200 characters
AUTO = "auto"

_LABEL = r"[A-Za-z0-9_]([A-Za-z0-9_-]{0,61}[A-Za-z0-9_])?"
_HOSTNAME = re.compile(rf"{_LABEL}(\.{_LABEL})*")


def hostname(text: str) -> str | None:
    """Return an error message unless `text` is a host name, an IP address or empty."""
    if not text or _is_address(text) or (_HOSTNAME.fullmatch(text) and len(text) <= 253):
        return None
    return f"expected a host name or an IP address{shown(text)}"


def domains(text: str) -> str | None:
    """Return an error message unless `text` is a comma-separated list of host names or IP addresses."""
    return next((complaint for name in text.split(",") if (complaint := hostname(name.strip(" .")))), None)


def domains_in(text: str) -> tuple[str, ...]:
    """Split a comma-separated list of domains into lower-case names without leading or trailing dots."""
    return tuple(name.strip(". ").lower() for name in text.split(",") if name.strip(". "))


def signing_host(text: str) -> str | None:
    host, colon, port = text.rpartition(":")
    if colon and port.isascii() and port.isdigit() and not text.endswith("]"):
        text = host
    return hostname(text.removeprefix("[").removesuffix("]"))


def bind(text: str) -> str | None:
    """Return an error message unless `text` is a listen address (HOST:PORT or :PORT) or empty."""
    try:
        return hostname(host_and_port(text)[0]) if text else None
    except ValueError as error:
        return str(error)


def bind_or_auto(text: str) -> str | None:
    return None if text == AUTO else bind(text)


def network(text: str) -> str | None:
    """Return an error message unless `text` is an IP address or a network."""
    try:
        ipaddress.ip_network(text, strict=False)
    except ValueError:
        return f"expected an IP address or a network such as 10.0.0.0/8{shown(text)}"
    return None


def printable(text: str, chars_max: int = CREDENTIAL_CHARS_MAX) -> str | None:
    """Return an error message unless `text` is safe to use in a SigV4 credential scope or an HTTP header."""
    if text.isascii() and " " not in text and len(text) <= chars_max:
        return None
    return f"expected at most {chars_max} ASCII characters without spaces"


def passphrase(text: str) -> str | None:
    """Return an error message unless `text` can be a secret that is only ever hashed, as UTF-8."""
    if any("\ud800" <= char <= "\udfff" for char in text):  # how Python reads other bytes from the environment
        return "expected text in UTF-8"
    if text != text.strip() or len(text) > CREDENTIAL_CHARS_MAX:
        return f"expected at most {CREDENTIAL_CHARS_MAX} characters, without a space at either end"
    return None


def token(text: str) -> str | None:
    """Return an error message unless `text` is a valid bearer token: ASCII, without spaces, and not too long."""
    return printable(text, TOKEN_CHARS_MAX)


def is_loopback(host: str) -> bool:
    if _is_address(host):
        return ipaddress.ip_address(host).is_loopback
    return host == "localhost"


def unmapped(host: str) -> str:
    """Return a peer's address in its own family. An IPv6 socket shows the IPv4 peer 10.0.0.1 as ::ffff:10.0.0.1."""
    return host.removeprefix("::ffff:") if "." in host else host


def _is_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True
