"""R-13: while another program locks the database, reads and the gevent hub keep running.

Writes wait, and eventually fail with SlowDown.
"""

from __future__ import annotations

from pathlib import Path

import apsw
import pytest

from bleepstore.domain.errors import SlowDown
from tests.support.waiting import PATIENCE_S, eventually, takes_at_least
from tests.unit.metadata.sqlite.faults import impatient
from tests.unit.metadata.sqlite.process_checks import serve_beside_a_lock
from tests.unit.metadata.sqlite.scenarios import BUCKET, made_store, new_version


@pytest.mark.ci
def test_an_external_lock_delays_writes_but_not_reads(tmp_path: Path) -> None:
    """R-13: the hub serves reads, and writes wait and then succeed."""
    said = serve_beside_a_lock(tmp_path, reads=50)
    assert (said["waiting"], said["objects"], said["healthy"]) == (8, 9, True)


def test_a_lasting_external_lock_causes_slow_down_and_fails_the_health_check(tmp_path: Path) -> None:
    """R-13. The test shortens the usual wait of ten seconds."""
    store = made_store(tmp_path)
    store.open()
    store.publish(new_version("k", b"body"), None, "op")
    other = apsw.Connection(store.path)
    other.set_busy_timeout(int(PATIENCE_S * 1_000))
    other.execute("BEGIN IMMEDIATE")
    with impatient(store, 0.2):
        with takes_at_least(0.2), pytest.raises(SlowDown):
            store.publish(new_version("late"), None, "op")
        health = store.check()
    assert not health.ok
    assert health.detail
    assert store.look_up(BUCKET, "k", inline=True).version is not None
    other.execute("ROLLBACK")
    other.close()
    assert eventually(lambda: store.check().ok)
    store.publish(new_version("again"), None, "op")
    assert [version.key for version in store.scan_versions(0, 10)] == ["k", "again"]
    store.close()
