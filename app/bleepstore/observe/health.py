"""Health checks of the server's components.

    /healthz  the process responds; nothing else is checked
    /readyz   every required component would accept a write; otherwise 503
    /health   the status of every component and the duration of its check; 503 if any component fails

MinIO's `/minio/health/cluster?maintenance=true` also asks whether this node can be stopped, and gets 412 if not.

Results are cached for a second, and only one check runs at a time, so frequent probes cannot overload the components.
Required components are checked first. If a check takes longer than CHECK_MAX_S, its component is reported as failed
until the check ends.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Collection, Mapping

from bleepstore import runtime
from bleepstore.domain.types import Health
from bleepstore.util.frozen import frozen_dataclass
from bleepstore.version import __version__

KEEP_S = 1.0
CHECK_MAX_S = 5.0  # a check that takes longer counts as failed
WAIT_STEP_S = 0.01

ALIVE = b'{"status": "ok"}'

Check = Callable[[], Health]


@frozen_dataclass
class Report:
    health: Health
    latency_ms: float


class HealthChecks:
    """Runs the components' health checks and caches the results.

    The parameter `checks` maps component names to check functions, for example {"metadata": store.metadata.check}. The
    parameter `optional` names the components that may fail without making the server unready. On a node of a cluster,
    `obstacles` returns the reasons why the node should not be stopped now.
    """

    def __init__(
        self,
        checks: Mapping[str, Check],
        clock: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], None] | None = None,
        *,
        optional: Collection[str] = (),
        obstacles: Callable[[], Collection[str]] = tuple,
    ) -> None:
        self._obstacles = obstacles
        self._names = tuple(checks)
        self._checks = sorted(checks.items(), key=lambda item: item[0] in optional)
        self._optional = frozenset(optional)
        self._clock = clock
        self._sleep = sleep or runtime.sleep
        self._reports: dict[str, Report] = {}  # the latest report for each component
        self._checking: str | None = None  # the component being checked
        self._finished_s: float | None = None
        self._began_s: float | None = None  # start time of the running round of checks, if any

    def liveness(self) -> tuple[int, bytes]:
        """Return the status and the JSON for /healthz."""
        return 200, ALIVE

    def readiness(self) -> tuple[int, bytes]:
        """Return the status and the JSON for /readyz."""
        failed = [name for name, each in self._current().items() if not (each.health.ok or name in self._optional)]
        if failed:
            return 503, _json({"status": "error", "failed": failed})
        return 200, ALIVE

    def maintenance(self) -> tuple[int, bytes]:
        """Return the HTTP status and JSON body that say whether this node can be stopped safely."""
        status, body = self.readiness()
        if status == 200 and self._obstacles():  # the reasons name addresses and paths, and anybody may ask
            return 412, _json({"status": "error", "detail": "see `bleepstore cluster status`"})
        return status, body

    def health(self) -> tuple[int, bytes]:
        """Return the status and the JSON for /health."""
        reports = self._current()
        is_ok = all(report.health.ok for report in reports.values())
        components = {name: _described(reports[name]) for name in self._names}
        # The components appear under two keys, because monitoring tools expect one or the other.
        document = {"status": _status(is_ok), "version": __version__, "checks": components, "components": components}
        return 200 if is_ok else 503, _json(document)

    def _current(self) -> Mapping[str, Report]:
        now = self._clock()
        if self._finished_s is not None and now - self._finished_s < KEEP_S:
            return self._reports
        if self._began_s is not None:
            return self._while_running(self._began_s)
        self._began_s = now
        try:
            for name, check in self._checks:
                self._checking = name
                self._reports[name] = self._run_check(check)
            self._finished_s = self._clock()
        finally:
            self._began_s = self._checking = None
        return self._reports

    def _while_running(self, began_s: float) -> Mapping[str, Report]:
        """Return each component's health report while a round of checks is in progress, without starting new checks.

        Normally these are the cached reports. Once the round has taken CHECK_MAX_S, it counts as stuck. The result then
        shows a failure for the component being checked, and for every component that has no report yet.
        """
        while self._began_s == began_s and self._clock() - began_s < CHECK_MAX_S:
            if self._finished_s is not None:
                return self._reports
            self._sleep(WAIT_STEP_S)  # nothing is cached yet, so wait for the first round to finish
        if self._began_s != began_s and self._finished_s is not None:
            return self._reports
        running_s = self._clock() - began_s
        unresponsive = Health(ok=False, detail=f"no answer for {running_s:.1f} s")
        failed = [name for name in self._names if name == self._checking or name not in self._reports]
        return self._reports | dict.fromkeys(failed, Report(unresponsive, round(running_s * 1000, 3)))

    def _run_check(self, check: Check) -> Report:
        began = self._clock()
        try:
            health = runtime.offload(check)
        except Exception as error:
            # An exception means that the component failed. Report only its type, because its message may contain a
            # path.
            health = Health(ok=False, detail=f"the check failed: {type(error).__name__}")
        return Report(health, round((self._clock() - began) * 1000, 3))


PROBES: Mapping[str, Callable[[HealthChecks], tuple[int, bytes]]] = {
    "/healthz": HealthChecks.liveness,
    "/readyz": HealthChecks.readiness,
    "/health": HealthChecks.health,
    "/_health": HealthChecks.liveness,
    "/_ready": HealthChecks.readiness,
    "/minio/health/live": HealthChecks.liveness,
    "/minio/health/ready": HealthChecks.readiness,
    "/minio/health/cluster": HealthChecks.readiness,
    "/minio/health/cluster/read": HealthChecks.readiness,
}
NOTHING_HERE = b'{"status": "error", "detail": "nothing is served here"}'  # the body of a 404
SERVICE_HEADERS = (("X-Content-Type-Options", "nosniff"), ("Cache-Control", "no-store"))


def probe_for(path: str, query: str) -> Callable[[HealthChecks], tuple[int, bytes]] | None:
    """Return the probe that a request asks for, or None if the path is not a probe's."""
    if path == "/minio/health/cluster" and "maintenance=true" in query.split("&"):
        return HealthChecks.maintenance
    return PROBES.get(path)


def _described(report: Report) -> dict[str, object]:
    return {"status": _status(report.health.ok), "latency_ms": report.latency_ms, "detail": report.health.detail}


def _status(is_ok: bool) -> str:
    return "ok" if is_ok else "error"


def _json(document: object) -> bytes:
    return json.dumps(document).encode()
