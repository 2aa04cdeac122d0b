"""Tests the parsing of a CSV manifest's lines."""

from __future__ import annotations

import pytest

from bleepstore.domain.batch import Task
from bleepstore.jobs.batch.csv_rows import DEFAULT_FIELDS, RowParser


def parsed(text: str, fields: tuple[str, ...] = DEFAULT_FIELDS) -> list[Task]:
    parser = RowParser(fields)
    return [task for line in text.splitlines(keepends=True) if (task := parser.parse(line))]


@pytest.mark.parametrize(
    "text",
    [
        "abc,a%20b\nabc,c;d\n",
        "abc,a+b,\n\n,,\nabc,c%3Bd,,,",
        '"abc","a b"\n"abc", "c;d" \n',
        " abc , a b \nabc,c;d\n",
        "Bucket Name,Object Key,Version ID\nabc,a b\nabc,c;d\n",
        'sep=;\nbucket;key\nabc;a b\nabc;"c;d"\n',
        "abc\ta b\nabc\tc;d\n",
    ],
)
def test_the_usual_spellings_give_the_same_tasks(text: str) -> None:
    assert parsed(text) == [Task("abc", "a b"), Task("abc", "c;d")]


def test_fields_name_the_columns() -> None:
    fields = ("Ignore", "Key", "VersionId", "Bucket")
    assert parsed("1;a,b;null;abc\n", fields) == [Task("abc", "a,b", "null")]


def test_only_the_first_row_can_be_a_header() -> None:
    assert parsed("bucket,key\nbucket,key\n") == [Task("bucket", "key")]


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("abc", "found 1"),
        ("s3://abc/key", "found 1"),
        ("abc,a,null,d", "found 4.*%2C"),
        ("abc,a,b c.txt", "not a version id.*%2C"),
        ("abc,", "this one has 0"),
        (f"abc,{'é' * 513}", "this one has 1026"),
        ("abc,50%off", "%25"),
        ("abc,%E9", "not UTF-8"),
        ('abc,"a', "quotes"),
        ("My Bucket,a", "not a bucket"),
        ("Key,Bucket", "header does not match"),
    ],
)
def test_a_wrong_line_is_an_error_that_names_the_cause(line: str, words: str) -> None:
    with pytest.raises(ValueError, match=words):
        parsed(line)
