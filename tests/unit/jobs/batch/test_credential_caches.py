"""Jobs and dead letters are stored like IAM records, but do not empty the workers' caches of credentials."""

from __future__ import annotations

from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from bleepstore.events.queue import dead_letters
from bleepstore.jobs.batch import records
from bleepstore.metadata import properties
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.unit.jobs.batch.site import BatchWorld


@pytest.mark.parametrize("engine", ["memory", "sqlite"])
def test_jobs_and_dead_letters_leave_the_generation_of_identities_alone(engine: str, tmp_path: Path) -> None:
    with closing(MemoryStore() if engine == "memory" else SqliteStore(str(tmp_path / "metadata.db"))) as metadata:
        metadata.migrate()
        metadata.open()
        before = metadata.identities_generation()
        records.create(metadata, BatchWorld().job("j"))
        created = properties.JOBS_CHANGED.read(metadata)
        records.update(metadata, "j", lambda job: replace(job, ended_ms=1))
        assert created not in ("", properties.JOBS_CHANGED.read(metadata))
        letter = dead_letters.DeadLetter({"position": 1}, "refused", 0)
        assert dead_letters.add(metadata, letter)
        assert dead_letters.add(metadata, letter, "notify:hook")
        assert metadata.identities_generation() == before
