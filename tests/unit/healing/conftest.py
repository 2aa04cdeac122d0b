from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from itertools import count
from pathlib import Path

import pytest

from bleepstore.healing import layout_changes, status
from bleepstore.storage.erasure.code import Code
from tests.contract.patience import lift
from tests.support.erasure import lift_timeouts
from tests.unit.healing.rig import Rig


@pytest.fixture
def new_rig(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[..., Rig]]:
    """Provide a function that builds a rig from `data`, `parity` and, optionally, the number of disks."""
    lift_timeouts(monkeypatch)
    for module in (layout_changes, status):
        lift(monkeypatch, module, "ANSWER_MAX_S")
    numbers = count()
    with ExitStack() as rigs:
        yield lambda data, parity, disks=0: rigs.enter_context(
            Rig(tmp_path / str(next(numbers)), Code(data, parity), disks)
        )
