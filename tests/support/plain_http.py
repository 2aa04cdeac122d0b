"""Sends unsigned requests to a port of a local server, such as health checks and scrapes."""

from __future__ import annotations

import http.client
import json
import urllib.error
import urllib.request
from collections.abc import Mapping
from typing import Any

from tests.support.servers import RunningServer
from tests.support.waiting import PATIENCE_S, wait_until

Answer = tuple[int, http.client.HTTPMessage, bytes]


def ask(port: int, path: str, method: str = "GET", headers: Mapping[str, str] | None = None) -> Answer:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)
    try:
        connection.request(method, path, headers=dict(headers or {}))
        answer = connection.getresponse()
        return answer.status, answer.headers, answer.read()
    finally:
        connection.close()


def status(port: int, path: str, method: str = "GET", headers: Mapping[str, str] | None = None) -> int:
    return ask(port, path, method, headers)[0]


def bearer(token: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {token}"}


def status_of(server: RunningServer, path: str) -> tuple[int, Any]:
    try:
        with urllib.request.urlopen(f"{server.endpoint}{path}", timeout=PATIENCE_S) as response:
            return response.status, json.load(response)
    except urllib.error.HTTPError as error:
        return error.code, json.load(error)


def wait_for_status(server: RunningServer, path: str, status: int) -> Any:
    def has_status() -> tuple[int, Any] | None:
        found = status_of(server, path)
        return found if found[0] == status else None

    return wait_until(has_status, f"status {status} of {path}")[1]
