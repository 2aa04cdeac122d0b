"""Records which groups have passed on a commit, in one file each: .test-passes/COMMIT/GROUP."""

from __future__ import annotations

import json
import os
from collections.abc import Sequence

from tests import ROOT
from tests.groups.changes import GitFailed, git
from tests.groups.runner import Result
from tests.support import components


class Passes:
    """The passes of the commit that is checked out. A checkout with uncommitted changes has none."""

    def __init__(self, arguments: Sequence[str]) -> None:
        # Arguments may omit tests, and so may missing components.
        self._is_filtered = bool(arguments or os.environ.get("PYTEST_ADDOPTS"))
        self._may_skip = os.environ.get(components.REQUIRED) != "1"
        self._commit = _clean_commit()
        self._folder = ROOT / ".test-passes" / self._commit

    def find(self, name: str) -> Result | None:
        if self._is_filtered or not self._commit:
            return None
        try:
            return Result(**json.loads((self._folder / name).read_text()))
        except FileNotFoundError, ValueError:  # a run that is killed can leave an empty file
            return None

    def record(self, name: str, result: Result) -> None:
        """Remember a pass of the whole group, or forget an earlier pass after a failure."""
        if self._is_filtered or not self._commit or _clean_commit() != self._commit:
            return
        if result.exit_code != 0:
            (self._folder / name).unlink(missing_ok=True)
        elif not self._may_skip:
            self._folder.mkdir(parents=True, exist_ok=True)
            (self._folder / name).write_text(json.dumps(result._asdict()))


def _clean_commit() -> str:
    """Return the commit that the files are identical to, or an empty string."""
    try:
        return "" if git("status", "--porcelain", "--untracked-files=normal") else git("rev-parse", "HEAD")
    except GitFailed:
        return ""
