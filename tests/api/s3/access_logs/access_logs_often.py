"""Runs the server with access logs delivered every second.

python -m tests.api.s3.access_logs.access_logs_often serve …
"""

from __future__ import annotations

import sys
from functools import partial

INTERVAL_S = 1.0

if __name__ == "__main__":
    from bleepstore import cli
    from bleepstore.core.access_logs import spool as access_logs_spool

    access_logs_spool.Spool = partial(access_logs_spool.Spool, interval_s=INTERVAL_S)  # type: ignore[misc, assignment]
    sys.exit(cli.main(sys.argv[1:]))
