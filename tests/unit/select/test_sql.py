"""The SQL of S3 Select. The expected values follow "SQL reference for Amazon S3 Select" in AWS's user guide."""

from __future__ import annotations

from pathlib import Path

import pytest

from bleepstore.domain.errors import S3Error
from bleepstore.select.query import CsvOutput, JsonInput
from tests.support.select import require_select
from tests.unit.select.engine import ALL, failure, run, shrink_batches

pytestmark = pytest.mark.full

ROW = b"Name,n,price,empty,big,twin,TWIN,order,it's,date,absent\nAnn,7,2.50,,9007199254740993,a,b,c,d,2024-02-29\n"
VALUES = r"""
    name => "Ann"
    s."Name" || s._2 || s['TWIN'] || s.order || "it's" => "Ann7bcd"
    n => "7"
    n > '10' => true
    n > 10 => false
    empty > 1 => null
    big = 9007199254740992 => false
    big + 2 => 9007199254740995
    n / 2 => 3
    price * n => 17.5
    -n % 4 => -3
    1 + 2 * 3 - -7 / 2 => 10
    7 / 2.0 => 3.5
    0.1 + .2 => 0.3
    1.5 - 1.5 => 0
    1e3 => 1000.0
    -9223372036854775808 => -9223372036854775808
    CAST(price AS DECIMAL) * 3 => 7.5
    CAST(CAST('2.9' AS FLOAT) AS INT) => 2
    CAST(' -3' AS INTEGER) => -3
    CAST('10.25' AS DECIMAL(10, 1)) => 10.3
    CAST(price AS NUMERIC(5)) + CAST(price AS DECIMAL(38, 18)) => 5.5
    CAST('0.123456789012345678' AS DECIMAL(38, 18)) => 0.123456789012345678
    TO_STRING(DATE_ADD(day, 1, `2020-01-01T23:59:59.9999999Z`), 'd SSSSSSSS n') => "2 99999990 999999900"
    DATE_DIFF(second, `2020-01-01T00:00:00.000000001Z`, `2020-01-01T00:00:01Z`) => 0
    CAST('0.25' AS DECIMAL(38, 38)) * 100 + 5000 => 5025
    CAST(12 AS STRING) => "12"
    CAST('TRUE' AS BOOL) => true
    empty <> '' AND CAST(empty AS INT) > 1 => false
    n = 1 OR (n = 7) OR name = 1 OR name = 2 => true
    n = 7 AND n = 8 OR n = 1 OR price = 7 OR price = '2.5' => false
    NULL AND TRUE => null
    NOT (NULL OR TRUE) => false
    n BETWEEN 7 AND 8 AND n NOT BETWEEN 1 AND 6 => true
    n IN (1, 7) AND name NOT IN ('ann', 'x') AND n IN ('x', 7) => true
    name LIKE 'A_%' AND name NOT LIKE 'a%' AND '5%' LIKE '5!%' ESCAPE '!' AND '5x' NOT LIKE '5!%' ESCAPE '!' => true
    absent IS MISSING AND absent IS NULL AND empty IS NOT NULL AND NULL IS NOT MISSING AND _99 IS MISSING => true
    CASE name WHEN 'Ann' THEN 1 ELSE 'other' END => 1
    CASE WHEN n < 0 THEN 'negative' END => null
    COALESCE(missing, null, absent, 'x') => "x"
    NULLIF(1.0, 1) => null
    NULLIF(1, '1') => 1
    CHAR_LENGTH('größe') + CHARACTER_LENGTH('') => 5
    UPPER(name) || LOWER('ÄB') => "ANNäb"
    SUBSTRING('12345', -4) || SUBSTRING('12345' FROM 0 FOR 3) || SUBSTRING('12345', 4, 9) => "123451245"
    TRIM(' a ') || TRIM(LEADING FROM ' b ') || TRIM(BOTH '12' FROM '121c21') || TRIM(TRAILING 'x' FROM 'xdx') => "ab cxd"
    'a''); --\' => "a'); --\\"
    TO_TIMESTAMP('2007T') => "2007-01-01T00:00:00Z"
    CAST('2007-02-23T12:14:33.079-08:00' AS TIMESTAMP) => "2007-02-23T12:14:33.079-08:00"
    `2020-01-01T01:00+01:00` = `2020T` AND date > `2024-02T` AND UTCNOW() > `2020T` => true
    DATE_ADD(year, 1, date) => "2025-02-28T00:00:00Z"
    DATE_ADD(minute, -5, `2017-01-02T03:04:05.006+05:30`) => "2017-01-02T02:59:05.006+05:30"
    DATE_DIFF(day, `2010-01-01T23:00Z`, `2010-01-02T01:00Z`) => 0
    DATE_DIFF(month, `2011T`, `2010T`) => -12
    EXTRACT(HOUR FROM `2017-01-02T03:04:05+07:08`) => 3
    EXTRACT(TIMEZONE_MINUTE FROM `2017-01-02T03:04:05-07:08`) => -8
    TO_STRING(`1969-07-20T20:18Z`, 'MMMM d, y h:m a X x') => "July 20, 1969 8:18 PM Z +00"
    TO_STRING(`1969-07-20T20:18:01.25+08:00`, 'yy-MM-dd''T''H:m:ss.SSSXXXX n') => "69-07-20T20:18:01.250+0800 250000000"
    TO_STRING(TO_TIMESTAMP(absent), 'y') => null
"""
BAD_VALUES = """
    "name" => MissingHeaderName
    twin => AmbiguousFieldName
    _0 => InvalidColumnIndex
    t.name => InvalidKeyPath
    CAST(price AS INT) => CastFailed: Line 2: The value "2.50" from column price cannot be converted to INT.
    CAST(big || big AS INT) => CastFailed: Line 2: The value "90071992547409939007199254740993" from column big
    CAST(TRIM(s._1) AS BOOL) => CastFailed: Line 2: The value "Ann" from column _1
    CAST(COALESCE(absent, "it's") AS DECIMAL) => CastFailed: Line 2: The value "d" from column absent or it's
    'Ann' IN name => InvalidDataType
    CAST(empty AS FLOAT) => CastFailed
    CAST('1_0' AS INT) => CastFailed
    name > 1 => CastFailed: Line 2: The value "Ann" from column name
    TO_TIMESTAMP('01/02/2024') => CastFailed
    TO_TIMESTAMP('2023-02-29') => CastFailed
    big * big => IntegerOverflow
    1.5 / 0 => EvaluatorInvalidArguments: Line 2: Division by zero
    LOWER(name, 1) => EvaluatorInvalidArguments
    DATE_ADD(week, 1, date) => EvaluatorInvalidArguments
    TO_STRING(date, 'Q') => EvaluatorInvalidTimestampFormatPattern
    UTCNOW() + 1 => InvalidDataType
    CAST(n AS BLOB) => InvalidDataType
    CAST(name AS VARCHAR(2)) => InvalidDataType
    CAST(n AS DECIMAL(5, x)) => InvalidDataType
    1 + => ParseUnexpectedToken
    LOWER(name => ParseUnexpectedToken
    'open => ParseUnexpectedToken
    version() => UnsupportedFunction
    name, COUNT(*) => UnsupportedSqlStructure
    SUM(COUNT(*)) => UnsupportedSqlStructure
    COUNT(DISTINCT n) => UnsupportedSqlStructure
    COUNT(*) OVER () => UnsupportedSqlStructure
    DISTINCT n => UnsupportedSqlStructure
    * EXCEPT (n) => UnsupportedSqlStructure
    (SELECT 1) => UnsupportedSqlStructure
    n IN (SELECT 1) => UnsupportedSqlStructure
    s.lower(name) => UnsupportedSqlStructure
"""


