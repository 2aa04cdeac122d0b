"""Read and render CORSConfiguration."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from bleepstore.domain.config.cors import Rule
from bleepstore.domain.errors import MalformedXML
from bleepstore.domain.xml_text import document, element, given, nested, optional
from bleepstore.s3.xml.tree import Element, parse

_RULE_ELEMENTS = frozenset({"ID", "AllowedHeader", "AllowedMethod", "AllowedOrigin", "ExposeHeader", "MaxAgeSeconds"})
_MAX_AGE_MAX_S = 2_147_483_647


def read_cors(body: bytes) -> tuple[Rule, ...]:
    """Read CORSConfiguration, which must have at least one rule. Raises: MalformedXML."""
    root = parse(body, "CORSConfiguration")
    if not root.children or any(child.name != "CORSRule" for child in root.children):
        raise MalformedXML
    return tuple(map(_rule, root.children))


def _rule(rule: Element) -> Rule:
    if not _RULE_ELEMENTS.issuperset(child.name for child in rule.children):
        raise MalformedXML
    origins, methods = _texts(rule, "AllowedOrigin"), _texts(rule, "AllowedMethod")
    if not origins or not methods:
        raise MalformedXML
    return Rule(
        origins,
        methods,
        allowed_headers=_texts(rule, "AllowedHeader"),
        exposed_headers=_texts(rule, "ExposeHeader"),
        max_age_s=_max_age_s(rule.word("MaxAgeSeconds")),
        id=rule.word("ID"),
    )


def _texts(rule: Element, name: str) -> tuple[str, ...]:
    return tuple(child.text.strip() for child in rule.all(name))


def _max_age_s(text: str | None) -> int | None:
    if not text:
        return None
    if not (text.isascii() and text.isdigit() and len(text) <= 10 and int(text) <= _MAX_AGE_MAX_S):
        raise MalformedXML
    return int(text)


def cors_configuration(rules: Sequence[Rule]) -> bytes:
    return document("CORSConfiguration", *map(_shown, rules))


def _shown(rule: Rule) -> str:
    return nested(
        "CORSRule",
        optional("ID", rule.id),
        _all("AllowedHeader", rule.allowed_headers),
        _all("AllowedMethod", rule.methods),
        _all("AllowedOrigin", rule.origins),
        _all("ExposeHeader", rule.exposed_headers),
        given("MaxAgeSeconds", rule.max_age_s),
    )


def _all(name: str, texts: Iterable[str]) -> str:
    return "".join(element(name, text) for text in texts)
