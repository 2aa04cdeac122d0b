"""Accepts the connections that the gRPC process makes on behalf of its callers.

They arrive on the relay socket, one in each message: a file descriptor, and a text such as "192.0.2.1 TLSv1.3" with
the caller's IP address and TLS version, if any. The relay socket is one end of a socket pair that the master has created.
It has no address, so no client can reach it.
"""

from __future__ import annotations

import socket
from typing import Final

from bleepstore.s3.outcome import over_tls
from bleepstore.server.http.accept import Acceptor
from bleepstore.server.http.connection import Connection

CALLER_MAX_BYTES: Final = 64


class RelayAcceptor(Acceptor):
    """Accepts relayed connections. They never use TLS, but count as secure if the `Service` has a TLS context."""

    def _accept_one(self) -> bool:
        try:
            caller, descriptors, _, _ = socket.recv_fds(self._sock, CALLER_MAX_BYTES, 1)
        except OSError:  # another worker was faster
            return False
        if not descriptors:  # this process has too many open files, so the kernel has closed the connection
            self._service.note_rejected("descriptors")
            return False
        sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM, fileno=descriptors[0])
        sock.set_inheritable(False)
        address, _, tls_version = caller.decode().partition(" ")
        protocols = over_tls(tls_version or None, None, is_proxy=self._service.is_proxy(address))
        Connection(sock, (address, 0), self._base_environ, self._service, protocols).start()
        return True
