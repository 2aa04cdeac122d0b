"""IN with an array of the record, which means the same for JSON and for Parquet."""

from __future__ import annotations

import json
from typing import Any

import pytest

from bleepstore.select.query import CsvOutput, JsonInput, ParquetInput
from tests.unit.select.engine import parquet, run

pytestmark = pytest.mark.full

RECORDS: list[dict[str, Any]] = [
    {"id": 1, "tags": ["red", "é"], "parts": [{"n": "a", "sizes": [1, 2]}], "by": {"x": "red", "y": "z"}},
    {"id": 2, "tags": ["blue"], "parts": [None, {"n": "b", "sizes": [3]}], "by": {"x": "red", "y": "b"}},
    {"id": 3, "tags": [], "parts": []},
    {"id": 4, "tags": [None, "blue"]},
    {"id": 5},
]


@pytest.mark.parametrize(
    ("condition", "expected"),
    [
        pytest.param("'red' IN s.tags", "1", marks=pytest.mark.ci),
        ("'é' IN tags[*] OR 'blue' IN tags", "1 2 4"),
        ("'red' NOT IN s.tags", "2 3"),
        ("'a' IN s.parts[*].n", "1"),
        ("'a' NOT IN s.parts[*].n", "2 3"),
        ("3.0 IN s.parts[*].sizes[*]", "2"),
        ("s.id + 1 IN s.parts[*].sizes", "1 2"),
        ("2 IN s.parts[0].sizes", "1"),
        ("s.by.x IN s.tags", "1"),
        ("'red' IN (s.tags) AND 'red' IN (s.tags[*])", "1"),
        ("'b' IN s.by.*", "2"),
        ("2 IN s.id", "2"),
    ],
)
def test_in_searches_an_array(condition: str, expected: str) -> None:
    sql = f"SELECT s.id FROM S3Object s WHERE {condition}"
    lines = "\n".join(map(json.dumps, RECORDS)).encode()
    file = parquet({name: [each.get(name) for each in RECORDS] for name in RECORDS[0]})
    assert run(sql, lines, JsonInput(), CsvOutput()).split() == expected.split()
    assert run(sql, file, ParquetInput(), CsvOutput()).split() == expected.split()
