"""Runs the command `bleepstore` for `python -m bleepstore`, and for `python -m app`."""

from __future__ import annotations

import sys

from bleepstore.cli import main
from bleepstore.util import legacy_imports

if __name__ == "__main__":
    if __package__ == legacy_imports.FORMER_NAME:
        # Python hides the warning of the import here: by default it shows only those that __main__ causes.
        legacy_imports.warn(stacklevel=1)
    sys.exit(main())
