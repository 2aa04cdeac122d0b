"""A store in memory whose batch jobs run step by step, with real requests."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

from bleepstore.core.clock.store_clock import StoreClock
from bleepstore.core.iterate import versions_of
from bleepstore.domain.batch import Job, Location, Report
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.domain.principals import Principal
from bleepstore.jobs.batch import records
from bleepstore.jobs.batch.runner import JobRunner
from bleepstore.metadata.base import MetadataStore
from bleepstore.s3.batch.requests import RoleSession, Server
from bleepstore.s3.routing.router import Router
from bleepstore.s3.views import rules_for
from tests.support.faulty import Countdown
from tests.unit.core.world import BUCKET, OWNER, World
from tests.unit.jobs.batch.definitions import ARN, KEYS, LISTED, MANIFEST, TAG

ROUTER = Router(rules_for)
WRITES = ("put_note", "change_identities", "publish", "update_version")
STEPS_MAX = 100


class BatchWorld(World):
    def __init__(self) -> None:
        super().__init__()
        self._client = RoleSession(self._server(self.metadata), self.job("client"))
        for key, body in {**dict.fromkeys(KEYS, b""), "list": LISTED}.items():
            self._client.write(Report(BUCKET, "", only_failures=False), key, body, "text/plain")

    def job(self, name: str, operation: str = TAG, source: str = MANIFEST) -> Job:
        report = f"<Report><Enabled>true</Enabled><Bucket>{ARN}</Bucket></Report>"
        return Job(
            id=name, fingerprint="", document=f"<Operation>{operation}</Operation>{source}{report}", operation="",
            role_arn="", role_id="", writer_id="", priority=1, created_ms=self.now_ms(),
        )  # fmt: skip

    def create(self, job: Job) -> None:
        records.create(self.metadata, job)
        self.later(1)

    def runner(self, metadata: MetadataStore | None = None) -> JobRunner:
        server = self._server(metadata or self.metadata)
        return JobRunner(server.store, partial(RoleSession, server))

    def step(self, worker: JobRunner, times: int = STEPS_MAX) -> None:
        """Let the runner work until it is idle, for at most `times` steps."""
        all(worker.take_turn(StoreClock(self.store).read()) for _ in range(times))

    def found(self, name: str) -> Job:
        job = records.find(self.metadata, name)
        assert job is not None
        return job

    def reported(self, name: str) -> list[str]:
        """Return the keys in a report, whose manifest must list every file that exists."""
        files = [each["Key"] for each in json.loads(self._read(f"job-{name}/manifest.json"))["Results"]]
        assert files == [each.key for each in versions_of(self.metadata, BUCKET, f"job-{name}/results/")]
        return sorted(line.split(",")[1] for key in files for line in self._read(key).splitlines())

    def _read(self, key: str) -> str:
        return self._client.read(Location(BUCKET, key), 0, 1 << 20).data.decode()

    def _server(self, metadata: MetadataStore) -> Server:
        return Server(replace(self.store, metadata=metadata), ROUTER, lambda *_, **__: None, Principal(OWNER))


class Outage(Countdown):
    """Fails the first `calls` calls."""

    def __init__(self, calls: int) -> None:
        super().__init__(0)
        self._left = calls

    def run(self, call: Callable[..., Any], *args: Any, **options: Any) -> Any:
        self._left -= 1
        if self._left >= 0:
            raise ServiceUnavailable
        return call(*args, **options)
