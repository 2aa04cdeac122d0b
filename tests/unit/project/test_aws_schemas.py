"""Checks that the committed OpenAPI schemas match the implemented actions."""

from __future__ import annotations

import pytest
import yaml

from tests.support.components import require_python
from tests.unit.project import aws_schemas as schema


@pytest.mark.parametrize("service", schema.PATHS)
def test_the_schema_has_every_action(service: str) -> None:
    assert schema.PATHS[service].read_text() == schema.document(service), "run python -m tests.unit.project.aws_schemas"


@pytest.mark.parametrize("service", schema.PATHS)
@pytest.mark.full
def test_the_schema_is_an_openapi_document(service: str) -> None:
    validator = require_python("openapi_spec_validator", "openapi-spec-validator")
    validator.validate(yaml.safe_load(schema.PATHS[service].read_text()))
