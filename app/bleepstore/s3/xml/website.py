"""Read and render WebsiteConfiguration."""

from __future__ import annotations

from bleepstore.domain.config.website import Configuration, Redirect, Rule
from bleepstore.domain.errors import InvalidArgument, InvalidRequest, MalformedXML
from bleepstore.s3.xml.limits import CONFIGURATION_MAX_BYTES
from bleepstore.s3.xml.text import document, element, optional
from bleepstore.s3.xml.tree import Element, parse


def read_website(body: bytes) -> Configuration:
    """Read WebsiteConfiguration. The caller must validate the values with `domain.config.website.check`.

    Raises: MalformedXML, InvalidArgument, InvalidRequest.
    """
    root = parse(body, "WebsiteConfiguration", CONFIGURATION_MAX_BYTES)
    everything, index = root.child("RedirectAllRequestsTo"), root.child("IndexDocument")
    error, rules = root.child("ErrorDocument"), root.child("RoutingRules")
    if everything is not None:
        if not (index is error is rules is None):
            raise InvalidArgument(
                "RedirectAllRequestsTo cannot be provided in conjunction with other Routing Rules.",
                ArgumentName="RedirectAllRequestsTo",
                ArgumentValue="not null",
            )
        return Configuration(everything=Redirect(_filled(everything, "HostName"), everything.word("Protocol")))
    if index is None:
        raise InvalidArgument(
            "A value for IndexDocument Suffix must be provided if RedirectAllRequestsTo is empty",
            ArgumentName="IndexDocument",
            ArgumentValue="null",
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
    index = f"<IndexDocument>{element('Suffix', configuration.index_suffix)}</IndexDocument>"
    error = optional("Key", configuration.error_key)
    rules = "".join(f"<RoutingRule>{_condition(rule)}{_redirect('Redirect', rule.redirect)}</RoutingRule>"
                    for rule in configuration.rules)  # fmt: skip
    return document(
        "WebsiteConfiguration",
        index,
        error and f"<ErrorDocument>{error}</ErrorDocument>",
        rules and f"<RoutingRules>{rules}</RoutingRules>",
    )


def _condition(rule: Rule) -> str:
    given = _given(("KeyPrefixEquals", rule.key_prefix), ("HttpErrorCodeReturnedEquals", rule.error_status))
    return given and f"<Condition>{given}</Condition>"


def _redirect(name: str, redirect: Redirect) -> str:
    given = _given(
        ("HostName", redirect.host),
        ("HttpRedirectCode", redirect.status),
        ("Protocol", redirect.protocol),
        ("ReplaceKeyPrefixWith", redirect.key_prefix),
        ("ReplaceKeyWith", redirect.key),
    )
    return f"<{name}>{given}</{name}>"


def _given(*values: tuple[str, str | int | None]) -> str:
    """Render an XML element for each (name, value) pair whose value is not None.

    Empty strings are rendered too, because a redirect can replace a key prefix with an empty string.
    """
    return "".join(element(name, str(value)) for name, value in values if value is not None)
