"""Runs the server with one injected fault: `python -m tests.system.mutants.serve NAME serve --data-dir …`."""

from __future__ import annotations

import sys

if __name__ == "__main__":
    from bleepstore import cli
    from tests.system.mutants.faults import FAULTS

    FAULTS[sys.argv[1]]()
    sys.exit(cli.main(sys.argv[2:]))
