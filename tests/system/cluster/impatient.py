"""The `bleepstore` command line, with cluster commands that give up at once where they would wait for a while."""

from __future__ import annotations

import os
import sys

from bleepstore.cli import main
from bleepstore.cluster.membership import arrival, drain
from tests.system.cluster.hurried import patch

NO_HEALER = "TEST_NO_HEALER"  # a variable; with it, `leave` also gives up if it knows of no hindrance

if __name__ == "__main__":
    patch(arrival, ANSWER_WAIT_S=0.0)
    patch(drain, HINDERED_MAX_S=0.0)
    if NO_HEALER in os.environ:
        patch(drain, STALLED_MAX_S=0.0)
    sys.exit(main())
