"""The TLS settings of a client that may have a private certificate authority and a certificate of its own."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    import ssl

# The TLS alerts with which a server refuses a client's certificate, as OpenSSL names them.
_REFUSALS: Final = {
    "CERTIFICATE_REQUIRED": "the server requires a client certificate; set client.cert_file and client.key_file",
    "UNKNOWN_CA": "the server does not trust the issuer of client.cert_file, or that file lacks an intermediate CA",
    "CERTIFICATE_EXPIRED": "the certificate in client.cert_file, or its CA, has expired",
    "UNSUPPORTED_CERTIFICATE": "the certificate in client.cert_file is not for clients; it needs the usage clientAuth",
    "BAD_CERTIFICATE": "the server wants a valid certificate in client.cert_file; is it missing, or not yet valid?",
    "DECRYPT_ERROR": "the server cannot verify client.cert_file; is it from another CA of the same name?",
}


def why_refused(error: BaseException | None) -> str:
    """Explain an error if it means that the server has refused the client's certificate, and otherwise return ""."""
    return next((cause for alert, cause in _REFUSALS.items() if f"_ALERT_{alert}]" in str(error)), "")


def tls_context(ca_file: str = "", cert_file: str = "", key_file: str = "") -> ssl.SSLContext:
    """Return a client context that trusts only `ca_file`, or the system's authorities if it is "". Raises: OSError."""
    import ssl

    context = ssl.create_default_context(cafile=ca_file or None)
    # Python's strict flags would reject what `openssl req -x509` makes, and the authorities of older Kubernetes clusters.
    context.verify_flags = ssl.VERIFY_X509_TRUSTED_FIRST
    if cert_file:
        context.load_cert_chain(cert_file, key_file or None, password="")  # never prompt for a password
    return context
