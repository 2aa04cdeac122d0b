"""What `server --certs-dir` does with further certificates, with CAs, and with other files."""

from __future__ import annotations

import os
import socket
import ssl
from pathlib import Path

import pytest
from cryptography.x509 import DNSName

from bleepstore.config import Config
from bleepstore.config.kinds import fill
from bleepstore.minio import certs_dir
from bleepstore.server.certificate import names_in
from bleepstore.util.tls_client import tls_context
from tests.support.launchers import InImage
from tests.support.ports import free_port
from tests.support.servers import boto_client
from tests.support.waiting import PATIENCE_S, eventually
from tests.system.server.certificates import LOOPBACK, in_certs_dir, signed

SECURE = fill(Config(), {"server.tls.cert_file": "public.crt"})


def serving(tmp_path: Path, *flags: str) -> InImage:
    port = free_port()
    words = ["-S", str(tmp_path / "certs"), "server", str(tmp_path / "data"), "--address", f"127.0.0.1:{port}", *flags]
    return InImage(tmp_path / "data", words, port=port, scheme="https")


def names_shown(port: int, name: str | None, client: Path | None = None) -> list[str]:
    """Return the names in the certificate of a port that has answered a request. Raises: OSError."""
    context = tls_context(cert_file=str(client or ""))
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with context.wrap_socket(socket.create_connection(("127.0.0.1", port), PATIENCE_S), server_hostname=name) as sock:
        sock.sendall(b"GET /healthz HTTP/1.1\r\nHost: here\r\n\r\n")
        if not sock.recv(1):
            raise ConnectionResetError
        return names_in(ssl.DER_cert_to_PEM_cert(sock.getpeercert(binary_form=True) or b"").encode())


def test_unusable_files_are_named_and_do_not_stop_the_start(tmp_path: Path) -> None:
    for name in ("", "good", "half", "mixed", "..data"):
        in_certs_dir(tmp_path / name, DNSName("a.test"))
    in_certs_dir(tmp_path / "nameless", LOOPBACK)
    (tmp_path / "half/private.key").unlink()
    (tmp_path / "mixed/private.key").write_bytes((tmp_path / "private.key").read_bytes())
    authority = in_certs_dir(tmp_path / "CAs", DNSName("ca"))
    (tmp_path / "tls.crt").touch()
    config = certs_dir.with_certificates(SECURE, str(tmp_path))
    assert config.further_pairs == ((str(tmp_path / "good/public.crt"), str(tmp_path / "good/private.key")),)
    assert config.authorities == authority.read_text()
    unused = {os.path.relpath(path, tmp_path): reason for path, reason in config.unused_files}
    assert unused.keys() == {"CAs/private.key", "half", "mixed", "nameless", "tls.crt"}
    assert "the key belongs to another certificate" in unused["mixed"]


def test_without_https_every_pair_is_named(tmp_path: Path) -> None:
    assert certs_dir.with_certificates(Config(), str(tmp_path)).unused_files == ()
    in_certs_dir(tmp_path / "a.test", DNSName("a.test"))
    (tmp_path / "public.crt").touch()
    config = certs_dir.with_certificates(Config(), str(tmp_path))
    assert (config.further_pairs, len(config.unused_files)) == ((), 2)
    assert "cannot be read" in certs_dir.with_certificates(Config(), str(tmp_path / "missing")).unused_files[0][1]


def test_pairs_and_warnings_are_limited(tmp_path: Path) -> None:
    in_certs_dir(tmp_path / "0", DNSName("a.test"))
    for number in range(1, certs_dir.PAIRS_MAX + certs_dir.NAMED_MAX + 2):
        (tmp_path / str(number)).symlink_to("0")
    config = certs_dir.with_certificates(SECURE, str(tmp_path))
    assert len(config.further_pairs) == certs_dir.PAIRS_MAX
    assert config.unused_files[certs_dir.NAMED_MAX :] == ((str(tmp_path), "2 more files are not used"),)


@pytest.mark.full
def test_the_host_name_chooses_the_certificate_also_after_a_renewal(tmp_path: Path) -> None:
    for folder, name in (("", "inside.test"), ("a", "public.test"), ("b", "*.s3.test")):
        in_certs_dir(tmp_path / "certs" / folder, DNSName(name))
    (tmp_path / "certs/notes.txt").touch()
    with serving(tmp_path).running() as server:
        assert names_shown(server.port, "PUBLIC.test") == ["public.test"]
        assert names_shown(server.port, "photos.s3.test") == ["*.s3.test"]
        for other in (None, "inside.test", "s3.test", "a.b.s3.test"):
            assert names_shown(server.port, other) == ["inside.test"]
        in_certs_dir(tmp_path / "certs/a", DNSName("renewed.test"))
        assert eventually(lambda: names_shown(server.port, "renewed.test") == ["renewed.test"])
        assert f"config.file_unused path={tmp_path}/certs/notes.txt" in server.log()


@pytest.mark.full
def test_neither_a_host_name_nor_the_directorys_cas_admit_a_client(tmp_path: Path) -> None:
    in_certs_dir(tmp_path / "certs", DNSName("inside.test"))
    in_certs_dir(tmp_path / "certs/a", DNSName("public.test"))
    (tmp_path / "certs/CAs").mkdir()
    outgoing, clients = (signed(tmp_path / name, DNSName("ca"), None) for name in ("certs/CAs/ca.crt", "clients"))
    ann, stranger = signed(tmp_path / "ann", DNSName("ann"), clients), signed(tmp_path / "s", DNSName("s"), outgoing)
    metrics = free_port()
    flags = ("--server.tls.client_ca_file", str(clients), "--observability.metrics_bind", f"127.0.0.1:{metrics}")
    with serving(tmp_path, *flags).running() as server:
        assert names_shown(server.port, "public.test", ann) == names_shown(metrics, "public.test") == ["public.test"]
        for name in ("inside.test", "public.test"):
            for client in (None, stranger):
                with pytest.raises((ssl.SSLError, ConnectionError)):
                    names_shown(server.port, name, client)


@pytest.mark.full
def test_cas_extend_the_default_authorities_but_not_a_ca_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    private, system = (in_certs_dir(tmp_path / name, DNSName(name)) for name in ("private", "system"))
    in_certs_dir(tmp_path / "certs", LOOPBACK, signed(tmp_path / "ca", DNSName("ca"), None))
    for name in ("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE"):
        monkeypatch.setenv(name, str(system))
    monkeypatch.delenv("AWS_CA_BUNDLE", raising=False)
    certs_dir.trust((tmp_path / "ca").read_text())
    assert {"system", "ca"} <= {each["subject"][0][0][1] for each in tls_context().get_ca_certs()}  # type: ignore[index]
    assert len(tls_context(str(private)).get_ca_certs()) == 1
    with serving(tmp_path).running() as server:
        boto_client(server.endpoint, server.access_key, server.secret_key).list_buckets()
