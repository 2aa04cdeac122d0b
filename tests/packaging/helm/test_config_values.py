"""Tests that the values schema and the server agree on names, keys and settings."""

from __future__ import annotations

import json
from typing import Any

import pytest
import yaml

from bleepstore.config import all_settings, load_config
from bleepstore.config.values.addresses import printable
from bleepstore.domain.errors import InvalidBucketName
from bleepstore.domain.names import check_bucket_name
from helm.config_schema import is_decided
from tests.packaging.helm.charts import CHART, MAJORS, ROOT, rendered, with_values
from tests.support.components import require_python

pytestmark = pytest.mark.ci

BUCKET_NAMES = (
    "abc", "ab", "a" * 63, "a" * 64, "a.b-c.d", "a..b", "a.-b", "a-.b", "Abc", "a_b", "-abc", "abc-", "10.0.0.1", "10.0.0",
    "1.2.3.4.5", "xn--abc", "axn--", "sthree-x", "amzn-s3-demo-x", "x-s3alias", "x--ol-s3", "x.mrap", "x--x-s3", "x--table-s3", "",
)  # fmt: skip
ACCESS_KEYS = (
    "key",
    "a" * 128,
    "a" * 129,
    "with blank",
    "with/slash",
    "with,comma",
    "with+plus=and~more",
    "ümlaut",
    "\x7f",
    "",
)


@pytest.fixture(scope="module")
def schema() -> Any:
    return json.loads((CHART / "values.schema.json").read_text())["properties"]


def takes(schema: Any, value: object) -> bool:
    validators = require_python("jsonschema", "kubernetes-validate").validators
    return bool(validators.Draft7Validator(schema).is_valid(value))


@pytest.mark.parametrize("name", BUCKET_NAMES)
def test_the_schema_and_the_server_accept_the_same_bucket_names(name: str, schema: Any) -> None:
    try:
        check_bucket_name(name)
        expected = True
    except InvalidBucketName:
        expected = False
    assert takes(schema["buckets"]["items"]["properties"]["name"], name) == expected
    assert takes(schema["loadtest"]["properties"]["bucket"], name) == expected


@pytest.mark.parametrize("key", ACCESS_KEYS)
def test_the_schema_and_the_server_accept_the_same_access_keys(key: str, schema: Any) -> None:
    expected = bool(key) and printable(key) is None and not {"/", ",", "\x7f"} & set(key)
    assert takes(schema["auth"]["properties"]["accessKey"], key) == expected
    assert takes(schema["users"]["items"]["properties"]["accessKey"], key) == expected


@pytest.mark.parametrize("major", MAJORS)
def test_every_setting_of_the_example_reaches_the_server_through_config(major: int, tmp_path: Any) -> None:
    """Each setting has the default from the example file. Numbers must stay numbers, however large they are."""
    text = (ROOT / "bleepstore.example.yaml").read_text()
    given = without_decided(yaml.safe_load(text), "")
    chart = with_values(major, {"config": given})
    assert leaves(given, "").items() <= leaves(chart.config, "").items()
    decided = {path for path in all_settings() if is_decided(path)}
    assert set(leaves(given, "")) == set(all_settings()) - decided
    file = tmp_path / "bleepstore.yaml"
    file.write_text(yaml.safe_dump(given))
    environ = {"BLEEPSTORE_DATA_DIR": "/data"}
    assert load_config(environ=environ, path=str(file)) == load_config(environ=environ)


def without_decided(node: dict[str, Any], prefix: str) -> dict[str, Any]:
    kept: dict[str, Any] = {}
    for name, value in node.items():
        path = f"{prefix}{name}"
        if isinstance(value, dict) and path not in all_settings():
            inner = without_decided(value, f"{path}.")
            kept |= {name: inner} if inner else {}
        elif not is_decided(path):
            kept[name] = value
    return kept


def leaves(node: dict[str, Any], prefix: str) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for name, value in node.items():
        path = f"{prefix}{name}"
        if isinstance(value, dict) and path not in all_settings():
            found |= leaves(value, f"{path}.")
        else:
            found[path] = json.dumps(value)
    return found


def test_config_cannot_override_chart_managed_settings_even_without_the_schema() -> None:
    chart = rendered(4, None, "--skip-schema-validation", "--set=config.server.port=1,config.server.region=here")
    assert chart.config["server"]["port"] == 9000
    assert chart.config["server"]["region"] == "here"
