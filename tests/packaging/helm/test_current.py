"""Tests that the chart's generated files are up to date, and that its statements about itself are true."""

from __future__ import annotations

import json
from typing import Any

import pytest
import yaml

from bleepstore.config import all_settings
from bleepstore.version import __version__
from helm import generate
from helm.config_schema import DECIDED, is_decided
from helm.values_table import rows
from tests.packaging.helm.charts import CHART, ROOT, rendered
from tests.packaging.helm.pods import image_environment

pytestmark = pytest.mark.ci


def test_the_readme_the_schema_and_the_load_tests_are_current() -> None:
    """`make chart` would change nothing."""
    assert generate.stale() == [], "make chart"


def test_every_value_is_in_the_table_with_its_default() -> None:
    text = (CHART / "values.yaml").read_text()
    values = yaml.safe_load(text)
    for row in rows(text):
        value: Any = values
        for name in row.path.split("."):
            value = value[name]
        if row.default is not None:
            assert yaml.safe_load(row.default) == value, row.path
    listed = {row.path.split(".")[0] for row in rows(text)}
    assert listed == set(values)


def test_the_schema_has_every_value_and_no_others() -> None:
    schema = json.loads((CHART / "values.schema.json").read_text())
    values = yaml.safe_load((CHART / "values.yaml").read_text())
    assert set(schema["properties"]) == {*values, "enabled"}
    assert list(differences(schema, values, "")) == []


def differences(schema: Any, values: Any, path: str) -> Any:
    """Yield a message for each value that the schema does not define."""
    for name, value in values.items():
        inner = schema["properties"].get(name)
        if inner is None:
            yield f"{path}{name} is not in the schema"
        elif isinstance(value, dict) and inner.get("properties") and f"{path}{name}" != "config":
            yield from differences(inner, value, f"{path}{name}.")


def test_every_server_setting_is_either_in_config_or_managed_by_the_chart() -> None:
    config = json.loads((CHART / "values.schema.json").read_text())["properties"]["config"]
    for path in all_settings():
        place: Any = config
        for name in path.split("."):
            place = place.get("properties", {}).get(name, {})
        assert bool(place) != is_decided(path), path
    for name in DECIDED:
        assert any(path == name or path.startswith(name) for path in all_settings()), f"{name} is no setting"


def test_the_app_version_and_image_tag_match_the_release() -> None:
    assert yaml.safe_load((CHART / "Chart.yaml").read_text())["appVersion"] == __version__
    assert rendered(4, "default").container["image"] == f"bleepstore:{__version__}"


def test_the_load_test_image_matches_the_locked_locust_version() -> None:
    tag = yaml.safe_load((CHART / "values.yaml").read_text())["loadtest"]["image"]["tag"]
    assert f"\nlocust=={tag} " in (ROOT / "requirements/dev.lock").read_text()


def test_the_pod_sets_every_bleepstore_variable_of_the_image() -> None:
    """The pod sets all of the image's BLEEPSTORE_ variables itself, so the image's defaults do not matter."""
    given = {each["name"] for each in rendered(4, "default").container["env"]}
    ours = {name for name in image_environment() if name.startswith("BLEEPSTORE_")}
    assert ours <= given
