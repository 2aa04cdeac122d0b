"""Runs the `bleepstore` command for `python -m bleepstore` and `python -m app`."""

from __future__ import annotations

import sys

from bleepstore.cli import main
from bleepstore.util import legacy_imports

if __name__ == "__main__":
    if __package__ == legacy_imports.FORMER_NAME:
        # Warn again, because by default Python shows only deprecation warnings that __main__ triggers.
        legacy_imports.warn(stacklevel=1)
    sys.exit(main())
