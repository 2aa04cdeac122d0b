"""Accepts the connections that the gRPC process makes on behalf of its callers.

They arrive on the relay socket, one in each message: a file descriptor, and the caller's IP address. The relay socket
is one end of a socket pair that the master has created. It has no address, so no client can reach it.
"""

from __future__ import annotations

import socket
from typing import Final

from bleepstore.server.http.accept import Acceptor
from bleepstore.server.http.connection import Connection

ADDRESS_MAX_BYTES: Final = 64


class RelayAcceptor(Acceptor):
    """Accepts relayed connections. They never use TLS, but count as secure if the `Service` has a TLS context."""

    def _accept_one(self) -> bool:
        try:
            address, descriptors, _, _ = socket.recv_fds(self._sock, ADDRESS_MAX_BYTES, 1)
        except OSError:  # another worker was faster
            return False
        if not descriptors:  # this process has too many open files, so the kernel has closed the connection
            self._service.note_rejected("descriptors")
            return False
        sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM, fileno=descriptors[0])
        sock.set_inheritable(False)
        Connection(sock, (address.decode(), 0), self._base_environ, self._service).start()
        return True
