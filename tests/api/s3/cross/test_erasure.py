"""The cross test on an erasure-coded backend that has lost a disk."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.api.s3.cross.site import ERASURE, Tool, check_tool
from tests.api.s3.cross.tools import TOOLS, import_over_itself, lifecycle_expiry, mv_and_notify

# These tools change only the metadata, so test_sqlite.py covers them.
OMITTED = (import_over_itself, mv_and_notify, lifecycle_expiry)


@pytest.mark.full
@pytest.mark.parametrize("tool", [tool for tool in TOOLS if tool not in OMITTED])
def test_every_kind_of_object_survives_each_tool_and_the_sweep(tool: Tool, tmp_path: Path) -> None:
    check_tool(tool, tmp_path, backend=ERASURE)
