"""Writes schemas/iam-api.openapi.yaml and sts-api.openapi.yaml from the table of actions and AWS's service model.

PYTHONPATH=app:. .venv/bin/python -m tests.iam.schema
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import botocore.session
import yaml

from bleepstore.iam.actions import ACTIONS
from bleepstore.version import __version__

PATHS = {name: Path(__file__).parents[2] / "schemas" / f"{name}-api.openapi.yaml" for name in ("iam", "sts")}
HEAD = """\
# AWS's {service} API, as far as this server has it. `python -m tests.iam.schema` writes this file; tests/iam/test_schema.py holds it.
"""
SUBJECTS = {
    "iam": "Users, groups, roles, policies and access keys. specs/iam.md says what differs from AWS.",
    "sts": "Temporary credentials. specs/sts.md says what differs from AWS.",
}
DESCRIPTION = (
    " All actions have one path and "
    "method, so the key of a path names the action in a query; it may also stand in the form. Lists are NAME.member.1, "
    "NAME.member.2 and so on. x-iam-action is the permission that an action needs."
)
# Parameters that are accepted and have no effect.
IGNORED = frozenset(
    {
        "CallerArn",
        "PolicyExclusionList",
        "ResourceHandlingOption",
        "ResourceOwner",
        "ResourcePolicy",
        "ProvidedContexts",
        "ProviderId",
        "MinimumSessionTokenSize",
    }
)
OPTIONAL = frozenset({"RoleArn", "RoleSessionName"})  # optional in STS: without a role, the server behaves like MinIO
TYPES = {"timestamp": {"type": "string", "format": "date-time"}, "blob": {"type": "string", "format": "byte"}}


class Schemas:
    """Collects the shapes that the actions use, keyed by their names in AWS's model."""

    def __init__(self) -> None:
        self.named: dict[str, Any] = {}

    def of(self, shape: Any) -> Any:
        if shape.type_name == "structure":
            if shape.name not in self.named:
                self.named[shape.name] = {}
                self.named[shape.name] = self.fields(shape)
            return {"$ref": f"#/components/schemas/{shape.name}"}
        if shape.type_name == "list":
            return {"type": "array", "items": self.of(shape.member), "xml": {"wrapped": True}}
        if shape.type_name == "map":
            return {"type": "object", "additionalProperties": self.of(shape.value)}
        return dict(TYPES.get(shape.type_name, {"type": shape.type_name}))

    def fields(self, shape: Any) -> dict[str, Any]:
        members = {name: self.of(member) for name, member in shape.members.items() if name not in IGNORED}
        is_of_sts = shape.name.startswith("AssumeRole")
        named = [name for name in shape.required_members if not (is_of_sts and name in OPTIONAL)]
        required = {"required": named} if named else {}
        return {"type": "object", **required, "properties": members}


def document(service: str) -> str:
    model, schemas = botocore.session.get_session().get_service_model(service), Schemas()
    paths = {}
    for name in sorted(name for name, action in ACTIONS.items() if action.service == service):
        operation = model.operation_model(name)
        node: dict[str, Any] = {"operationId": name, "x-iam-action": f"{service}:{name}"}
        if operation.input_shape is not None and operation.input_shape.members:
            form = {"application/x-www-form-urlencoded": {"schema": schemas.fields(operation.input_shape)}}
            node["requestBody"] = {"content": form}
        answer: dict[str, Any] = {"description": f"{name}Response"}
        if operation.output_shape is not None:
            result = {**schemas.fields(operation.output_shape), "xml": {"name": f"{name}Result"}}
            answer["content"] = {"text/xml": {"schema": result}}
        node["responses"] = {"200": answer, "default": {"$ref": "#/components/responses/Error"}}
        paths[f"/?Action={name}&Version={model.api_version}"] = {"post": node}
    text = {"type": "string"}
    error = {"type": "object", "properties": {"Type": text, "Code": text, "Message": text}}
    answer = {"type": "object", "xml": {"name": "ErrorResponse"}, "properties": {"Error": error, "RequestId": text}}
    whole = {
        "openapi": "3.1.0",
        "info": {
            "title": f"BleepStore {service.upper()} API",
            "version": __version__,
            "description": SUBJECTS[service] + DESCRIPTION,
        },
        "servers": [{"url": "/"}],
        "paths": paths,
        "components": {
            "responses": {"Error": {"description": "The error", "content": {"text/xml": {"schema": answer}}}},
            "schemas": dict(sorted(schemas.named.items())),
        },
    }
    return HEAD.format(service=service.upper()) + yaml.dump(
        whole, Dumper=_Dumper, sort_keys=False, default_flow_style=None, width=128
    )


class _Dumper(yaml.SafeDumper):
    def ignore_aliases(self, data: Any) -> bool:
        return True


if __name__ == "__main__":
    for service, path in PATHS.items():
        path.write_text(document(service))
