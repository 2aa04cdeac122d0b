"""The TLS context for `--cert-file`, which holds a server's own certificate, an authority's, or a chain with both."""

from __future__ import annotations

import socket
import ssl
from typing import Any

from bleepstore.config import ConfigError
from bleepstore.config.sections.client import NO_CERTIFICATE, ClientCertificate
from bleepstore.util.http_client import open_socket
from bleepstore.util.text_files import plain_path
from bleepstore.util.tls_client import tls_context


def trusting(cert_file: str, own: ClientCertificate = NO_CERTIFICATE) -> ssl.SSLContext:
    """Return a context for blocking sockets that trusts this file, or else the system's CAs, and presents `own`.

    Raises: ConfigError.
    """
    if not cert_file:
        return own.add_to(tls_context())
    context = _PinningContext(ssl.PROTOCOL_TLS_CLIENT)
    try:
        with plain_path(cert_file) as path:
            context.trust(path, own)
    except OSError as error:  # includes SSLError
        raise ConfigError(f"cannot use the certificate in {cert_file}: {error.strerror or error}") from None
    return context


class _PinningContext(ssl.SSLContext):
    """Accepts the file's certificates for any host name. A certificate that they have signed must match the host.

    A server's certificate often lacks the address at which a command reaches it. The file alone does not tell the two
    cases apart, because `openssl req -x509` marks a server's self-signed certificate as an authority.
    """

    def trust(self, path: str, own: ClientCertificate) -> None:
        own.add_to(self)
        self._by_name = own.add_to(tls_context(path))
        self._by_name.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        self.load_verify_locations(path)
        self.verify_flags, self.check_hostname = self._by_name.verify_flags, False
        with open(path, encoding="latin-1") as file:
            self._pinned = "".join(file.read().split())

    def wrap_socket(self, sock: socket.socket, *args: Any, **options: Any) -> ssl.SSLSocket:
        address, timeout_s = sock.getpeername()[:2], sock.gettimeout()
        secured = super().wrap_socket(sock, *args, **options)
        shown = ssl.DER_cert_to_PEM_cert(secured.getpeercert(binary_form=True) or b"")
        if "".join(shown.split()) in self._pinned:
            return secured
        # Python can check a name only during a handshake, so connect again. No request has been sent yet.
        secured.close()
        return self._by_name.wrap_socket(open_socket(address, timeout_s), *args, **options)
