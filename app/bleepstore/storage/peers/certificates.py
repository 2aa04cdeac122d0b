"""A program that derives a cluster's certificates from 64 bytes on standard input, and prints them as a JSON list.

It runs in a process of its own, so that a node's long-lived processes do not have to load `cryptography`. Ed25519
signatures are deterministic, so every node derives the same files. Nodes of different releases must accept each other's
certificates: the authority's key and name must never change.
"""

from __future__ import annotations

import json
import sys
from datetime import UTC, datetime

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

# The certificates are valid at any date, so that a wrong clock cannot separate a node from its cluster.
_NOT_BEFORE = datetime(1950, 1, 1, tzinfo=UTC)
_NOT_AFTER = datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC)  # "no expiry" in RFC 5280, section 4.1.2.5
_AUTHORITY = "BleepStore cluster CA"


def derive(seed: bytes, name: str) -> list[str]:
    """Return the authority's certificate, a certificate for `name`, and that certificate's key, all as PEM."""
    signer, key = Ed25519PrivateKey.from_private_bytes(seed[:32]), Ed25519PrivateKey.from_private_bytes(seed[32:])
    authority = _certificate(_AUTHORITY, signer, signer)
    purposes = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH])
    node = (
        _certificate(name, key, signer)
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(name)]), critical=False)
        .add_extension(purposes, critical=False)
    )
    return [
        *(each.sign(signer, None).public_bytes(Encoding.PEM).decode() for each in (authority, node)),
        key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode(),
    ]


def _certificate(name: str, key: Ed25519PrivateKey, signer: Ed25519PrivateKey) -> x509.CertificateBuilder:
    """Return an unsigned certificate with the extensions that OpenSSL's strict verification requires."""
    is_authority = key is signer
    usage = x509.KeyUsage(
        digital_signature=not is_authority,
        key_cert_sign=is_authority,
        crl_sign=False,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )
    return (
        x509.CertificateBuilder()
        .subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)]))
        .issuer_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, _AUTHORITY)]))
        .public_key(key.public_key())
        .serial_number(1 if is_authority else 2)
        .not_valid_before(_NOT_BEFORE)
        .not_valid_after(_NOT_AFTER)
        .add_extension(x509.BasicConstraints(is_authority, 0 if is_authority else None), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()), critical=False)
    )


if __name__ == "__main__":
    json.dump(derive(sys.stdin.buffer.read(), sys.argv[1]), sys.stdout)
