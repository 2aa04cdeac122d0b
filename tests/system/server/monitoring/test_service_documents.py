"""Tests for monitoring output: /health lists the components, and the metrics do not count scrapes."""

from __future__ import annotations

import json
import urllib.request

import pytest

from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, eventually


def read(server: RunningServer, path: str) -> str:
    with urllib.request.urlopen(f"{server.endpoint}{path}", timeout=PATIENCE_S) as answer:
        return str(answer.read().decode())


def test_health_lists_its_components_under_both_checks_and_components(server: RunningServer) -> None:
    document = json.loads(read(server, "/health"))
    assert document["checks"].keys() == {"metadata", "storage"}
    assert document["checks"] == document["components"]


@pytest.mark.full
def test_scrapes_are_not_counted(server: RunningServer) -> None:
    read(server, "/docs")
    assert eventually(lambda: 'path="/docs"' in read(server, "/metrics"))  # it may be counted after its response
    for path in ("/metrics", "/minio/v2/metrics/cluster", "/metrics"):
        text = read(server, path)
    counted = [line for line in text.splitlines() if line.startswith("bleepstore_http_requests_total")]
    assert any('path="/docs"' in line for line in counted)
    assert not any("metrics" in line.partition("{")[2] for line in counted)
