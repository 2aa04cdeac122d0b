"""Runs the query engine in the test's process."""

from __future__ import annotations

import atexit
import io
from contextlib import ExitStack
from functools import cache
from typing import Any

import pytest

from bleepstore.domain.errors import S3Error
from bleepstore.select.query import CsvInput, JsonOutput, Query
from tests.support.components import require_python
from tests.support.select import require_select

ALL = "SELECT * FROM S3Object"
WITH_HEADER = CsvInput(header="USE")
AS_JSON = JsonOutput()
MEMORY_BYTES = 1 << 30


def source_of(data: bytes) -> Any:
    require_select()
    from bleepstore.select.formats.base import Source

    return Source(lambda start, length, _: data[start : start + length], len(data))


def run(sql: str, data: Any, input: Any = WITH_HEADER, output: Any = AS_JSON, **more: Any) -> str:
    """Return the result without its last line feed. `data` is the object's bytes, or comes from `source_of`."""
    source = source_of(data) if isinstance(data, bytes) else data
    from bleepstore.select.engine.execution import execute

    pieces = execute(Query(sql, input, output, **more), source, _sessions(), MEMORY_BYTES)
    return b"".join(pieces).decode().removesuffix("\n")


@cache
def _sessions() -> Any:
    """Return the sessions that all queries share, as the queries in one query process do."""
    from bleepstore.select.engine.database import open_sessions

    stack = ExitStack()
    atexit.register(stack.close)
    return stack.enter_context(open_sessions(2, MEMORY_BYTES))


def failure(*arguments: Any, **more: Any) -> str:
    with pytest.raises(S3Error) as raised:
        run(*arguments, **more)
    return f"{raised.value.code}: {raised.value.message}"


def shrink_batches(monkeypatch: pytest.MonkeyPatch, size_bytes: int) -> None:
    require_select()
    for name in ("FIRST_BATCH_BYTES", "BATCH_BYTES"):
        monkeypatch.setattr(f"bleepstore.select.formats.base.{name}", size_bytes)


def parquet(columns: dict[str, Any], **options: Any) -> bytes:
    file = io.BytesIO()
    require_python("pyarrow.parquet", "pyarrow").write_table(require_python("pyarrow").table(columns), file, **options)
    return file.getvalue()
