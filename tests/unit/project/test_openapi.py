"""The OpenAPI document is the contract of the S3 API. Every route must be in it, and every operation needs a route."""

from __future__ import annotations

import re

import pytest

from bleepstore.auth.authz.requirements import ACTIONS, Requirement
from bleepstore.domain.digests import CHECKSUM_ALGORITHMS
from bleepstore.domain.errors import S3Error
from bleepstore.s3.access.authorize import SIGNED_ONLY
from bleepstore.s3.parsing.headers import STORAGE_CLASSES
from bleepstore.s3.routing.rule import Level, Rule
from bleepstore.s3.routing.subresources import ARCHIVE
from bleepstore.s3.views import all_rules, blueprints
from bleepstore.version import __version__
from tests.support.cases import for_each
from tests.support.components import require_python
from tests.unit.project.openapi import COPY_HEADER, at, document, errors, operations, references

RULES: dict[str, Rule] = {rule.operation: rule for rule in all_rules()}
OPERATIONS = operations()
PATHS = {Level.SERVICE: "/", Level.BUCKET: "/{bucket}", Level.OBJECT: "/{bucket}/{key}"}
STATUS = {error.code: error.status for error in errors(S3Error)}
# Access requirements that no ACL can open to anonymous callers.
OF_USERS = {Requirement.SIGNED_IN, Requirement.BUCKET_OWNER, Requirement.OBJECT_OWNER}

EACH_OPERATION = for_each("name", [name for name in RULES if name in OPERATIONS])


def test_documented_operations_match_the_routes() -> None:
    assert sorted(OPERATIONS) == sorted(RULES)


@EACH_OPERATION
def test_an_operation_has_the_method_and_path_of_its_route(name: str) -> None:
    rule, operation = RULES[name], OPERATIONS[name]
    selector = rule.subresource or ("=".join(rule.query) if rule.query else "")
    assert (operation.method, operation.path, operation.selector) == (rule.method, PATHS[rule.level], selector)
    assert operation.is_copy == rule.copies
    assert (COPY_HEADER in operation.named("header")) == rule.copies
    assert set(operation.named("path")) == set(re.findall(r"\{(\w+)\}", operation.path))


@EACH_OPERATION
def test_an_operation_takes_the_query_parameters_of_its_route(name: str) -> None:
    rule, operation = RULES[name], OPERATIONS[name]
    expected = set(rule.parameters)
    if rule.subresource == "uploadId":
        expected |= {"uploadId"} | ({"partNumber"} if rule.method == "PUT" else set())
    if rule.subresource == ARCHIVE:
        expected |= {ARCHIVE}  # its value selects the archive format
    assert set(operation.named("query")) == expected


@EACH_OPERATION
def test_an_operation_documents_the_permission_of_its_route(name: str) -> None:
    rule, operation = RULES[name], OPERATIONS[name]
    assert operation.node["x-iam-action"] == rule.action
    assert operation.node.get("x-iam-version-action", "") == rule.version_action
    opens = {ACTIONS.get(action, Requirement.BUCKET_OWNER) for action in (rule.action, rule.version_action) if action}
    signed: list[dict[str, list[str]]] = [{"signature": []}, {"presigned": []}]
    is_for_users = opens <= OF_USERS or rule.operation in SIGNED_ONLY
    assert operation.node.get("security", signed) == (signed if is_for_users else [*signed, {}])


@EACH_OPERATION
def test_unimplemented_operations_are_flagged_as_unconfigured(name: str) -> None:
    rule, operation = RULES[name], OPERATIONS[name]
    unconfigured = next(blueprint for blueprint in blueprints() if blueprint.name == "unconfigured")
    assert (operation.node.get("x-status") == "unconfigured") == (rule in unconfigured.rules)


@EACH_OPERATION
def test_error_codes_exist_and_their_statuses_are_documented(name: str) -> None:
    rule, operation = RULES[name], OPERATIONS[name]
    codes = operation.node.get("x-errors", [])
    assert codes == sorted(set(codes))
    assert set(codes) <= set(STATUS)
    failures = {int(status) for status in operation.node["responses"] if status.isdigit() and int(status) >= 300}
    assert {STATUS[code] for code in codes} == failures
    assert operation.node["responses"]["default"] == {"$ref": "#/components/responses/Error"}
    assert ("NoSuchBucket" in codes) == (rule.level is not Level.SERVICE and rule.operation != "CreateBucket")


def test_error_codes_common_to_all_operations_exist() -> None:
    assert set(document()["x-errors-of-every-operation"]) <= set(STATUS)


def test_the_documented_version_and_enums_match_the_code() -> None:
    schemas = document()["components"]["schemas"]
    assert document()["info"]["version"] == __version__
    assert set(schemas["StorageClassName"]["enum"]) == STORAGE_CLASSES
    assert tuple(schemas["ChecksumAlgorithmName"]["enum"]) == CHECKSUM_ALGORITHMS
    assert list(schemas["PartChecksum"]["properties"]) == [f"Checksum{name}" for name in CHECKSUM_ALGORITHMS]


def test_every_reference_resolves_and_every_component_is_used() -> None:
    used = set(references(document()))
    for reference in used:
        assert at(reference), reference
    components = document()["components"]
    kinds = ("parameters", "headers", "responses", "schemas")
    assert used == {f"#/components/{kind}/{name}" for kind in kinds for name in components[kind]}


def test_every_operation_has_a_tag_that_exists_and_a_description() -> None:
    tags = {tag["name"] for tag in document()["tags"]}
    for operation in OPERATIONS.values():
        assert set(operation.node["tags"]) <= tags
        assert len(operation.node["tags"]) == 1
        assert operation.node["summary"] == operation.name, "the page shows it"
        assert operation.node["description"].endswith(".")


@pytest.mark.ci
def test_the_document_is_valid_openapi() -> None:
    require_python("openapi_spec_validator", "openapi-spec-validator").validate(document())
