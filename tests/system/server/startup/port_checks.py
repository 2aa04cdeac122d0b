"""Starts a server on a port that is in use. tests/limits measures how soon it gives up."""

from __future__ import annotations

import socket

from tests.conftest import StartServer
from tests.support.waiting import PATIENCE_S


def start_on_a_port_in_use(start_server: StartServer, option: str) -> tuple[int, str]:
    """Start a server on a port that is in use, wait until it exits, and return the port and the log."""
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        server = start_server(option, str(port) if option == "--port" else f"127.0.0.1:{port}", wait=False)
        assert server.process is not None
        assert server.process.wait(PATIENCE_S) != 0
    return port, server.log()