def cases(table: str) -> list[list[str]]:
    return [line.strip().split(" => ") for line in table.strip().splitlines()]


@pytest.mark.parametrize(("expression", "expected"), cases(VALUES))
def test_value_of_an_expression(expression: str, expected: str) -> None:
    assert run(f"SELECT {expression} AS v FROM S3Object s", ROW) == f'{{"v":{expected}}}'


@pytest.mark.parametrize(("expression", "expected"), cases(BAD_VALUES))
def test_error_of_an_expression(expression: str, expected: str) -> None:
    assert failure(f"SELECT {expression} FROM S3Object s", ROW).startswith(expected)


@pytest.mark.ci
@pytest.mark.parametrize(
    "sql",
    [
        "", "SELECT 1", "SELECT * FROM other", "SELECT * FROM read_csv('x')", "DELETE FROM S3Object", "SET threads = 9",
        f"{ALL}; {ALL}", f"{ALL} WHERE true; {ALL}", f"{ALL} WHERE true UNION {ALL}", f"{ALL}, S3Object",
        f"{ALL} a JOIN S3Object b ON true", f"{ALL} ORDER BY n", f"{ALL} GROUP BY n", f"{ALL} LIMIT 1 OFFSET 1",
        f"{ALL} LIMIT -1", f"{ALL} LIMIT 5 PERCENT", f"{ALL} WHERE COUNT(*) > 1", "SELECT * INTO t FROM S3Object",
        f"{ALL} s OFFSET 1", f"{ALL} s HAVING false", f"{ALL}('x')", "SELECT {:} FROM S3Object",
        pytest.param(f"{ALL} WHERE {'(' * 999}true{')' * 999}", id="deep"),
    ],
)  # fmt: skip
def test_other_statements_are_rejected(sql: str) -> None:
    assert failure(sql, ROW).startswith(("UnsupportedSqlStructure", "ParseUnexpectedToken"))


