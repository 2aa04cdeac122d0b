"""Preparations for dropping root privileges. tests/packaging/image tests the whole procedure in a container."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from bleepstore.cli import privileges
from bleepstore.config import load_config
from bleepstore.config.kinds import fill
from bleepstore.util.text_files import read_bytes


def test_a_certificate_in_a_pipe_is_copied_although_the_pipe_was_read(monkeypatch: pytest.MonkeyPatch) -> None:
    reader, writer = os.pipe()
    os.write(writer, b"certificate")
    os.close(writer)
    config = fill(load_config({}, {}), {"server.tls.cert_file": f"/dev/fd/{reader}"})
    read_bytes(config.server.tls.cert_file)  # as loading a configuration does
    monkeypatch.setattr(os, "access", lambda *_: False)
    copy = Path(privileges._with_readable_certificate(config).server.tls.cert_file)
    assert copy.read_bytes() == b"certificate"
    for descriptor in (reader, int(copy.name)):
        os.close(descriptor)
