"""The cross test on SQLite and the local backend."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.api.s3.cross.site import MixedStore, Tool, check_tool
from tests.api.s3.cross.tools import TOOLS, export_and_import
from tests.support.databases import Redis


@pytest.mark.parametrize(
    "tool",
    [pytest.param(tool, marks=pytest.mark.ci if tool is export_and_import else pytest.mark.full) for tool in TOOLS],
)
def test_every_kind_of_object_survives_each_tool_and_the_sweep(tool: Tool, tmp_path: Path) -> None:
    check_tool(tool, tmp_path)


@pytest.mark.full
def test_every_kind_of_object_survives_an_import_into_another_engine(tmp_path: Path) -> None:
    def move_to_redis(site: MixedStore) -> None:
        site.engine = Redis
        export_and_import(site)

    check_tool(move_to_redis, tmp_path)
