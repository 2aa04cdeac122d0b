"""JSON as the input of S3 Select."""

from __future__ import annotations

import json

import pytest

from bleepstore.select.query import CsvOutput, JsonInput, ScanRange
from tests.unit.select.engine import ALL, failure, run, shrink_batches

pytestmark = pytest.mark.full

NESTED = b'\xef\xbb\xbf{"Pets": [{"id": 1}, {"a/b": [5, 6]},\r\n\t{"ID": null}]}\r\n\r\n{"x": {"p": "q"}}'
MIXED = b'{"v":5}\n{"v":"5"}\n{"v":2.5}\n{"v":null}\n{}\n{"v":9007199254740993}\n'


@pytest.mark.ci
@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        (ALL, '{"Pets":[{"id":1},{"a/b":[5,6]},{"ID":null}]} {"x":{"p":"q"}}'),
        ("SELECT id FROM S3Object[*].pets[*].id", '{"id":1} {} {"id":null} {}'),
        ("SELECT _1.id FROM S3Object[*].pets[*] WHERE id IS NOT MISSING", '{"id":1} {"id":null}'),
        ("SELECT COUNT(*), COUNT(p.id) FROM S3Object[*]['Pets'][*] p", '{"_1":3,"_2":1}'),
        ("SELECT s.pets[1]['a/b'][0], s.\"other\", s.x FROM S3Object[*] s", '{"_1":5} {"x":{"p":"q"}}'),
        ("SELECT * FROM S3Object[*].*.*", '{} {"_1":"q"}'),
        ("SELECT p FROM S3Object[*].pets[0] AS p LIMIT 1", '{"p":{"id":1}}'),
    ],
)
def test_paths(sql: str, expected: str) -> None:
    assert run(sql, NESTED, JsonInput()).split() == expected.split()


@pytest.mark.parametrize(
    ("condition", "expected"),
    [
        ("v = 5.0", [5]),
        ("v = '5'", ["5"]),
        ("v <> 5", ["5", 2.5, 9007199254740993]),
        ("v < 10", [5, 2.5]),
        ("v > 9007199254740992", [9007199254740993]),
        ("v IN (5, 2.5)", [5, 2.5]),
        ("v NOT IN ('5', 'x')", [5, 2.5, 9007199254740993]),
        ("CAST(v AS INT) IN (2, 5)", [5, "5", 2.5]),
        ("v / 2 = 2", [5, "5"]),
        ("v IS NULL", [None, None]),
    ],
)
def test_each_value_has_its_own_type(condition: str, expected: list[object]) -> None:
    lines = run(f"{ALL} WHERE {condition}", MIXED, JsonInput()).split()
    assert [json.loads(line).get("v") for line in lines] == expected


@pytest.mark.parametrize(
    ("sql", "hint", "remedy"),
    [
        ("SELECT x.name FROM S3Object s", "calls the record s", b'{"x":1}'),
        ('SELECT s."name" FROM S3Object s LIMIT 1', "another case", b'{"name":1}'),
        ("SELECT s.id FROM S3Object s", "byte order mark", b'{"ID":1}'),
        ('SELECT COUNT(*) FROM S3Object WHERE name = "Ann"', "single quotes", b'{"Ann":1}'),
        ('SELECT name || "!" FROM S3Object', "single quotes", b'{"!":1}'),
        ("SELECT name AS who FROM S3Object WHERE who = 'Ann'", "given with AS", b'{"who":1}'),
        ("SELECT p.n FROM S3Object[*].parts p", "records are arrays", b'{"parts":{"n":1}}'),
    ],
)
def test_a_mistaken_name_fails_unless_some_record_has_it(sql: str, hint: str, remedy: bytes) -> None:
    data = b'{"\\ufeffid":1,"Name":"Ann","parts":[{"n":1}]}\n' * 200
    found = failure(sql, data, JsonInput())
    assert found.startswith("MissingHeaderName")
    assert hint in found
    run(sql, data + remedy, JsonInput(), scan_range=ScanRange(0, 99))


def test_an_optional_attribute_is_missing_even_if_no_record_has_it() -> None:
    sql = 'SELECT s.error, error AS error, error.code, s.x.a, COALESCE(s."A", s."a") AS a FROM S3Object s'
    assert run(sql, b'{"a":1}', JsonInput()) == '{"a":1}'


