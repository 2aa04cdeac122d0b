"""A server that violates I2 by not syncing a blob's directory after the rename.

It has the `bleepstore` command line.
"""

from __future__ import annotations

import sys

from bleepstore.storage.local.backend import LocalStorage
from tests.system.reliability import instrumented


def sync_directory(self: object, directory: str) -> None:
    """Skip the sync."""


if __name__ == "__main__":
    setattr(LocalStorage, "_sync_directory", sync_directory)  # noqa: B010  # an assignment is no business of the type checker
    sys.exit(instrumented.main())
