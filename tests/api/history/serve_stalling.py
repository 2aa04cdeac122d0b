"""A server whose forks hang after writing their first batch. It has the `bleepstore` command line."""

import sys

from bleepstore import runtime
from bleepstore.cli import main
from bleepstore.history.fork import ForkBatch
from tests.support.waiting import NEVER_S

STALLED = "stalled in"

_write = ForkBatch.write


def write(batch, steps):
    _write(batch, steps)
    print(STALLED, batch.target.name, file=sys.stderr, flush=True)
    runtime.sleep(NEVER_S)


if __name__ == "__main__":
    setattr(ForkBatch, "write", write)  # noqa: B010  # mypy rejects an assignment to a method
    sys.exit(main())
