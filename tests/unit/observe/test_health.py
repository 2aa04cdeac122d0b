"""Health checks: each component reports its own state, at most once a second, and probes can see a failure."""

from __future__ import annotations

import json
from collections.abc import Callable

from bleepstore.domain.types import Health
from bleepstore.observe.health import CHECK_MAX_S, KEEP_S, HealthChecks


class Clock:
    def __init__(self) -> None:
        self.now_s = 100.0

    def __call__(self) -> float:
        return self.now_s

    def sleep(self, seconds: float) -> None:
        self.now_s += seconds


def checks(clock: Clock, **parts: Callable[[], Health]) -> HealthChecks:
    return HealthChecks(parts, clock, clock.sleep)


def well() -> Health:
    return Health(ok=True, detail="fine")


def ill() -> Health:
    return Health(ok=False, detail="the disk is full")


def test_all_probes_succeed_when_every_component_is_healthy() -> None:
    health = checks(Clock(), metadata=well, storage=well)
    assert health.liveness() == (200, b'{"status": "ok"}')
    assert health.readiness() == (200, b'{"status": "ok"}')
    status, body = health.health()
    document = json.loads(body)
    assert (status, document["status"]) == (200, "ok")
    assert document["components"]["metadata"] == {"status": "ok", "latency_ms": 0.0, "detail": "fine"}
    assert list(document["components"]) == ["metadata", "storage"]


def test_one_failing_component_fails_readiness_but_not_liveness() -> None:
    health = checks(Clock(), metadata=well, storage=ill)
    assert health.liveness()[0] == 200
    status, body = health.readiness()
    assert (status, json.loads(body)) == (503, {"status": "error", "failed": ["storage"]})
    status, body = health.health()
    assert status == 503
    assert json.loads(body)["components"]["storage"]["detail"] == "the disk is full"


def test_a_failing_optional_component_is_reported_but_does_not_fail_readiness() -> None:
    parts = {"metadata": well, "storage": well, "storage.cold": ill}
    health = HealthChecks(parts, Clock(), optional=["storage.cold"])
    assert health.readiness()[0] == 200
    status, body = health.health()
    assert (status, json.loads(body)["components"]["storage.cold"]["status"]) == (503, "error")
    assert HealthChecks(parts, Clock()).readiness()[0] == 503


def test_a_check_that_raises_fails_without_exposing_the_exception_message() -> None:
    def broken() -> Health:
        raise OSError("/srv/secret/place")

    status, body = checks(Clock(), storage=broken).health()
    assert status == 503
    assert json.loads(body)["components"]["storage"]["detail"] == "the check failed: OSError"


def test_latency_is_the_duration_of_the_check() -> None:
    clock = Clock()

    def slow() -> Health:
        clock.now_s += 0.25
        return well()

    assert json.loads(checks(clock, storage=slow).health()[1])["components"]["storage"]["latency_ms"] == 250.0


def test_repeated_probes_reuse_the_cached_check_result() -> None:
    clock, asked = Clock(), []

    def counted() -> Health:
        asked.append(clock.now_s)
        return well()

    health = checks(clock, metadata=counted)
    for _ in range(100):
        health.readiness()
        health.health()
    assert len(asked) == 1
    clock.now_s += KEEP_S
    health.readiness()
    assert len(asked) == 2


def test_probes_during_a_check_get_the_previous_result_until_the_check_times_out() -> None:
    clock = Clock()
    meanwhile: list[int] = []
    probe: list[HealthChecks] = []
    hangs = [False]

    def check() -> Health:
        if hangs[0]:
            meanwhile.append(probe[0].readiness()[0])
            clock.now_s += CHECK_MAX_S
            meanwhile.append(probe[0].readiness()[0])
        return well()

    probe.append(checks(clock, storage=check))
    assert probe[0].readiness()[0] == 200
    hangs[0] = True
    clock.now_s += KEEP_S
    assert probe[0].readiness()[0] == 200
    assert meanwhile == [200, 503]


def test_a_hanging_optional_component_does_not_fail_other_components() -> None:
    clock = Clock()
    meanwhile: list[tuple[int, bytes]] = []
    probe: list[HealthChecks] = []

    def hangs() -> Health:
        clock.now_s += CHECK_MAX_S
        meanwhile.extend([probe[0].readiness(), probe[0].health()])
        return well()

    parts = {"storage.cold": hangs, "metadata": well, "storage": well}
    probe.append(HealthChecks(parts, clock, clock.sleep, optional=["storage.cold"]))
    probe[0].readiness()
    (ready, _), (status, body) = meanwhile
    assert (ready, status) == (200, 503)
    components = json.loads(body)["components"]
    assert {name: each["status"] for name, each in components.items()} == {
        "storage.cold": "error", "metadata": "ok", "storage": "ok",
    }  # fmt: skip


def test_the_first_probes_wait_for_the_first_check() -> None:
    clock = Clock()
    meanwhile: list[int] = []
    probe: list[HealthChecks] = []

    def hangs() -> Health:
        meanwhile.append(probe[0].readiness()[0])
        return well()

    probe.append(checks(clock, storage=hangs))
    assert probe[0].readiness()[0] == 200
    assert meanwhile == [503]
    assert clock.now_s >= 100 + CHECK_MAX_S
