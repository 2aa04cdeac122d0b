"""Tests that a request is denied before its body is read: no 100 Continue is sent, and nothing is read or stored."""

from __future__ import annotations

import socket
from collections.abc import Callable
from typing import Any

import pytest

from bleepstore.s3.routing.rule import Rule
from tests.api.security.auth_matrix import MODES, RULES, Scene, draft_of
from tests.api.security.conftest import user_keys
from tests.support.data_files import leaves_no_files
from tests.support.inventory import inventory
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, Signed, anonymous, sign
from tests.system.server.wire import Answer, Wire

DECLARED_BYTES = 4 << 30
WRITING = tuple(rule for rule in RULES if rule.method in ("PUT", "POST"))
UNSIGNED_PAYLOAD = next(mode for mode in MODES if mode.name == "unsigned")

Caller = Callable[[Draft, Keys], Signed]
CALLERS: dict[str, Caller] = {
    "anonymous": lambda draft, _: anonymous(draft),
    "a forger": lambda draft, keys: sign(draft, Keys(keys.access_key, "no secret of anybody")),
    "another user": lambda draft, _: sign(draft, user_keys("alice")),
}


@pytest.mark.parametrize("caller", CALLERS)
def test_unauthorised_write_is_denied_before_100_continue(
    guarded: RunningServer, client: Any, scene: Scene, caller: str
) -> None:
    before = inventory(client, scene.bucket)
    with leaves_no_files(guarded.data_dir):
        for rule in WRITING:
            if caller == "another user" and rule.operation == "CreateBucket":
                continue  # any signed request may create a bucket, and the name conflict is found only later
            answer = _first_answer(scene, rule, CALLERS[caller])
            assert answer.status == 403, f"{caller}, {rule.operation}: {answer.status} {answer.code}"
        assert inventory(client, scene.bucket) == before


def test_authorised_write_gets_100_continue(scene: Scene) -> None:
    answer = _first_answer(scene, next(rule for rule in RULES if rule.operation == "PutObject"), sign)
    assert answer.status == 100


def _first_answer(scene: Scene, rule: Rule, caller: Caller) -> Answer:
    """Send only the request head and return the first response, which may be 100 Continue."""
    signed = caller(draft_of(rule, scene, UNSIGNED_PAYLOAD), scene.keys)
    signed.headers.append(("Expect", "100-continue"))
    with Wire(scene.port) as wire:
        wire.send(signed.head(length=DECLARED_BYTES))
        first = wire.answer(rule.method)
        if first.status == 100:
            # Wait until the server has given up the upload, or another test would count its temporary file.
            wire.sock.shutdown(socket.SHUT_WR)
            assert wire.answer(rule.method).code == "IncompleteBody"
        return first
