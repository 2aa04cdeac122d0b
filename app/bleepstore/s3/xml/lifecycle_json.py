"""Converts a file of lifecycle rules in JSON to the XML elements that a client would send for it.

`aws s3api` and `mc ilm rule import` both read such files. As for `mc`, a null is a field that is not set. A value of the
wrong type, or a condition that `mc` would drop, is rejected, because the stored rule could delete more than its preview.
"""

from __future__ import annotations

import json
from typing import Final

from bleepstore.domain.config.lifecycle import ALL_CLASSES, BY_CLASS, naming_rule
from bleepstore.domain.errors import MalformedXML
from bleepstore.s3.xml.tree import Element

_ROOT: Final = "LifecycleConfiguration"
_SMALL_OBJECTS: Final = "TransitionDefaultMinimumObjectSize"
# For each list, by its parent and its name, the name of the repeated XML element.
_LISTS: Final = {
    (_ROOT, "Rules"): "Rule",
    ("Rule", "Transitions"): "Transition",
    ("Rule", "NoncurrentVersionTransitions"): "NoncurrentVersionTransition",
    ("And", "Tags"): "Tag",
}
_OBJECTS: Final = frozenset(
    {_ROOT, *_LISTS.values(), "Filter", "And", "Expiration", "NoncurrentVersionExpiration",
     "AbortIncompleteMultipartUpload"}
)  # fmt: skip
_STRINGS: Final = frozenset({"ID", "Prefix", "Key", "Value", "StorageClass"})


def as_xml(text: str) -> tuple[Element, str]:
    """Return the LifecycleConfiguration element, and the setting for small objects. Raises: MalformedXML, ValueError."""
    try:
        root = _element(_ROOT, json.loads(text, object_pairs_hook=tuple))  # pairs, so that a repeated name shows
    except RecursionError:
        raise ValueError("the JSON is nested too deeply") from None
    small_objects = root.word(_SMALL_OBJECTS) or ALL_CLASSES
    if small_objects not in (ALL_CLASSES, BY_CLASS):
        raise MalformedXML(f"{_SMALL_OBJECTS} must be {ALL_CLASSES} or {BY_CLASS}.")
    return root, small_objects


def _element(name: str, value: object) -> Element:
    node = Element(name, "")
    if name not in _OBJECTS:
        node.text = _text(name, value)
        return node
    if not isinstance(value, tuple):
        raise MalformedXML(f"{name} must be an object.")
    seen = set()
    for field, content in value:
        if field in seen:
            raise MalformedXML(f"{field} is given twice in {name}.")
        seen.add(field)
        if content is not None:
            _add(node, field, content)
    return node


def _add(parent: Element, field: str, content: object) -> None:
    if (parent.name, field) == ("And", "Tag"):
        raise MalformedXML("And has a list of Tags, not a Tag.")
    if (name := _LISTS.get((parent.name, field))) is None:
        parent.add(_element(field, content))
    elif not isinstance(content, list):
        raise MalformedXML(f"{field} must be a list.")
    elif name == "Rule":
        for number, each in enumerate(content, 1):
            rule_id = dict(each).get("ID") if isinstance(each, tuple) else None
            with naming_rule(number, rule_id if isinstance(rule_id, str) else ""):
                parent.add(_element(name, each))
    else:
        for each in content:
            parent.add(_element(name, each))


def _text(name: str, value: object) -> str:
    """Return the text of a field. The XML reader rejects an unknown field, and a wrong number, date or word."""
    if name in _STRINGS and not isinstance(value, str):
        raise MalformedXML(f"{name} must be a string.")
    if (name, value) in (("Key", ""), ("ObjectSizeLessThan", 0)):
        raise MalformedXML(f"{name} must not be {json.dumps(value)}. Some clients drop such a condition.")
    return value if isinstance(value, str) else json.dumps(value)
