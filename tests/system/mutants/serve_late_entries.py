"""Runs a server that destroys a version first, and puts it into the trash afterwards, but before it responds.

The first such request to a store stops between the two commits, so that any later kill finds one there.
"""

from __future__ import annotations

import sys
from functools import partial, partialmethod
from pathlib import Path
from typing import Any

from tests.support.waiting import NEVER_S
from tests.system.cluster.hurried import patch


def stall_marker(data_dir: Path) -> Path:
    """Return the file that exists once a request has stopped."""
    return data_dir.with_suffix(".stalled")


def keep_late(marker: Path) -> None:
    from bleepstore import runtime
    from bleepstore.core.trash.commits import Trashing

    keep, together, each = Trashing._keep, Trashing._together, Trashing._each

    def postpone(self: Any, changes: Any, plans: Any) -> list[None]:
        self.late = partial(keep, self, changes, plans) if any(plan.doomed for plan in plans) else None
        return [None] * len(plans)

    def commit_and_keep(self: Any, *arguments: Any, commit: Any) -> Any:
        outcome = commit(self, *arguments)
        if self.late:
            if not marker.exists():
                marker.touch()
                runtime.sleep(NEVER_S)
            self.late()
        return outcome

    patch(
        Trashing,
        _keep=postpone,
        _together=partialmethod(commit_and_keep, commit=together),
        _each=partialmethod(commit_and_keep, commit=each),
    )


if __name__ == "__main__":
    from bleepstore.cli import main

    keep_late(stall_marker(Path(sys.argv[sys.argv.index("--data-dir") + 1])))
    sys.exit(main())
