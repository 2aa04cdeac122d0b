"""A server on SQLite whose next change of a table's pointer a test can hold, fail or cut short.

As a program, it has the `bleepstore` command line. The test leaves its order in a file.
"""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

from tests.support.waiting import POLL_S, wait_until

if TYPE_CHECKING:
    from tests.support.servers import RunningServer

VARIABLE = "TEST_ORDER_FOLDER"


def order(server: RunningServer, action: str) -> Path:
    """Return the file that appears when the server takes the order.

    `action` is "hold", or one of "unknown", "refuse" and "kill", followed by "before" or "after".
    """
    folder = Path(server.environ[VARIABLE])
    (folder / "draft").write_text(action)
    (folder / "draft").rename(folder / "order")
    return folder / "taken"


@contextmanager
def held[T](server: RunningServer, request: Callable[[], T]) -> Iterator[Future[T]]:
    """Run the block while a request waits just before it changes a pointer. The request has ended afterwards."""
    taken = order(server, "hold")
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(request)
        try:
            wait_until(lambda: taken.exists() or running.done(), "the request to reach the pointer")
            assert not running.done(), running.result()
            yield running
        finally:
            taken.unlink(missing_ok=True)


def _interrupted(change: Callable[..., Any]) -> Callable[..., Any]:
    from bleepstore import runtime
    from bleepstore.domain.errors import PreconditionFailed
    from bleepstore.metadata.base import OutcomeUnknown

    def run(self: Any, subject: Any, *rest: Any) -> Any:
        key, folder = getattr(subject, "key", None) or subject[0].key, Path(os.environ[VARIABLE])
        if not key.startswith(".iceberg/") or not (folder / "order").exists():
            return change(self, subject, *rest)
        taken = (folder / "order").rename(folder / "taken")
        action = taken.read_text()
        if action == "hold":
            while taken.exists():
                runtime.sleep(POLL_S)
            return change(self, subject, *rest)
        if action.endswith("after"):
            change(self, subject, *rest)
        if action.startswith("kill"):
            os.killpg(0, signal.SIGKILL)
        raise PreconditionFailed if action.startswith("refuse") else OutcomeUnknown

    return run


if __name__ == "__main__":
    from bleepstore import cli
    from bleepstore.metadata.sqlite.store import SqliteStore

    for name in ("publish", "remove", "rename"):
        setattr(SqliteStore, name, _interrupted(getattr(SqliteStore, name)))
    sys.exit(cli.main(sys.argv[1:]))
