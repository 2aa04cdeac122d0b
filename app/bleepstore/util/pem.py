"""Loads certificates and keys with `ssl`, and explains why a file is unusable."""

from __future__ import annotations

import re
import ssl
from typing import Final

from bleepstore.util.text_files import plain_path

_CERTIFICATE: Final = re.compile("-----BEGIN CERTIFICATE-----[^-]*(?:-----END CERTIFICATE-----)?")
_CONVERT: Final = "convert other formats with `openssl x509 -inform DER`, `openssl pkcs12` or `openssl pkcs7`"


def text_of(data: bytes) -> str:
    """Return a PEM file without comments and indentation. PEM is ASCII, so dropping all else reads every encoding."""
    lines = data.replace(b"\0", b"").decode("ascii", "ignore").splitlines()
    return "".join(f"{line.partition('#')[0].strip()}\n" for line in lines)


def certificates(data: bytes) -> str:
    """Return the certificates in a file, without the keys that it may also hold.

    Raises: ValueError, whose message continues a sentence that begins with the file's name.
    """
    found = _CERTIFICATE.findall(text_of(data))
    if not found:
        raise ValueError(f"holds no certificate in PEM format; {_CONVERT}")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    for number, each in enumerate(found, 1):
        try:
            context.load_verify_locations(cadata=each)
        except ssl.SSLError:
            raise ValueError(f"holds a damaged certificate: number {number} is incomplete or not valid PEM") from None
    return "".join(f"{each}\n" for each in found)


def load_pair(context: ssl.SSLContext, cert_file: str, key_file: str) -> None:
    """Make a context present a certificate chain and its key. Raises: ValueError, which names the files."""

    def no_password() -> bytes:
        raise ValueError(f"{key_file} holds a key with a password; remove the password with `openssl pkey`")

    try:
        with plain_path(cert_file) as cert, plain_path(key_file) as key:
            context.load_cert_chain(cert, key, no_password)
    except OSError as error:  # includes SSLError
        raise ValueError(f"{cert_file} and {key_file} do not work together: {_cause(error, cert_file)}") from None


def _cause(error: OSError, cert_file: str) -> str:
    """Explain a failed load. OpenSSL reports most faults of either file as "PEM lib"."""
    if getattr(error, "reason", None) in ("KEY_VALUES_MISMATCH", "KEY_TYPE_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
        return "the key belongs to another certificate"
    try:
        with plain_path(cert_file) as cert:
            ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_verify_locations(cert)
    except OSError:
        return f"the first holds no complete certificate chain in PEM format; {_CONVERT}"
    return "the second holds no complete private key in PEM format" if "PEM lib" in str(error) else str(error)
