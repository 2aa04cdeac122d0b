"""Runs the `bleepstore` command for `python -m bleepstore`."""

from __future__ import annotations

import sys

from bleepstore.cli import main

if __name__ == "__main__":
    sys.exit(main())
