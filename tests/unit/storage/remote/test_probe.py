"""The probe that checks whether a service accepts writes returns promptly, even if the service hangs."""

from __future__ import annotations

import threading

import pytest

from bleepstore.storage import probe as remote_probe
from bleepstore.storage.probe import FRESH_S, SLOW_S, Probe
from bleepstore.storage.remote.retry import Kind
from tests.support.waiting import NEVER_S, PATIENCE_S, eventually
from tests.unit.storage.remote.service import Service, TestedStorage


def test_a_rejected_probe_reports_the_vendors_error_code() -> None:
    service = Service()
    service.faults["put"] = [Kind.REFUSED]
    health = TestedStorage(service).check()
    assert (health.ok, health.detail) == (False, "VendorCode")


def test_a_probe_deletes_its_object_and_its_result_is_cached(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(remote_probe, "FRESH_S", NEVER_S)
    service = Service()
    storage = TestedStorage(service)
    assert storage.check().ok
    assert storage.check().ok
    assert service.called == ["put", "delete"]
    assert service.objects == {}


def test_a_hanging_probe_is_reported_without_blocking_and_health_recovers(monkeypatch: pytest.MonkeyPatch) -> None:
    now_s = [0.0]
    may_end = threading.Event()
    attempts: list[object] = []

    def attempt() -> None:
        attempts.append(None)
        if len(attempts) == 2:
            may_end.wait(PATIENCE_S)

    probe = Probe(attempt, repr, monotonic=lambda: now_s[0])
    assert probe.health().ok
    monkeypatch.setattr(remote_probe, "WAIT_MAX_S", 0.01)
    now_s[0] += FRESH_S
    assert probe.health().ok  # the service has hung only briefly
    now_s[0] += SLOW_S + 1
    assert not probe.health().ok
    assert eventually(lambda: len(attempts) == 2)
    may_end.set()
    assert eventually(lambda: probe.health().ok)
    assert len(attempts) == 2
