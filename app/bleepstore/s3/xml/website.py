"""Read and render WebsiteConfiguration."""

from __future__ import annotations

from bleepstore.domain.config.website import Configuration, Redirect, Rule
from bleepstore.domain.errors import InvalidArgument, InvalidRequest, MalformedXML
from bleepstore.domain.xml_text import document, element, given, nested, optional
from bleepstore.s3.xml.tree import Element, parse


def read_website(body: bytes) -> Configuration:
    """Read WebsiteConfiguration. The caller must validate the values with `domain.config.website.check`.

    Raises: MalformedXML, InvalidArgument, InvalidRequest.
    """
    root = parse(body, "WebsiteConfiguration")
    everything, index = root.child("RedirectAllRequestsTo"), root.child("IndexDocument")
    error, rules = root.child("ErrorDocument"), root.child("RoutingRules")
    if everything is not None:
        if not (index is error is rules is None):
            raise InvalidArgument.about(
                "RedirectAllRequestsTo",
                "not null",
                "RedirectAllRequestsTo cannot be provided in conjunction with other Routing Rules.",
            )
        return Configuration(everything=Redirect(_filled(everything, "HostName"), everything.word("Protocol")))
    if index is None:
        raise InvalidArgument.about(
            "IndexDocument",
            "null",
            "A value for IndexDocument Suffix must be provided if RedirectAllRequestsTo is empty",
        )
    return Configuration(
        index.require("Suffix").text,
        None if error is None else _filled(error, "Key"),
        () if rules is None else tuple(_rule(rule) for rule in _some(rules, "RoutingRule")),
    )


def _rule(rule: Element) -> Rule:
    redirect, condition = rule.require("Redirect"), rule.child("Condition")
    if not redirect.children:
        raise MalformedXML
    read = Redirect(
        redirect.word("HostName"),
        redirect.word("Protocol"),
        _status(redirect, "HttpRedirectCode"),
        _text(redirect, "ReplaceKeyPrefixWith"),
        _text(redirect, "ReplaceKeyWith"),
    )
    if condition is None:
        return Rule(read)
    prefix, status = _text(condition, "KeyPrefixEquals"), _status(condition, "HttpErrorCodeReturnedEquals")
    if prefix is None and status is None:
        raise InvalidRequest(
            "Condition cannot be empty. To redirect all requests without a condition, "
            "the condition element shouldn't be present."
        )
    return Rule(read, prefix, status)


def _some(parent: Element, name: str) -> list[Element]:
    found = parent.all(name)
    if not found:
        raise MalformedXML
    return found


def _text(parent: Element, name: str) -> str | None:
    child = parent.child(name)
    return None if child is None else child.text


def _filled(parent: Element, name: str) -> str:
    text = parent.require(name).text
    if not text:
        raise MalformedXML
    return text


def _status(parent: Element, name: str) -> int | None:
    text = parent.word(name)
    if text is None:
        return None
    if not (text.isascii() and text.isdigit() and len(text) == 3):
        raise MalformedXML
    return int(text)


def website_configuration(configuration: Configuration) -> bytes:
    if configuration.everything is not None:
        return document("WebsiteConfiguration", _redirect("RedirectAllRequestsTo", configuration.everything))
    return document(
        "WebsiteConfiguration",
        nested("IndexDocument", element("Suffix", configuration.index_suffix)),
        nested("ErrorDocument", optional("Key", configuration.error_key)),
        nested("RoutingRules", *map(_shown_rule, configuration.rules)),
    )


def _shown_rule(rule: Rule) -> str:
    condition = given("KeyPrefixEquals", rule.key_prefix) + given("HttpErrorCodeReturnedEquals", rule.error_status)
    return nested("RoutingRule", nested("Condition", condition), _redirect("Redirect", rule.redirect))


def _redirect(name: str, redirect: Redirect) -> str:
    # An empty string is rendered too, because a redirect can replace a key prefix with it.
    parts = (
        given("HostName", redirect.host)
        + given("HttpRedirectCode", redirect.status)
        + given("Protocol", redirect.protocol)
        + given("ReplaceKeyPrefixWith", redirect.key_prefix)
        + given("ReplaceKeyWith", redirect.key)
    )
    return f"<{name}>{parts}</{name}>"
