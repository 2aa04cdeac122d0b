"""The values that pyarrow writes to Parquet stay exact in results, comparisons and aggregates, at any depth."""

from __future__ import annotations

import json
from decimal import Decimal
from typing import Any
from uuid import UUID

import pytest

from bleepstore.select.query import CsvOutput, ParquetInput
from tests.support.components import require_python
from tests.unit.select.engine import ALL, parquet, run

pytestmark = pytest.mark.full

NANOSECONDS = "1969-12-31T23:59:59.999999998Z 1969-12-31T23:59:59.999999999Z 2023-12-31T23:59:59.999999999Z"
MILLISECONDS = "0001-01-01T00:00:00Z 1969-12-31T23:59:59.999Z 9999-12-31T23:59:59.999Z"
# A type of pyarrow with its parameters, and values in ascending order.
VALUES = {
    "date32": "0001-01-01 2001-02-03 9999-12-31",
    "time32 ms": "00:00:00 00:00:00.001 23:59:59.999",
    "time64 us": "00:00:00 00:00:00.000001 23:59:59.999999",
    "time64 ns": "00:00:00 00:00:00.000000001 23:59:59.999999999",
    "timestamp ms": MILLISECONDS,
    "timestamp us UTC": "1969-12-31T23:59:59.999998Z 1969-12-31T23:59:59.999999Z 9999-12-31T23:59:59.999999Z",
    "timestamp ns": f"{NANOSECONDS} 2262-04-11T23:47:16.854775807Z",
    "timestamp ns UTC": NANOSECONDS,
    "timestamp ns int96": NANOSECONDS,
    "timestamp ms int96": MILLISECONDS,
    "decimal128 4 2": "-99.99 -0.01 10",
    "decimal128 9 9": "-0.999999999 0 0.000000001",
    "decimal128 18 2": "9999999999999999.97 9999999999999999.98 9999999999999999.99",
    "decimal128 38 0": f"{10**37} {10**37 + 1} {10**38 - 1}",
    "decimal128 38 18": "1 1.000000000000000001 99999999999999999999.999999999999999999",
    "decimal128 38 38": f"0.{'1' * 37} 0.{'1' * 38} 0.{'9' * 38}",
    "uint32": f"0 {2**31} {2**32 - 1}",
    "int64": f"{-(2**63)} {2**63 - 2} {2**63 - 1}",
    "uint64": f"0 {2**64 - 2} {2**64 - 1}",
    "float32": "-1.5 0.1 16777216.0",
    "float64": "0.3 0.30000000000000004 1.5",
    "binary": "a z é",
    "uuid": " ".join(str(UUID(int=each)) for each in (1, 2**127, 2**128 - 1)),
}


def array(kind: str, texts: list[str]) -> Any:
    """Return the values, followed by a null."""
    arrow, (name, *parameters) = require_python("pyarrow"), kind.removesuffix(" int96").split()
    type_ = getattr(arrow, name)(*(int(each) if each.isdigit() else each for each in parameters))
    if name == "uuid":
        return arrow.array([*(UUID(each).bytes for each in texts), None], type_)
    if name.startswith("time"):
        texts = [each if name == "timestamp" else f"1970-01-01T{each}Z" for each in texts]
        return arrow.array([*texts, None]).cast(arrow.timestamp(type_.unit, "UTC")).cast(type_)
    return arrow.array([*texts, None]).cast(type_)


@pytest.mark.parametrize("kind", VALUES)
def test_values_are_exact(kind: str) -> None:
    arrow, texts = require_python("pyarrow"), VALUES[kind].split()
    column, offsets = array(kind, texts), list(range(len(texts) + 2))
    members = (
        arrow.ListArray.from_arrays(offsets, column),
        arrow.MapArray.from_arrays(offsets, ["k"] * len(column), column),
    )
    columns = {"v": column, "n": arrow.StructArray.from_arrays(members, ["l", "m"])}
    data = parquet(columns, use_deprecated_int96_timestamps="int96" in kind, store_decimal_as_integer=True)
    is_number = kind.startswith(("decimal", "uint", "int", "float"))

    records = [json.loads(line, parse_float=Decimal) for line in run(ALL, data, ParquetInput()).split("\n")]
    expected = [*map(Decimal if is_number else str, texts), None]
    assert records == [{"v": each, "n": {"l": [each], "m": {"k": each}}} for each in expected]

    second = texts[1] if is_number else f"'{texts[1]}'"
    tests = f"v < {second}, s.n.m.k = {second}, v IN ({second}), {second} IN s.n.l, v IN s.n.m.*"
    assert run(f"SELECT s.n.l[0], {tests} FROM S3Object s", data, ParquetInput(), CsvOutput()).split() == [
        f"{texts[0]},true,false,false,false,true",
        f"{texts[1]},false,true,true,true,true",
        *(f"{each},false,false,false,false,true" for each in texts[2:]),
        ",,,,,",
    ]
    if kind not in ("binary", "uuid"):
        found = run("SELECT MIN(v), MAX(s.n.l[0]), COUNT(v) FROM S3Object s", data, ParquetInput(), CsvOutput())
        assert found == f"{texts[0]},{texts[-1]},{len(texts)}"


@pytest.mark.parametrize(
    ("expressions", "expected"),
    [
        ("big > 5, big > 0.5, big > fine, big IN (0.5, 1), fine = '1000'", "true,true,true,false,false"),
        ("big + 1, -big, big * 2, big % 7", f"{10**30 + 1},-{10**30},{2 * 10**30},{10**30 % 7}"),
        ("fine - 0.000000000000000002, fine * fine", "999.999999999999999999,1000000.000000000000002"),
        ("COALESCE(fine, 0), CAST(fine AS DECIMAL), NULLIF(fine, 1000)", ",".join(["1000.000000000000000001"] * 3)),
        ("SUM(big), SUM(fine) + 1, SUM(n), SUM(n) > 0.5", f"{2 * 10**30},2001.000000000000000002,{2**64 - 2},true"),
        ("EXTRACT(YEAR FROM d), d < `2001-02-03T00:01Z`, TO_TIMESTAMP(d)", "2001,true,2001-02-03T00:00:00Z"),
    ],
)
def test_calculations_are_exact(expressions: str, expected: str) -> None:
    row = {
        "big": ("decimal128 38 0", str(10**30)),
        "fine": ("decimal128 38 18", "1000.000000000000000001"),
        "n": ("int64", str(2**63 - 1)),
        "d": ("date32", "2001-02-03"),
    }
    data = parquet({name: array(kind, [text, text]) for name, (kind, text) in row.items()})
    assert run(f"SELECT {expressions} FROM S3Object LIMIT 1", data, ParquetInput(), CsvOutput()) == expected
