"""Makes the sweep really delete blobs in a released store. As a program, it has the `bleepstore` command line.

A store that has moved deletes nothing for several heartbeats, and its clock waits five minutes for the old machine.
"""

from __future__ import annotations

import re
import sys
from typing import TYPE_CHECKING

from tests.system.cluster.hurried import hurry, patch

if TYPE_CHECKING:
    from tests.system.released.stores import StoreServer


def sweep_garbage(server: StoreServer) -> None:
    """Restart the server, and sweep without a grace period until a run is complete and some garbage is gone."""
    from tests.support.commands import start_command
    from tests.support.waiting import LONG_PATIENCE_S, wait_until
    from tests.system.reliability.aftermath import NO_GRACE

    server.module = __name__
    server.restart()
    reports = []

    def has_swept() -> bool:
        with start_command(server, "sweep", "--config", "bleepstore.yaml", *NO_GRACE) as process:
            reports.extend(process.communicate())
        return process.returncode == 0 and bool(re.search("blobs deleted [1-9]", "".join(reports)))

    wait_until(has_swept, "a complete sweep", LONG_PATIENCE_S)


if __name__ == "__main__":
    from bleepstore.cli import main
    from bleepstore.core.clock import store_clock

    hurry()
    patch(store_clock, ABSENT_AFTER_MS=0)
    sys.exit(main())