@pytest.mark.ci
@pytest.mark.parametrize(
    "sql", ["FROM read_csv('{}')", "COPY (SELECT 1) TO '{}'", "LOAD '{}'", "SET temp_directory = '{}'"]
)
def test_the_database_is_confined_even_without_the_allow_list(sql: str, tmp_path: Path) -> None:
    require_select()
    from bleepstore.select.engine.database import open_sessions

    (tmp_path / "file").write_text("a\n")
    with pytest.raises(S3Error, match="disabled|locked"), open_sessions(1, 1 << 30) as (session,):
        session.cursor.execute(sql.format(tmp_path / "file"))


def test_result_columns_are_named_by_alias_field_or_position() -> None:
    sql = 'select s.name, n + 1, _3, absent, 1 "a\'""b"\nfrom s3object as s;'
    assert run(sql, ROW) == r"""{"name":"Ann","_2":8,"_3":"2.50","a'\"b":1}"""
    assert run(sql, ROW, output=CsvOutput()) == "Ann,8,2.50,,1"


def test_long_conditions_and_nested_calls_do_not_explode() -> None:
    listed, chained = ", ".join(map(str, range(2_000))), " OR ".join(f"'{each}' = n" for each in range(1_100))
    assert run(f"SELECT n{' + n' * 24} FROM S3Object WHERE n IN ({listed}) AND ({chained})", ROW) == '{"_1":175}'


def test_one_nanosecond_decides_a_comparison() -> None:
    pairs = ("t", "`2020T`"), ("`2020T`", "t")
    tests = ", ".join(f"{a} {operator} ({b})" for a, b in pairs for operator in ("<", "<=", "=", "IN", "<>", ">=", ">"))
    found = run(f"SELECT {tests} FROM S3Object", b"t\n2020-01-01T00:00:00.000000001Z", output=CsvOutput())
    assert found == "false,false,false,false,true,true,true,true,true,false,false,true,false,false"


def test_too_many_conditions_are_refused() -> None:
    assert "more than 10,000 times" in failure(f"{ALL} WHERE n = 1{' OR n = 1' * 20_000}", ROW)
    assert "more than 2,000 times" in failure(f"{ALL} WHERE true{' OR true' * 2_001}", b"{}", JsonInput())
    assert "more than 2,000 values" in failure(f"{ALL} WHERE n IN ('a'{', 1' * 2_000})", b"{}", JsonInput())


@pytest.mark.ci
def test_order_limits_and_aggregates_span_batches(monkeypatch: pytest.MonkeyPatch) -> None:
    shrink_batches(monkeypatch, 500)
    data = b"n,x,t\n" + b"".join(b"%d,%d.5,%dT\n" % (n, n, 2000 + n) for n in range(1, 101)) + b",1,2000T\n"
    even, expected = "SELECT n FROM S3Object WHERE n % 2 = 0", [str(n) for n in range(2, 101, 2)]
    assert run(even, data, output=CsvOutput()).split() == expected
    assert run(f"{even} LIMIT 30", data, output=CsvOutput()).split() == expected[:30]
    assert run(f"{even} LIMIT 0", data) == ""
    totals = (
        "SELECT COUNT(*), SUM(n), AVG(n), MAX(n) - MIN(n), SUM(x), SUM(CAST(x AS DECIMAL)), MAX(TO_TIMESTAMP(t)), "
        "COUNT(NULLIF(n, '')) FROM S3Object"
    )
    assert run(totals, data, output=CsvOutput()) == "101,5050,50.5,99,5101.0,5101,2100-01-01T00:00:00Z,100"
    assert run(totals, b"", output=CsvOutput()) == "0,,,,,,,0"


@pytest.mark.parametrize("text", ['"Ann"', "\u2018Ann\u2019"])
def test_a_string_in_the_wrong_quotes_gets_a_hint(text: str) -> None:
    assert "single quotes" in failure(f"{ALL} WHERE name = {text}", ROW)


@pytest.mark.parametrize(
    "projections",
    [
        f"{'ARRAY[' * 14}1{']' * 14}",
        ", ".join([f"COUNT({'(' * 4}true{' AND true) = true' * 4})"] * 20),
        f"{'(' * 500}1{')' * 500}",
    ],
    ids=["to parse", "to translate", "too deep"],
)
def test_a_statement_that_takes_exponential_time_is_refused(projections: str, monkeypatch: pytest.MonkeyPatch) -> None:
    require_select()
    monkeypatch.setattr("bleepstore.select.sql.expressions.NODES_MAX", 1_000, raising=False)
    assert "too complex" in failure(f"SELECT {projections} FROM S3Object", ROW)
