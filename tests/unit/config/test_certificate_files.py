"""The clients' CAs and a client's certificate, as other systems save them and as people get them wrong."""

from __future__ import annotations

import ssl
from pathlib import Path
from textwrap import indent

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat, pkcs7

from bleepstore.config import ConfigError, load_config
from bleepstore.server.certificate import client_cas
from tests.system.server.certificates import self_signed


def new_pair(place: Path) -> tuple[str, str]:
    key, begin, rest = self_signed(place).read_text().partition("-----BEGIN CERTIFICATE")
    return begin + rest, key


def test_cas_are_read_in_any_usual_form(tmp_path: Path) -> None:
    (one, key), (two, _) = new_pair(tmp_path), new_pair(tmp_path)
    both = one + two
    for content in (
        both.replace("\n", "\r\n").encode("utf-16"),
        both.replace("\n", "\r").encode(),
        indent(both, "  ").encode(),
        one.strip().encode("utf-8-sig") + two.encode("utf-16"),
        f"subject=CN = Müller\n{one}{key}\n# the next one\n{two}".encode("cp1252"),
    ):
        assert client_cas(content) == both
    assert client_cas((indent(one, "# ") + two).encode()) == two


def test_an_unusable_ca_file_is_explained(tmp_path: Path) -> None:
    text, key = new_pair(tmp_path)
    ca = text.encode()
    for content, cause in (
        (b"", "holds no certificate"),
        (key.encode(), "holds no certificate"),
        (ca + ca[:200], "number 2 is incomplete"),
        (ca + ca.replace(b"\n", b" "), "number 2 is incomplete or not valid PEM"),
        (ca.replace(b"MII", b"M*I"), "number 1 is incomplete or not valid PEM"),
        (ca.replace(b"MII", b"AAA"), "damaged certificate"),
        (ca + ca.replace(b"CERTIFICATE", b"X509 CRL"), "revocation list"),
        (pkcs7.serialize_certificates([x509.load_pem_x509_certificate(ca)], Encoding.DER), "openssl pkcs7"),
        (ssl.PEM_cert_to_DER_cert(text), "openssl x509 -inform DER"),
        (ca * 300, "over 128 KiB"),
    ):
        with pytest.raises(ConfigError, match=f"server.tls.client_ca_file: .*{cause}"):
            client_cas(content)
    with pytest.raises(ConfigError, match="client certificates need TLS"):
        load_config({"server.tls.client_ca_file": str(self_signed(tmp_path))}, {})


def test_an_unusable_client_certificate_is_explained(tmp_path: Path) -> None:
    (cert, key), (_, other) = new_pair(tmp_path), new_pair(tmp_path)
    locked = serialization.load_pem_private_key(key.encode(), None).private_bytes(
        Encoding.PEM, PrivateFormat.PKCS8, serialization.BestAvailableEncryption(b"password")
    )
    for name, text in {"cert": cert, "key": key, "other": other, "locked": locked.decode()}.items():
        (tmp_path / name).write_text(text, "utf-16", newline="\r\n")
    (tmp_path / "der").write_bytes(ssl.PEM_cert_to_DER_cert(cert))

    def settings(**names: str) -> dict[str, str]:
        return {f"client.{kind}_file": str(tmp_path / name) for kind, name in names.items()}

    for given, cause in (
        (settings(key="key"), "cert_file: is needed as well"),
        (settings(cert="cert"), "the second holds no complete private key"),
        (settings(cert="key", key="cert"), "the first holds no complete certificate"),
        (settings(cert="der", key="key"), "openssl x509 -inform DER"),
        (settings(cert="cert", key="other"), "the key belongs to another certificate"),
        (settings(cert="cert", key="locked"), "with a password"),
        (settings(cert="cert", key="missing"), "key_file: cannot read"),
    ):
        with pytest.raises(ConfigError, match=cause):
            load_config(given, {})
    usable = load_config(settings(cert="cert", key="key"), {}).client
    with pytest.raises(ConfigError, match="plain PEM files in UTF-8"):
        usable.paths()
    before = usable.read()
    (tmp_path / "key").write_text(other)
    assert usable.read() != before
