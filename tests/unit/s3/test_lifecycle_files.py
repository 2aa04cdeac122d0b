"""Files of lifecycle rules, as `bleepstore lifecycle preview --rules` reads them."""

from __future__ import annotations

import json
from typing import Any

import pytest

from bleepstore import read_lifecycle_rules
from bleepstore.domain.config.lifecycle import BY_CLASS, Configuration, Filter, check
from bleepstore.domain.errors import S3Error

FIRST = {"ID": "first", "Status": "Enabled", "Expiration": {"Days": 1}}
TAG = {"Key": "k", "Value": "v"}


def file(**changes: Any) -> str:
    return json.dumps({"Rules": [FIRST, FIRST | {"ID": "second"} | changes]})


def read(text: str) -> Configuration:
    rules = read_lifecycle_rules(text.encode())
    check(rules)
    return rules


def refusal(text: str) -> str:
    with pytest.raises(S3Error) as caught:
        read(text)
    return caught.value.message


@pytest.mark.parametrize(
    ("with_nulls", "without"),
    [
        ({"Filter": {"Prefix": None}}, {"Filter": {}}),
        ({"Filter": None, "Prefix": None, "Transitions": None, "NoncurrentVersionExpiration": None}, {}),
        ({"Filter": None, "Prefix": "a"}, {"Prefix": "a"}),
        ({"Filter": {"Prefix": "a", "Tag": None, "And": None}}, {"Filter": {"Prefix": "a"}}),
        ({"Filter": {"And": {"Prefix": None, "Tags": [TAG]}}}, {"Filter": {"And": {"Tags": [TAG]}}}),
        ({"Expiration": {"Days": 1, "Date": None, "ExpiredObjectDeleteMarker": None}}, {}),
    ],
)
def test_a_null_is_a_field_that_is_not_set(with_nulls: dict[str, Any], without: dict[str, Any]) -> None:
    assert read(file(**with_nulls)) == read(file(**without))


def test_strings_are_read_as_they_are() -> None:
    assert read(file(Filter={"Prefix": " None"})).rules[1].filter == Filter(" None")
    assert read(file(ID=None)).rules[1].id != "None"


def test_the_setting_for_small_objects_is_read() -> None:
    name = "TransitionDefaultMinimumObjectSize"
    assert read(json.dumps({"Rules": [FIRST], name: BY_CLASS})).small_objects == BY_CLASS
    assert name in refusal(json.dumps({"Rules": [FIRST], name: "all"}))


@pytest.mark.parametrize(
    ("field", "changes"),
    [
        *(("Prefix", {"Filter": {"Prefix": each}}) for each in (2024, False, [], ["a"], {})),
        *(("Filter", {"Filter": each}) for each in ("", "a/", [], {"Prefix": "a", "Tag": TAG})),
        *(("Status", {"Status": each}) for each in ("enabled", None, True)),
        *(("Days", {"Expiration": {"Days": each}}) for each in ("30 days", 1.5, True, [1], None, 0)),
        *(("Date", {"Expiration": {"Date": each}}) for each in ("soon", "2030-01-01T12:00:00Z")),
        ("ExpiredObjectDeleteMarker", {"Expiration": {"ExpiredObjectDeleteMarker": 1}}),
        ("Prefix", {"Prefix": "a", "Filter": {}}),
        ("Value", {"Filter": {"Tag": TAG | {"Value": None}}}),
        ("Key", {"Filter": {"Tag": TAG | {"Key": ""}}}),
        ("Tags", {"Filter": {"Tags": [TAG]}}),
        ("Tags", {"Filter": {"And": {"Tags": TAG}}}),
        ("Tag", {"Filter": {"And": {"Tag": TAG}}}),
        ("Tag", {"Filter": {"And": {"Tags": [None]}}}),
        ("ObjectSizeLessThan", {"Filter": {"ObjectSizeLessThan": 0}}),
        ("StorageClass", {"Transitions": [{"Days": 0, "StorageClass": None}]}),
        ("NoncurrentDays", {"NoncurrentVersionExpiration": {"NoncurrentDays": None}}),
        ("DaysAfterInitiation", {"AbortIncompleteMultipartUpload": {}}),
    ],
)
def test_an_error_names_the_rule_and_the_field(field: str, changes: dict[str, Any]) -> None:
    rule, _, problem = refusal(file(**changes)).partition(": ")
    assert rule == "Rule 2 ('second')"
    assert field in problem


def test_a_repeated_field_is_refused() -> None:
    text = file(Filter={"Prefix": "a"}, again={}).replace("again", "Filter")
    assert refusal(text) == "Rule 2 ('second'): Filter is given twice in Rule."


@pytest.mark.parametrize(
    ("field", "inside"),
    [
        ("Status", "<Status>Enabled</Status>"),
        ("Filter", "<Filter>a/</Filter>"),
        ("Prefix", "<Filter><Prefix><a/></Prefix></Filter>"),
        ("Key", "<Filter><Tag><Value>v</Value></Tag></Filter>"),
        ("Days", "<Expiration><Days>soon</Days></Expiration>"),
    ],
)
def test_an_error_in_xml_names_the_rule_and_the_field(field: str, inside: str) -> None:
    text = f"<LifecycleConfiguration><Rule><Status>Enabled</Status>{inside}</Rule></LifecycleConfiguration>"
    rule, _, problem = refusal(text).partition(": ")
    assert rule == "Rule 1"
    assert field in problem


def test_a_file_without_rules_is_refused() -> None:
    for text in ("null", "[]", "{}", '{"Rules": null}', '{"Rules": [null]}'):
        assert "must be an object" in refusal(text) or "at least one rule" in refusal(text)
    with pytest.raises(ValueError, match="nested too deeply"):
        read("[" * 1_000_000)
