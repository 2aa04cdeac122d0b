"""Certificates for TLS tests."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from ipaddress import IPv4Address
from pathlib import Path
from typing import cast

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_pem_private_key

LOCALHOST = x509.DNSName("localhost")
LOOPBACK = x509.IPAddress(IPv4Address("127.0.0.1"))


def self_signed(directory: Path, host: x509.GeneralName = LOCALHOST, *aliases: x509.GeneralName) -> Path:
    """Write a new key and a self-signed certificate for `host` to one file. The certificate is also its own CA."""
    return signed(directory / "server.pem", host, None, aliases=aliases)


def in_certs_dir(directory: Path, host: x509.GeneralName, authority: Path | None = None) -> Path:
    """Write a new pair for `host` under the names that MinIO expects, and return the certificate's file."""
    directory.mkdir(parents=True, exist_ok=True)
    key, start, certificate = signed(directory / "private.key", host, authority).read_text().rpartition("-----BEGIN")
    (directory / "private.key").write_text(key)
    (directory / "public.crt").write_text(start + certificate)
    return directory / "public.crt"


def signed(
    pem: Path,
    host: x509.GeneralName,
    authority: Path | None,
    *,
    aliases: Sequence[x509.GeneralName] = (),
    is_ca: bool = False,
    days: tuple[int, int] = (-1, 2),
    usage: x509.ObjectIdentifier | None = None,
) -> Path:
    """Write a new key and a certificate for `host` that the key in the file `authority` has signed."""
    key = ec.generate_private_key(ec.SECP256R1())
    name, now = x509.Name.from_rfc4514_string(f"CN={host.value}"), datetime.now(UTC)
    signer, issuer = key, name
    if authority is not None:
        signer = cast("ec.EllipticCurvePrivateKey", load_pem_private_key(authority.read_bytes(), None))
        issuer = x509.load_pem_x509_certificate(authority.read_bytes()).subject
    builder = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now + timedelta(days=days[0]))
        .not_valid_after(now + timedelta(days=days[1]))
        .add_extension(x509.SubjectAlternativeName([host, *aliases]), critical=False)
        .add_extension(x509.BasicConstraints(ca=is_ca or authority is None, path_length=None), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()), critical=False)
    )
    if usage is not None:
        builder = builder.add_extension(x509.ExtendedKeyUsage([usage]), critical=False)
    certificate = builder.sign(signer, SHA256())
    private = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    pem.write_bytes(private + certificate.public_bytes(Encoding.PEM))
    return pem
