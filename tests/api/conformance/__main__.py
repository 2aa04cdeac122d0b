"""python -m tests.api.conformance DIR: write the table in specs/conformance.md from the test recordings in DIR."""

from __future__ import annotations

import sys

from tests.api.conformance.table import write

if __name__ == "__main__":
    unseen = write(sys.argv[1])
    for row in unseen:
        print(f"no test: {row.operation} {row.parameter}")
    sys.exit(bool(unseen))
