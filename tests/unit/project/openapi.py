"""Parses the committed OpenAPI document for tests: operations, parameters, and the XML that its schemas describe."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from typing import Any
from xml.etree import ElementTree as ET

import yaml

from bleepstore.domain.errors import S3Error
from tests import ROOT

SCHEMA = ROOT / "schemas" / "s3-api.openapi.yaml"
METHODS = ("get", "head", "put", "post", "delete")
COPY_HEADER = "x-amz-copy-source"

Node = Mapping[str, Any]


@dataclass(frozen=True)
class Documented:
    """One documented operation. `selector` is the part of its path key after "?", and `parameters` are resolved."""

    name: str
    method: str
    path: str
    selector: str
    is_copy: bool
    parameters: tuple[Node, ...]
    node: Node

    def named(self, place: str) -> dict[str, Node]:
        return {parameter["name"]: parameter for parameter in self.parameters if parameter["in"] == place}

    def response(self, status: int) -> Node | None:
        """Return the response that is documented for exactly this status, or None."""
        found = self.node["responses"].get(str(status))
        return None if found is None else resolved(found)


def errors(kind: type[S3Error]) -> Iterator[type[S3Error]]:
    """Yield all S3 error classes of the imported modules. A feature may define its errors in its own module."""
    yield kind
    for narrower in kind.__subclasses__():
        yield from errors(narrower)


@cache
def document() -> Any:
    return yaml.load(SCHEMA.read_bytes(), yaml.CSafeLoader)


def operations() -> dict[str, Documented]:
    found: dict[str, Documented] = {}
    for key, item in document()["paths"].items():
        path, _, behind = key.partition("?")
        selector, _, fragment = (behind or path).partition("#")
        path = path.partition("#")[0]
        assert fragment in ("", COPY_HEADER), key
        for method in METHODS:
            if method not in item:
                continue
            node = item[method]
            parameters = [resolved(each) for each in (*item.get("parameters", ()), *node.get("parameters", ()))]
            name = node["operationId"]
            assert name not in found, name
            found[name] = Documented(
                name, method.upper(), path, selector if behind else "", bool(fragment), tuple(parameters), node
            )
    return found


def resolved(node: Node) -> Node:
    """Return the node with references followed and `allOf` merged."""
    while "$ref" in node:
        node = at(node["$ref"])
    if "allOf" not in node:
        return node
    folded: dict[str, Any] = {}
    properties: dict[str, Any] = {}
    for part in (*map(resolved, node["allOf"]), {key: value for key, value in node.items() if key != "allOf"}):
        folded |= part
        properties |= part.get("properties", {})
    return folded | {"properties": properties}


def at(reference: str) -> Any:
    node = document()
    for step in reference.removeprefix("#/").split("/"):
        node = node[step]
    return node


def references(node: Any) -> Iterator[str]:
    if isinstance(node, dict):
        for key, value in node.items():
            if key == "$ref":
                yield value
            else:
                yield from references(value)
    elif isinstance(node, list):
        for value in node:
            yield from references(value)


def elements_documented(schema: Node) -> set[str]:
    """Return the paths of the schema's elements ("Buckets/Bucket/Name") and attributes ("Grantee/@type")."""
    return set(_below(resolved(schema), ""))


def _below(schema: Node, prefix: str) -> Iterator[str]:
    for name, each in schema.get("properties", {}).items():
        child = resolved(each)
        hints = child.get("xml", {})
        if child.get("writeOnly"):
            continue
        if hints.get("attribute"):
            yield f"{prefix}@{hints['name']}"
            continue
        place = prefix + name
        yield place
        if child.get("type") == "array":
            child = resolved(child["items"])
            if hints.get("wrapped"):
                place = f"{place}/{child['xml']['name']}"
                yield place
        yield from _below(child, place + "/")


def elements_sent(root: ET.Element) -> set[str]:
    """Return the paths of the elements and attributes in a document that the server sent."""
    return set(_within(root, ""))


def _within(element: ET.Element, prefix: str) -> Iterator[str]:
    for name in element.attrib:
        yield f"{prefix}@{local(name)}"
    for child in element:
        place = prefix + local(child.tag)
        yield place
        yield from _within(child, place + "/")


def local(name: str) -> str:
    return name.rpartition("}")[2]
