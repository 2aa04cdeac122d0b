"""The cross test on rqlite, which stands for the SQL servers."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.api.s3.cross.site import Tool, check_tool
from tests.api.s3.cross.tools import TOOLS
from tests.support.databases import Rqlite


@pytest.mark.full
@pytest.mark.parametrize("tool", TOOLS)
def test_every_kind_of_object_survives_each_tool_and_the_sweep(tool: Tool, tmp_path: Path) -> None:
    check_tool(tool, tmp_path, engine=Rqlite)
