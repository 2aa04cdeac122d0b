"""The `bleepstore` command without a limit on `trash.keep`, so that the entries in an archive never expire."""

import sys
from math import inf

from tests.system.cluster.hurried import patch

if __name__ == "__main__":
    from bleepstore.cli import main
    from bleepstore.domain import trash

    patch(trash, KEEP_MAX_S=inf)
    sys.exit(main())
