"""Helpers for tests of the `erasure` backend. pools.py builds the disks and breaks them."""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import mkdtemp
from typing import Any

import pytest

from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure import backend, calls, pool
from bleepstore.storage.erasure.backend import ErasureStorage
from bleepstore.storage.erasure.code import Code
from bleepstore.storage.erasure.disks import local
from bleepstore.storage.erasure.layout import Member, set_of
from tests.contract.patience import lift
from tests.support.pools import Disks

Arrays = Callable[..., "Array"]


class Array(Disks):
    """An open backend on new disks: as many as the code is wide, unless `count` is given."""

    def __init__(self, root: Path, code: Code, count: int = 0) -> None:
        super().__init__(root, count or code.width, data=code.data, parity=code.parity)
        self.storage = ErasureStorage(self.pool)
        self.storage.open()

    def holders(self, ref: BlobRef) -> tuple[Member, ...]:
        """Return the disks of a blob's set, by position."""
        return self.pool.layout.disks_of(set_of(ref))

    def codes(self, ref: BlobRef) -> list[str]:
        """Return the code of each fragment of a blob on the mounted disks."""
        return sorted(file.parts[-4] for number in range(len(self.paths)) for file in self.files(number, ref))

    def pending(self, ref: BlobRef) -> int:
        """Return the number of mounted disks that list a blob as pending."""
        return sum((path / "pending" / ref[:2] / ref).exists() for path in self.paths)

    @contextmanager
    def hanging(self, member: Member, *methods: str) -> Iterator[None]:
        """Block these methods of a disk until the context ends. Nothing is in the disk's page cache meanwhile."""
        disk, released = self.pool.disk(member), threading.Event()

        def blocked(method: Callable[..., Any]) -> Callable[..., Any]:
            return lambda *args: released.wait() and method(*args)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(disk, "open_at_once", lambda *args: None)
            for name in methods:
                patch.setattr(disk, name, blocked(getattr(disk, name)))
            try:
                yield
            finally:
                released.set()


@pytest.fixture
def arrays(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Arrays]:
    """Provide a function that takes `data`, `parity` and optionally `count`, and returns a new `Array`."""
    lift_timeouts(monkeypatch)
    with ExitStack() as stack:
        yield lambda data, parity, count=0: stack.enter_context(
            Array(Path(mkdtemp(dir=tmp_path)), Code(data, parity), count)
        )


def lift_timeouts(patch: pytest.MonkeyPatch) -> None:
    """Lengthen the time after which a disk counts as hung, so that a stalled machine fails no test."""
    lift(patch, calls, "HUNG_S", "NEEDED_HUNG_S", "WAIT_MAX_S", "PROBE_WAIT_MAX_S")
    lift(patch, backend, "CHECK_WAIT_MAX_S")
    lift(patch, local, "HUNG_S")
    lift(patch, pool, "HUNG_S", "REFRESH_WAIT_MAX_S", "WAIT_MAX_S")


def erasure_flags(disks: Disks) -> list[str]:
    return ["--storage.backend", "erasure", "--storage.erasure.disks", ",".join(map(str, disks.paths))]
