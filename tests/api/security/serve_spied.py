"""Runs the server with a spy that records each call that reads or writes bytes, or changes objects or buckets.

SPY_FILE=… python -m tests.api.security.serve_spied serve --data-dir …
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from typing import Any

from tests.system.reliability import instrumented

_BYTES = ("create", "restore", "read", "read_at_once", "delete")


def _spied(call: Callable[..., Any], name: str, file: int) -> Callable[..., Any]:
    def noted(self: Any, *args: Any, **options: Any) -> Any:
        what = args[0].mutation.kind if name == "submit" else name
        if what:  # leases and the like have no kind
            os.write(file, f"{what}\n".encode())
        return call(self, *args, **options)

    return noted


def main() -> int:
    from bleepstore.metadata.sqlite.store import SqliteStore
    from bleepstore.storage.local.backend import LocalStorage

    file = os.open(os.environ["SPY_FILE"], os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    for owner, names in ((LocalStorage, _BYTES), (SqliteStore, ("submit",))):
        for name in names:
            setattr(owner, name, _spied(getattr(owner, name), name, file))
    return instrumented.main()


if __name__ == "__main__":
    sys.exit(main())
