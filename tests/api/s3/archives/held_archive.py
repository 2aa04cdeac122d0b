"""Runs a server that pauses unpacking an archive at the file named HELD, so that a test can kill it midway."""

from __future__ import annotations

import sys
from typing import Any

from tests.support.waiting import NEVER_S

HELD = "held"

if __name__ == "__main__":
    from bleepstore import cli, runtime
    from bleepstore.core.archives import extract as unpacking

    put = unpacking._attempt

    def put_or_wait(store: Any, new: Any, write: Any) -> Any:
        if new.key == HELD:
            runtime.sleep(NEVER_S)
        return put(store, new, write)

    unpacking._attempt = put_or_wait  # type: ignore[assignment]
    sys.exit(cli.main(sys.argv[1:]))
