"""Runs a server that copies two objects of an origin at a time, and waits for ever after the first batch."""

import sys

from bleepstore import cli, runtime
from bleepstore.origins import fill
from tests.support.waiting import NEVER_S
from tests.system.cluster.hurried import patch


def copy(self, version, real=fill.CopyPass._copy):
    if self._round.status.copy_after:
        runtime.sleep(NEVER_S)
    return real(self, version)


if __name__ == "__main__":
    patch(fill, BATCH_OBJECTS=2)
    patch(fill.CopyPass, _copy=copy)
    sys.exit(cli.main())
