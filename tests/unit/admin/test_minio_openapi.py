"""The OpenAPI document of MinIO's admin API lists the implemented operations with their methods and actions."""

from __future__ import annotations

import pytest
import yaml

from bleepstore.admin.minio.operations import OPERATIONS, name_of
from tests import ROOT
from tests.support.components import require_python

SCHEMA = ROOT / "schemas" / "minio-admin-api.openapi.yaml"


@pytest.mark.ci
def test_the_schema_is_valid_and_lists_every_operation() -> None:
    document = yaml.safe_load(SCHEMA.read_text())
    require_python("openapi_spec_validator", "openapi-spec-validator").validate(document)
    described = {
        path.removeprefix("/"): (each["operationId"], method.upper(), tuple(each["x-iam-action"]))
        for path, methods in document["paths"].items()
        for method, each in methods.items()
    }
    assert described == {path: (name_of(path), each.method, each.actions) for path, each in OPERATIONS.items()}
