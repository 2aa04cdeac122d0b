"""CSV as the input and the output of S3 Select."""

from __future__ import annotations

import bz2
import csv
import gzip
import io
import json
import os
import random
import zipfile
from collections.abc import Iterator
from typing import Any

import pytest

from bleepstore.domain.errors import InvalidRequestParameter, UnsupportedScanRangeInput
from bleepstore.s3.xml.select import read_select
from bleepstore.select.query import CSV_ENCODINGS, CsvInput, CsvOutput, Dialect, Query, ScanRange
from tests.unit.select.engine import ALL, AS_JSON, failure, run, shrink_batches, source_of

pytestmark = pytest.mark.full


def rows(data: bytes, input: CsvInput, **more: Any) -> list[list[str]]:
    return [list(json.loads(line).values()) for line in run(ALL, data, input, **more).splitlines()]


@pytest.mark.parametrize("batch_bytes", [1, pytest.param(1_000, marks=pytest.mark.ci)])
@pytest.mark.parametrize(
    ("text", "dialect", "expected"),
    [
        ('\ufeff"a",b\r\n"x\ny",""""\r\n', Dialect(), [["a", "b"], ["x\ny", '"']]),
        ("a,b\r\nc,d\ne,f\rg,", Dialect(), [["a", "b"], ["c", "d"], ["e", "f"], ["g", ""]]),
        ("a,b\nc\n\nd,e,\n", Dialect(), [["a", "b"], ["c"], ["d", "e", ""]]),
        ('#x,"\na,#b\n"\n#c"\n', Dialect(), [["a", "#b"], ["\n#c"]]),
        ('5" disk, "a,b"\n', Dialect(), [['5" disk', "a,b"]]),
        ("1,5;'a;\\'';C:\\x\n", Dialect(";", "\n", "'", "\\"), [["1,5", "a;'", "C:\\x"]]),
        ("a§b\n|~ç§d|~", Dialect("§", "|~"), [["a", "b\n"], ["ç", "d"]]),
        ('"a\tb\n', Dialect("\t", "\n", "", ""), [['"a', "b"]]),
    ],
    ids=["excel", "line ends", "ragged", "comments", "typed", "semicolons", "delimiters", "no quoting"],
)
def test_csv_as_people_save_it(
    text: str, dialect: Dialect, expected: list[list[str]], batch_bytes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    shrink_batches(monkeypatch, batch_bytes)
    assert rows(text.encode(), CsvInput(dialect)) == expected


def test_what_pythons_csv_module_writes_reads_back(monkeypatch: pytest.MonkeyPatch) -> None:
    shrink_batches(monkeypatch, 200)
    rng, file = random.Random(1), io.StringIO()
    written = [["".join(rng.choices('aé ,"\r\n\\', k=rng.randrange(5))) for _ in range(3)] for _ in range(400)]
    csv.writer(file).writerows(written)
    assert run(ALL, file.getvalue().encode(), CsvInput(), CsvOutput(Dialect(record="\r\n"))) + "\n" == file.getvalue()


@pytest.mark.parametrize("count", [400, pytest.param(10_000, marks=pytest.mark.nightly)])
@pytest.mark.parametrize("escape", ['"', "\\"])
def test_duckdb_and_the_grammar_agree_on_arbitrary_text(
    escape: str, count: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    shrink_batches(monkeypatch, 12)
    from bleepstore.select.engine.database import open_sessions
    from bleepstore.select.formats import csv_grammar, csv_reader, text

    def outcome(records: Iterator[list[bytes]]) -> object:
        try:
            return list(records)
        except text.BadRecord as bad:
            return bad.offset

    def scan(session: Any, table: object, relation: str) -> Iterator[list[bytes]]:
        for row in session.cursor.execute(f"FROM {relation}").fetchall():
            yield [field.encode() for field in row if field is not None]

    rng, format_ = random.Random(2), CsvInput(Dialect(escape=escape))
    tokens = ["a", "a", ",", ",", '"', '"a"', ',"', " ", escape]
    with open_sessions(1, 1 << 30) as (session,):
        for _ in range(count):
            ends = rng.choice([["\n"] * 2, ["\r\n"] * 2, ["\n", "\r\n", "\r", "#"]])
            data = ("x,y" + ends[0] + "".join(rng.choices(tokens + ends, k=rng.randrange(12)))).encode()
            batches = csv_reader.batches(source_of(data), Query(ALL, format_, AS_JSON), format_)
            read = (row for batch in batches for row in batch(session, scan))
            assert outcome(read) == outcome(csv_grammar.Grammar(format_).records(data, 0)), data


@pytest.mark.parametrize(
    ("line", "code"),
    [
        pytest.param(b'1,"open', "CSVParsingError", id="open"),
        pytest.param(b'1,"a"b', "CSVParsingError", id="after quote"),
        pytest.param(b'1,"a" "b"', "CSVParsingError", id="reopened"),
        pytest.param(b"1,caf\xe9", "InvalidTextEncoding", id="latin-1"),
        pytest.param(b"x" * 1_100_000, "OverMaxRecordSize", id="long"),
        pytest.param(b"," * 1_000, "OverMaxColumn", id="wide"),
    ],
)
def test_an_error_names_the_line(line: bytes, code: str) -> None:
    data = b'a,"b\nc"\r\n' + b"1,%050d\r\n" % 2 * 6_000 + line + b"\r\n3,4\r\n"
    assert failure("SELECT COUNT(*) FROM S3Object", data).startswith(f"{code}: Line 6003: ")


@pytest.mark.parametrize("before", [b"\r\n", b"#note\n", b"1,2,3\r\n"], ids=["blank", "comment", "wide"])
def test_a_failed_cast_names_the_first_line_that_the_condition_admits(
    before: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    shrink_batches(monkeypatch, 100)
    data = b"a,b\r\n" + b"1,2\r\n" * 30 + b'"skip\r\n",x\r\n' + before + b"1,x\r\ny,2\r\n"
    sql = "SELECT SUM(a + b) FROM S3Object WHERE a NOT LIKE 'skip%'"
    assert failure(sql, data).startswith('CastFailed: Line 35: The value "x" from column b ')
    assert failure(sql, data, scan_range=ScanRange(9, None)).startswith(f"CastFailed: Byte {data.index(b'1,x')}: ")


def test_headers() -> None:
    assert run('SELECT "a" FROM S3Object', "\ufeff\ufeffa\n1\n".encode()) == '{"a":"1"}'
    for header in ("NONE", "IGNORE"):
        assert "Set FileHeaderInfo to USE" in failure("SELECT a FROM S3Object", b"a\n1\n", CsvInput(header=header))
    data = b"#note\n\na, b\n1,2,3\n"
    assert run("SELECT s.* FROM S3Object s WHERE b = 2", data) == '{"a":"1"," b":"2","_3":"3"}'
    assert run(ALL, data, CsvInput(header="IGNORE")) == '{"_1":"1","_2":"2","_3":"3"}'
    assert "The header has ['a;b']" in failure("SELECT a FROM S3Object", b"a;b\n1;2\n")


def test_output_dialect_and_size() -> None:
    output = CsvOutput(Dialect(";", "|", "'", "\\"), always_quotes=True)
    assert run(ALL, b"it's,,a\\\n", CsvInput(), output) == r"'it\'s';'';'a\\'|"
    assert failure("SELECT _1, _1 FROM S3Object", b"x" * 600_000, CsvInput()).startswith("OverMaxRecordSize")


@pytest.mark.parametrize(("name", "module"), [("GZIP", gzip), ("BZIP2", bz2)])
def test_compression(name: str, module: Any) -> None:
    data = module.compress(b"a\n") + module.compress(b"b\n")
    assert rows(data, CsvInput(), compression=name) == [["a"], ["b"]]
    assert failure(ALL, data[:-3], compression=name).startswith("TruncatedInput")
    assert failure(ALL, b"plain\n", compression=name).startswith("TruncatedInput")
    assert "Set CompressionType" in failure(ALL, data)


@pytest.mark.parametrize("end", ["\n", "\r\n", "|~"])
def test_a_scan_range_has_the_records_that_start_in_it(end: str) -> None:
    data, format_ = end.join(["h", "a", "b"]).encode(), CsvInput(Dialect(record=end), "USE")
    for at in range(len(data) + 1):
        expected = [[each] for each in "ab" if data.index(each.encode()) == at]
        assert rows(data, format_, scan_range=ScanRange(at, at)) == expected, at
    assert rows(data, format_, scan_range=ScanRange(None, 2)) == [["b"]]


def test_a_scan_range_that_ends_inside_quotes_fails() -> None:
    assert failure(ALL, b'h\n"a\nb"\n', scan_range=ScanRange(0, 3)).startswith("CSVParsingError: Byte 2: ")


def test_a_zip_archive_is_recognised() -> None:
    with zipfile.ZipFile(file := io.BytesIO(), "w") as archive:
        archive.writestr("people.csv", "name\nAnn\n")
    assert "is a ZIP archive" in failure(ALL, file.getvalue())


@pytest.mark.parametrize("is_linux", [True, False])
def test_a_scan_lowers_its_priority_only_where_each_thread_has_its_own(
    monkeypatch: pytest.MonkeyPatch, is_linux: bool
) -> None:
    increments: list[int] = []
    shrink_batches(monkeypatch, 2)
    monkeypatch.setattr("bleepstore.util.syscalls.IS_LINUX", is_linux)
    monkeypatch.setattr(os, "nice", increments.append)
    assert run("SELECT COUNT(*) FROM S3Object", b"a\n1\n2\n3\n") == '{"_1":3}'
    assert bool(increments) == is_linux


@pytest.mark.parametrize("encoding", CSV_ENCODINGS)
def test_what_excel_saves_is_read_in_the_given_encoding(encoding: str, monkeypatch: pytest.MonkeyPatch) -> None:
    shrink_batches(monkeypatch, 10_000)
    data = ("sep=;\r\ngröße;n\r\n" + '"5 €\r\né";1\r\n' * 8_000 + "Ü;x\r\n").encode(encoding)
    format_ = CsvInput(Dialect(";"), "USE", encoding=encoding)
    expected = [["5 €\r\né", "1"]] * 8_000 + [["Ü", "x"]]
    assert rows(data, format_) == rows(gzip.compress(data), format_, compression="GZIP") == expected
    assert run("""SELECT n FROM S3Object WHERE "größe" = 'Ü'""", data, format_) == '{"n":"x"}'
    assert failure("SELECT SUM(n + 0) FROM S3Object", data, format_).startswith("CastFailed: Line 16003: ")


@pytest.mark.parametrize(("encoding", "data"), [("UTF-16", b"a,b\n"), ("WINDOWS-1252", b"a\n\x81\n")])
def test_text_in_another_than_the_given_encoding_is_refused(encoding: str, data: bytes) -> None:
    assert failure(ALL, data, CsvInput(encoding=encoding)).startswith(
        f"InvalidTextEncoding: The text is not {encoding}"
    )


def test_a_scan_range_needs_utf_8() -> None:
    request = (
        b"<SelectRequest><Expression>x</Expression><ExpressionType>SQL</ExpressionType><ScanRange><End>1</End></ScanRange>"
        b"<InputSerialization><CSV><Encoding>%s</Encoding></CSV></InputSerialization>"
        b"<OutputSerialization><CSV/></OutputSerialization></SelectRequest>"
    )
    assert read_select(request % b"utf-8").input == CsvInput()
    for encoding, error in ((b"UTF-16", UnsupportedScanRangeInput), (b"rot13", InvalidRequestParameter)):
        with pytest.raises(error):
            read_select(request % encoding)
