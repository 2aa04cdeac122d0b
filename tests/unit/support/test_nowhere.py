"""Checks the guard that keeps tests, and the servers that they start, from obtaining the machine's cloud identity."""

from __future__ import annotations

import os
import socket
from pathlib import Path

import pytest

from tests.support.guard.sitecustomize import gives_identities
from tests.support.nowhere import ADDRESS, NO_IDENTITY, NO_WAY_OUT
from tests.support.servers import RunningServer


def test_cloud_libraries_are_pointed_at_a_closed_loopback_port(tmp_path: Path) -> None:
    assert NO_IDENTITY.items() <= os.environ.items()
    assert (NO_IDENTITY | NO_WAY_OUT).items() <= RunningServer(tmp_path).environment().items()
    host, _, port = ADDRESS.partition(":")
    assert host == "127.0.0.1"
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection((host, int(port)), 1)


@pytest.mark.parametrize(
    "host",
    [
        "169.254.169.254",
        b"169.254.170.2",
        "::ffff:169.254.169.254",
        "fd00:ec2::254",
        "fe80::1%eth0",
        "metadata.google.internal.",
        "iamcredentials.googleapis.com",
    ],
)
def test_cloud_identity_endpoints_are_recognised(host: str | bytes) -> None:
    assert gives_identities(host)


@pytest.mark.parametrize("host", ["127.0.0.1", "::1", "localhost", "10.0.0.1", "metadata.example", "", None])
def test_other_hosts_are_not_treated_as_identity_endpoints(host: str | None) -> None:
    assert not gives_identities(host)
