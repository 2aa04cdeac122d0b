"""The TLS settings of a client that may have a private certificate authority and a certificate of its own."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import ssl


def tls_context(ca_file: str = "", cert_file: str = "", key_file: str = "") -> ssl.SSLContext:
    """Return a client context that trusts only `ca_file`, or the system's authorities if it is "". Raises: OSError."""
    import ssl

    context = ssl.create_default_context(cafile=ca_file or None)
    if cert_file:
        context.load_cert_chain(cert_file, key_file or None, password="")  # never prompt for a password
    return context
