"""A server whose rate limits have a clock that stands still, so an allowance that is used up never comes back."""

from __future__ import annotations

import sys
from types import SimpleNamespace
from unittest import mock

from bleepstore.cli import main

if __name__ == "__main__":
    with mock.patch("bleepstore.s3.limits.time", SimpleNamespace(perf_counter=lambda: 1_000.0)):
        sys.exit(main())
