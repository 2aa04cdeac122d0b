"""The periods and numbers that decide when orphans are deleted, and a check that deletes are suspended."""

from __future__ import annotations

import pytest

from bleepstore.core.gc.sweep import Sweeper
from bleepstore.core.store import Store
from bleepstore.domain.errors import ServiceUnavailable

DAY_S = 86_400
WEEK_S = 7 * DAY_S
GRACE_S = 3_601
MANY = 4  # more orphans than the sweep accepts in a store of this size


def assert_suspended(store: Store) -> None:
    sweeper = Sweeper(store, "test")
    with pytest.raises(ServiceUnavailable, match="bleepstore sweep --confirm-orphans"):
        sweeper.run_once()
    assert sweeper.report.orphans_deleted == 0
