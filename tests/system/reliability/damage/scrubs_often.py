"""Runs the server with a scrub every second: `python -m tests.system.reliability.damage.scrubs_often serve …`."""

from __future__ import annotations

import sys

if __name__ == "__main__":
    from bleepstore import cli
    from bleepstore.core import leases
    from bleepstore.core.integrity import schedule

    vars(schedule).update(CHECK_EVERY_S=0.1, DAY_MS=1_000 // 30)
    leases.LEASE_TTL_MS, leases.LEASE_EVERY_S = 1_000, 0.3  # a killed server's lease ends soon
    sys.exit(cli.main(sys.argv[1:]))
