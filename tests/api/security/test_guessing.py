"""S-22: Tests that clients that guess keys are throttled. tests/limits/test_timing_leaks.py tests response times.

Workers count failures without a lock, so tests that expect an exact number send one request at a time. These tests are
known to fail without `FailureLimit.judge`.
"""

from __future__ import annotations

import time
from collections import Counter
from itertools import cycle
from typing import Any

import pytest

from tests.api.security.guessing import PER_MIN, WRONG, requests_of, stored, strict
from tests.support.audit_log import audit_records as audit_lines
from tests.support.exchange import exchange
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, presign, sign
from tests.support.waiting import wait_until
from tests.system.reliability.concurrency.racing import wire_of_each_worker
from tests.system.server.wire import Answer, Wire

__all__ = ["stored", "strict"]  # fixtures

pytestmark = pytest.mark.ci


def codes(answers: list[Answer]) -> Counter[str]:
    return Counter(answer.code for answer in answers)


def root(server: RunningServer) -> Keys:
    return Keys(server.access_key, server.secret_key)


@pytest.mark.parametrize("signing", [sign, presign])
def test_address_that_guesses_secrets_is_throttled_with_slow_down(strict: RunningServer, signing: Any) -> None:
    """S-22: The limit applies however many workers serve the address."""
    address = f"203.0.113.{1 if signing is sign else 2}"
    answers = []
    with wire_of_each_worker(strict) as wires:
        for number, wire in zip(range(100), cycle(wires)):
            ((_, guess),) = requests_of(Keys(strict.access_key, f"guess {number}"), address, 1, signing)
            wire.send(guess)
            answers.append(wire.answer())
    assert [answer.code for answer in answers] == ["SignatureDoesNotMatch"] * PER_MIN + ["SlowDown"] * (100 - PER_MIN)
    slowed = next(answer for answer in answers if answer.code == "SlowDown")
    assert slowed.status == 503
    assert int(slowed.header("retry-after") or "") >= 1
    assert b"SignatureDoesNotMatch" in slowed.body  # so that a user with an old key still learns what is wrong


def test_valid_requests_from_a_throttled_address_still_succeed(strict: RunningServer, stored: Keys) -> None:
    """S-22: A whole company may share one address, and a pod with an old key may run next to pods with valid keys."""
    address = "203.0.113.3"
    stale = requests_of(Keys("an-old-key", WRONG), address, 100) + requests_of(
        Keys(stored.access_key, WRONG), address, 50
    )
    assert codes(exchange(strict.port, stale, lanes=1))["SlowDown"] == len(stale) - PER_MIN
    for keys in (root(strict), stored):
        assert {answer.status for answer in exchange(strict.port, requests_of(keys, address, 50))} == {200}


def test_clock_skew_errors_do_not_count_towards_the_failure_limit(strict: RunningServer) -> None:
    address = "203.0.113.4"
    late = sign(Draft("GET", "/", [("X-Forwarded-For", address)], moment_s=time.time() - 3_600), root(strict)).wire()
    found = codes(exchange(strict.port, [("GET", late)] * 2 * PER_MIN))
    assert found == {"RequestTimeTooSkewed": 2 * PER_MIN}


def test_failures_are_counted_by_reason_and_unknown_access_keys_are_not_logged(strict: RunningServer) -> None:
    before = metrics(strict)
    exchange(strict.port, requests_of(Keys(strict.access_key, WRONG), "203.0.113.5", 50), lanes=1)
    exchange(strict.port, requests_of(Keys("my-secret-by-mistake", WRONG), "203.0.113.5", 50), lanes=1)
    after = metrics(strict)
    grown = {name: after[name] - before[name] for name in after if after[name] != before[name]}
    assert grown.pop('limited_requests_total{limit="failures"}') == 100 - PER_MIN
    assert grown == {
        'auth_failures_total{reason="wrong_signature"}': 50,
        'auth_failures_total{reason="unknown_key"}': 50,
    }
    audit = strict.data_dir.parent / "audit.log"

    def of_the_guesser() -> list[dict[str, Any]]:
        return [each for each in audit_lines(audit) if each.get("remote_address") == "203.0.113.5"]

    wait_until(lambda: len(of_the_guesser()) >= 100, "the audit log")
    text, lines = audit.read_text(), of_the_guesser()
    assert Counter(each.get("access_key") for each in lines) == {strict.access_key: 50, None: 50}
    assert not any("principal" in each for each in lines)
    assert "my-secret-by-mistake" not in text + strict.log()


def metrics(server: RunningServer) -> dict[str, float]:
    with Wire(server.port) as wire:
        wire.send(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")
        lines = wire.answer().body.decode().splitlines()
    found = [line.removeprefix("bleepstore_").rpartition(" ") for line in lines if not line.startswith("#")]
    return {name: float(value) for name, _, value in found if name.startswith(("auth_failures", "limited_requests"))}