@pytest.mark.parametrize("text", ["1", "-1.5", "true", "false", "[]", "{}"])
def test_a_string_does_not_equal_another_value_with_the_same_text(text: str) -> None:
    data = f'{{"v":{text}}}\n{{"v":"{text}"}}\n{{"v":null}}\n{{}}'.encode()
    assert run(f"{ALL} WHERE v = '{text}'", data, JsonInput()) == f'{{"v":"{text}"}}'
    assert run("SELECT COUNT(*) FROM S3Object WHERE v <> 'null'", data, JsonInput()) == '{"_1":2}'


@pytest.mark.parametrize("damage", [b"NaN", b"?"])
def test_a_damaged_record_fails_only_its_own_batch(monkeypatch: pytest.MonkeyPatch, damage: bytes) -> None:
    shrink_batches(monkeypatch, 16)
    data = b'{"a":\n1}\n' * 4 + b'{"a":%s}' % damage
    assert run(f"{ALL} LIMIT 4", data, JsonInput()).split() == ['{"a":1}'] * 4
    assert failure(f"{ALL} LIMIT 5", data, JsonInput()).startswith("JSONParsingError: Line 9:")


def test_an_optional_attribute_may_be_quoted() -> None:
    sql = """SELECT "a", "user-id", LOWER("b") AS b FROM S3Object WHERE "c" = 'x' OR "d" IS NULL OR "user-id" = a"""
    assert run(sql, b'{"a":1}', JsonInput()) == '{"a":1,"b":null}'


def test_a_failed_cast_names_the_record(monkeypatch: pytest.MonkeyPatch) -> None:
    shrink_batches(monkeypatch, 50)
    found = failure(f"{ALL} s WHERE s.a[0] + 1 > 5 LIMIT 1", b'{"a":[1]}\n' * 7 + b'{"a":["x"]}', JsonInput())
    assert found.startswith('CastFailed: Record 8: The value "x" from column a[0] ')


def test_csv_output_and_scan_range() -> None:
    assert run(ALL, b'{"a":"x,y","b":null,"c":[1],"d":true}', JsonInput(), CsvOutput()) == '"x,y",,[1],true'
    assert run(ALL, MIXED, JsonInput(), scan_range=ScanRange(1, 8)) == '{"v":"5"}'


@pytest.mark.parametrize("operator", ["=", "<>"])
def test_a_string_constant_compares_alike_on_either_side(operator: str) -> None:
    values = ('"1"', r'"\u0031"', '"true"', '""', '"null"', "1", "true", "null", '["1"]', "{}")
    lines = "".join(f'{{"a": {each}}}\n' for each in values).encode() + b"{}"
    for text in ("'1'", "'true'", "''", "'null'", "'{}'"):
        usual = run(f"SELECT a {operator} {text} FROM S3Object", lines, JsonInput())
        assert usual == run(f"SELECT {text} {operator} a FROM S3Object", lines, JsonInput())


def test_lines_may_be_long_and_cross_the_end_of_the_buffer() -> None:
    lengths = [10, 100_001, 400_000, 10] * 10
    lines = "\n".join(f'{{"a": "{"é" * length}"}}' for length in lengths).encode()
    assert run("SELECT SUM(CHAR_LENGTH(a)) AS n FROM S3Object", lines, JsonInput()) == f'{{"n":{sum(lengths)}}}'


def test_a_document_may_be_larger_than_a_record() -> None:
    items = [{"n": n, "text": "é" * 1_000} for n in range(4_000)]
    data = json.dumps({"skipped": items, "items": items}, indent=1, ensure_ascii=False).encode()
    assert run("SELECT SUM(n) FROM S3Object[*].items[*]", data, JsonInput()) == '{"_1":7998000}'
    assert failure(ALL, data, JsonInput()).startswith("OverMaxRecordSize: Line 1: ")


@pytest.mark.parametrize("sql", ["SELECT a FROM S3Object", "SELECT * FROM S3Object[*].a"])
@pytest.mark.parametrize(
    ("line", "expected"),
    [
        (b'{"a":1,}', "JSONParsingError: Line 2: "),
        (b'{"a":"x', "JSONParsingError: Line 2: "),
        (b'{"a":NaN}', "JSONParsingError: Line 2: "),
        (b'{"a":"\\ud800"}', "JSONParsingError"),
        (b'{"a":"\xe9"}', "InvalidTextEncoding: Line 2: "),
        (b'{"a":1,"A":2}', "AmbiguousFieldName"),
        pytest.param(b"[" * 100_000, "JSONParsingError: Line 2: ", id="deep"),
    ],
)
def test_errors(sql: str, line: bytes, expected: str) -> None:
    assert failure(sql, '{"a":"ééé"}\n'.encode() + line, JsonInput()).startswith(expected)
