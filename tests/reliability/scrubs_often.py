"""Runs the server with a scrub every second: `python -m tests.reliability.scrubs_often serve …`."""

from __future__ import annotations

import sys

if __name__ == "__main__":
    from bleepstore import cli
    from bleepstore.core import background
    from bleepstore.core.integrity import schedule

    vars(schedule).update(CHECK_EVERY_S=0.1, DAY_MS=1_000 // 30)
    background.LEASE_TTL_MS, background.Background.lease_every_s = 1_000, 0.3  # a killed server's lease ends soon
    sys.exit(cli.main(sys.argv[1:]))
