"""Tests that TCP pacing is disabled for clients on the same machine, and only for them."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.server.http.congestion import disable_pacing_if_local, is_paced

AVAILABLE = Path("/proc/sys/net/ipv4/tcp_available_congestion_control")


def control(sock: socket.socket) -> str:
    return sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, 16).rstrip(b"\0").decode()


@pytest.fixture(params=["127.0.0.1", "::1"])
def listener(request: pytest.FixtureRequest) -> Iterator[socket.socket]:
    if not AVAILABLE.exists() or "bbr" not in AVAILABLE.read_text().split():
        pytest.skip("component missing: BBR congestion control. Get it by: run where the kernel has tcp_bbr loaded")
    family = socket.AF_INET6 if ":" in request.param else socket.AF_INET
    with socket.socket(family) as sock:
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"bbr")
        sock.bind((request.param, 0))
        sock.listen()
        yield sock


@pytest.mark.full
def test_a_client_on_this_machine_is_not_paced(listener: socket.socket) -> None:
    assert is_paced(listener)
    with socket.create_connection(listener.getsockname()[:2]):
        accepted, address = listener.accept()
        with accepted:
            assert control(accepted) == "bbr"
            disable_pacing_if_local(accepted, address)
            assert control(accepted) == "reno"


@pytest.mark.full
def test_remote_client_keeps_the_default_congestion_control(listener: socket.socket) -> None:
    with socket.create_connection(listener.getsockname()[:2]):
        accepted, _ = listener.accept()
        with accepted:
            disable_pacing_if_local(accepted, ("192.0.2.7", 40_000))
            assert control(accepted) == "bbr"


def test_non_tcp_socket_is_ignored() -> None:
    one, other = socket.socketpair()
    with one, other:
        assert not is_paced(one)
        disable_pacing_if_local(one, "")


def test_other_congestion_controls_are_not_paced() -> None:
    with socket.create_server(("127.0.0.1", 0)) as sock:
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"reno")
        assert not is_paced(sock)
