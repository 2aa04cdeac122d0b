"""Checks that the committed OpenAPI schemas match the implemented actions."""

from __future__ import annotations

import pytest
import yaml

from tests.iam import schema
from tests.support.components import require_python


@pytest.mark.parametrize("service", schema.PATHS)
def test_the_schema_has_every_action(service: str) -> None:
    assert schema.PATHS[service].read_text() == schema.document(service), "write it anew: python -m tests.iam.schema"


@pytest.mark.parametrize("service", schema.PATHS)
@pytest.mark.full
def test_the_schema_is_an_openapi_document(service: str) -> None:
    validator = require_python("openapi_spec_validator", "openapi-spec-validator")
    validator.validate(yaml.safe_load(schema.PATHS[service].read_text()))
