"""Parquet as the input of S3 Select."""

from __future__ import annotations

import random
from datetime import UTC, date, datetime
from decimal import Decimal
from math import inf, nan
from pathlib import Path

import pytest

from bleepstore.select.query import CsvOutput, ParquetInput, ScanRange
from tests.support.components import require_python
from tests.unit.select.engine import ALL, failure, parquet, run, shrink_batches, source_of

pytestmark = pytest.mark.full


@pytest.mark.parametrize("compression", ["snappy", "gzip", "zstd"])
def test_types(compression: str) -> None:
    row = {
        "s": {"p": 1, "q": ["x"]}, "a": 1, "A": 0.5, "d": Decimal("0.10"), "day": date(2024, 1, 2),
        "t": datetime(2024, 1, 2, 3, tzinfo=UTC), "b": "é".encode(), "ok": True, "none": None,
    }  # fmt: skip
    data = parquet({name: [value] for name, value in row.items()}, compression=compression)
    assert run(ALL, data, ParquetInput()) == (
        '{"s":{"p":1,"q":["x"]},"a":1,"A":0.5,"d":0.1,"day":"2024-01-02","t":"2024-01-02T03:00:00Z",'
        '"b":"é","ok":true,"none":null}'
    )
    sql = "SELECT o.s.q[0], \"A\", d, none FROM S3Object o WHERE ok AND t > '2024-01-02' AND d < 12345"
    assert run(sql, data, ParquetInput(), CsvOutput()) == "x,0.5,0.1,"


def test_a_small_file_is_read_with_one_request() -> None:
    source, starts = source_of(data := parquet({"a": [1], "b": [2], "c": [3]})), []

    def fetch(start: int, length: int, stop: int) -> bytes:
        starts.append(start)
        return data[start : start + length]

    source.fetch = fetch
    assert run("SELECT a, c FROM S3Object", source, ParquetInput()) == '{"a":1,"c":3}'
    assert starts == [0]
    assert source.scanned_bytes < len(data)


def test_names_are_checked_against_the_schema() -> None:
    data = parquet({"\ufeffId": [1], "user": [{"name": "Ann"}]})
    for name in ("other", "x.id", 's."id"', "_3", "s.user.other", "1 IN s.other", "x.id IS MISSING"):
        assert failure(f"SELECT {name} FROM S3Object s", data, ParquetInput()).startswith("MissingHeaderName"), name
    assert "IS MISSING" in failure("SELECT added > 1 FROM S3Object", data, ParquetInput())
    assert failure("SELECT s.id.part FROM S3Object s", data, ParquetInput()).startswith("InvalidKeyPath")
    sql = "SELECT id, COALESCE(s.user.age, 7), added FROM S3Object s WHERE s.added IS MISSING OR added > 1"
    assert run(sql, data, ParquetInput()) == '{"id":1,"_2":7}'


def test_is_null_holds_for_a_column_that_the_file_lacks() -> None:
    data = parquet({"id": [7], "user": [{"name": "Ann"}]})
    for name in ('s."deleted_at"', "deleted_at", "s.user.age"):
        assert run(f"SELECT s.id FROM S3Object s WHERE {name} IS NULL", data, ParquetInput()) == '{"id":7}'
        assert run(f"SELECT s.id FROM S3Object s WHERE {name} IS NOT NULL", data, ParquetInput()) == ""
    assert failure("SELECT x.id IS NULL FROM S3Object s", data, ParquetInput()).startswith("MissingHeaderName")


def test_a_failed_cast_names_the_record(monkeypatch: pytest.MonkeyPatch) -> None:
    shrink_batches(monkeypatch, 1)
    data = parquet({"a": ["1"] * 350_000 + ["x", "y"]}, row_group_size=180_000)
    found = failure("SELECT CAST(a AS INT) FROM S3Object", data, ParquetInput())
    assert found.startswith('CastFailed: Record 350001: The value "x" from column a ')


def test_only_the_needed_columns_and_row_groups_are_read(monkeypatch: pytest.MonkeyPatch) -> None:
    shrink_batches(monkeypatch, 1_000)
    rng = random.Random(1)
    columns = {"large": [rng.randbytes(500).hex() for _ in range(1_000)], "n": range(1_000)}
    data = parquet(columns, row_group_size=100, write_page_index=True)
    source, sql = source_of(data), "SELECT n FROM S3Object"
    whole = run(sql, source, ParquetInput(), CsvOutput()).split()
    assert whole == [str(n) for n in range(1_000)]
    assert source.scanned_bytes < len(data) / 10
    ranges = ScanRange(0, 4), ScanRange(5, 6), ScanRange(7, 500_000), ScanRange(500_001, None)
    parts = [run(sql, data, ParquetInput(), CsvOutput(), scan_range=each).split() for each in ranges]
    assert parts == [whole[:100], [], whole[100:500], whole[500:]]
    assert run("SELECT COUNT(*) FROM S3Object", data, ParquetInput(), CsvOutput(), scan_range=ranges[2]) == "400"


@pytest.mark.ci
def test_a_file_with_bloom_filters(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    shrink_batches(monkeypatch, 1)
    with require_python("duckdb").connect() as database:
        rows = "SELECT range AS n, 'v' || range % 10 AS v FROM range(10000)"
        database.execute(f"COPY ({rows}) TO '{tmp_path}/f' (FORMAT parquet, ROW_GROUP_SIZE 2048)")
    sql = "SELECT COUNT(*), MAX(n) FROM S3Object WHERE v = 'v3'"
    assert run(sql, (tmp_path / "f").read_bytes(), ParquetInput(), CsvOutput()) == "1000,9993"


def test_empty_and_damaged_files() -> None:
    assert run(ALL, parquet({"n": []}), ParquetInput()) == ""
    data = parquet({"n": range(100)})
    for damaged in (b"", data[:-1], data[-20:], data[:4] + bytes(50) + data[54:], bytes(len(data)) + data[-8:]):
        assert failure(ALL, damaged, ParquetInput()).startswith("ParquetParsingError")


@pytest.mark.parametrize("type_", ["float32", "float64"])
def test_nan_is_null(type_: str) -> None:
    data = parquet({"x": require_python("pyarrow").array([1.5, nan, 7], type_)})
    assert run(f"{ALL} WHERE x > 5", data, ParquetInput()) == '{"x":7.0}'
    assert run("SELECT COUNT(x), MAX(x), SUM(x) FROM S3Object", data, ParquetInput(), CsvOutput()) == "2,7.0,8.5"


def test_nested_nan_and_infinity_give_valid_json() -> None:
    data = parquet({"s": [{"NaN": 'é",NaN,\\', "x": [nan, -1.5, inf, -inf]}, None]})
    assert run(ALL, data, ParquetInput()).split() == [
        r'{"s":{"NaN":"é\",NaN,\\","x":[null,-1.5,null,null]}}',
        '{"s":null}',
    ]
    assert run("SELECT o.s.x[1] FROM S3Object o LIMIT 1", data, ParquetInput()) == '{"_1":-1.5}'


def test_a_file_that_is_queried_as_csv_is_recognised() -> None:
    assert "Choose Parquet" in failure(ALL, parquet({"n": [1]}))
