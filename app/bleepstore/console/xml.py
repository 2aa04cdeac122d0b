"""Builds the XML of the console's S3 requests."""

from __future__ import annotations

from lxml import etree

from bleepstore.console.errors import Failure
from bleepstore.domain.names import shown
from bleepstore.runtime import paced

Element = etree._Element


def build(name: str, /, **children: object) -> Element:
    """Return an element. A child is a text, a number, a dictionary of children, a list of those, or None for no child."""
    element = etree.Element(name)
    for tag, values in children.items():
        for value in paced(values) if isinstance(values, list) else [values]:
            if isinstance(value, dict):
                element.append(build(tag, **value))
            elif value is not None:
                try:
                    etree.SubElement(element, tag).text = str(value)
                except ValueError:
                    raise Failure(f'The text "{shown(str(value))}" must not contain control characters.') from None
    return element
