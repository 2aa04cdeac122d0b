"""A bucket's website configuration, and what it says about a request. Source: specs/websites.md."""

from __future__ import annotations

import json
from typing import Final, NamedTuple
from urllib.parse import quote

from bleepstore.domain.errors import InvalidArgument, InvalidRequest

DOCUMENT: Final = "website"  # kind of the bucket's document, as `dump` writes it
RULES_MAX: Final = 50
PROTOCOLS: Final = ("http", "https")
REDIRECT_CODES: Final = (301, 302, 303, 307, 308)

# What a path may hold unescaped besides letters and digits (RFC 3986 section 3.3).
_OF_PATHS = "/~!$&'()*+,;=:@"
# A replacement is written by the site's owner. It may have a query or a fragment, and escapes of its own.
_OF_REPLACEMENTS = _OF_PATHS + "?#%"


class Redirect(NamedTuple):
    """Where a request is sent instead. None stands for what the request itself has.

    A configuration never has both `key_prefix` and `key`, which replace the prefix of the rule's condition, or the key.
    """

    host: str | None = None
    protocol: str | None = None
    status: int | None = None
    key_prefix: str | None = None
    key: str | None = None


class Rule(NamedTuple):
    """A redirect for keys that begin with `key_prefix`. With `error_status`, only if reading the key gives that status."""

    redirect: Redirect
    key_prefix: str | None = None
    error_status: int | None = None


class Configuration(NamedTuple):
    """Either `everything` is set, which redirects all requests, or `index_suffix` and perhaps the others."""

    index_suffix: str = ""
    error_key: str | None = None
    rules: tuple[Rule, ...] = ()
    everything: Redirect | None = None

    def rule_for(self, key: str, error_status: int | None = None) -> Rule | None:
        """Return the first rule for a key that is about to be read, or for one whose reading gave `error_status`."""
        for rule in self.rules:
            if rule.error_status == error_status and key.startswith(rule.key_prefix or ""):
                return rule
        return None


class Visited(NamedTuple):
    """The address that a client asked for. `host` has the port if the client named one; `query` is as received."""

    protocol: str
    host: str
    key: str
    query: str = ""


def check(configuration: Configuration) -> None:
    """Raises: InvalidArgument, InvalidRequest, with AWS's messages where it has some."""
    if configuration.everything is not None:
        _check_redirect(configuration.everything)
        return
    suffix = configuration.index_suffix
    if not suffix or "/" in suffix:
        raise InvalidArgument(
            "The IndexDocument Suffix is not well formed", ArgumentName="IndexDocument", ArgumentValue=suffix
        )
    rules = configuration.rules
    if len(rules) > RULES_MAX:
        raise InvalidRequest(
            f"{len(rules)} routing rules provided, the number of routing rules in a website configuration is limited to "
            f"{RULES_MAX}."
        )
    for rule in rules:
        if rule.error_status is not None and not 400 <= rule.error_status <= 599:
            raise InvalidRequest(
                f"The provided HTTP error code ({rule.error_status}) is not valid. Valid codes are 4XX or 5XX."
            )
        _check_redirect(rule.redirect)


def _check_redirect(redirect: Redirect) -> None:
    if redirect.protocol not in (None, *PROTOCOLS):
        raise InvalidRequest(
            "Invalid protocol, protocol can be http or https. If not defined the protocol will be selected automatically."
        )
    if redirect.status not in (None, *REDIRECT_CODES):
        raise InvalidRequest(
            f"The provided HTTP redirect code ({redirect.status}) is not valid. Valid codes are 301, 302, 303, 307 and 308."
        )
    if redirect.key is not None and redirect.key_prefix is not None:
        raise InvalidRequest("You can only define ReplaceKeyPrefix or ReplaceKey but not both.")
    host = redirect.host
    if host is not None and not (host and host.isascii() and host.isprintable() and " " not in host):
        raise InvalidRequest("A HostName has ASCII characters without blanks; write other names in their xn-- form.")


def location(redirect: Redirect, visited: Visited, matched_prefix: str = "") -> str:
    """Return the value of the Location header: a path, or a whole URL if host or protocol differ from the request's."""
    if redirect.key is not None:
        path = quote(redirect.key, safe=_OF_REPLACEMENTS)
    elif redirect.key_prefix is not None:
        rest = visited.key[len(matched_prefix) :]
        path = quote(redirect.key_prefix, safe=_OF_REPLACEMENTS) + quote(rest, safe=_OF_PATHS)
    else:
        path = quote(visited.key, safe=_OF_PATHS)
    path = _with_query("/" + path, visited.query)
    # A path that begins with "//" would name another host.
    if redirect.host is None and redirect.protocol is None and not path.startswith("//"):
        return path
    return f"{redirect.protocol or visited.protocol}://{redirect.host or visited.host}{path}"


def _with_query(path: str, query: str) -> str:
    if not query:
        return path
    before, mark, fragment = path.partition("#")
    return f"{before}{'&' if '?' in before else '?'}{query}{mark}{fragment}"


def dump(configuration: Configuration) -> str:
    return json.dumps(configuration, separators=(",", ":"))


def load(text: str) -> Configuration:
    """Raises: ValueError, TypeError for a text that `dump` has not written."""
    suffix, error_key, rules, everything = json.loads(text)
    return Configuration(
        suffix,
        error_key,
        tuple(Rule(Redirect(*redirect), *condition) for redirect, *condition in rules),
        None if everything is None else Redirect(*everything),
    )


__all__ = [
    "DOCUMENT",
    "PROTOCOLS",
    "REDIRECT_CODES",
    "RULES_MAX",
    "Configuration",
    "Redirect",
    "Rule",
    "Visited",
    "check",
    "dump",
    "load",
    "location",
]
