"""Runs a server whose inventories stall before their manifests.

python -m tests.api.s3.reports.inventories_stall serve …
"""

from __future__ import annotations

import sys

from tests.support.waiting import NEVER_S

if __name__ == "__main__":
    from bleepstore import cli, runtime
    from bleepstore.jobs.reports import inventory

    inventory._manifest = lambda *_: runtime.sleep(NEVER_S)  # type: ignore[assignment, return-value]
    sys.exit(cli.main(sys.argv[1:]))
