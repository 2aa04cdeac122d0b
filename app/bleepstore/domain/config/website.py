"""A bucket's static website configuration and its redirect rules. Source: specs/websites.md."""

from __future__ import annotations

import json
from typing import Final, NamedTuple
from urllib.parse import quote

from bleepstore.domain.errors import InvalidArgument, InvalidRequest
from bleepstore.util.sized_cache import DOCUMENTS_MAX_BYTES, sized_cache

DOCUMENT: Final = "website"  # key in `Bucket.documents`; the value is written by `dump`
RULES_MAX: Final = 50
PROTOCOLS: Final = ("http", "https")
REDIRECT_CODES: Final = (301, 302, 303, 307, 308)

# Characters other than letters and digits that a URL path may contain unescaped (RFC 3986, section 3.3).
_SAFE_IN_PATH = "/~!$&'()*+,;=:@"
# The site's owner writes the replacement keys, which may contain a query, a fragment and percent escapes.
_SAFE_IN_REPLACEMENT = _SAFE_IN_PATH + "?#%"


class Redirect(NamedTuple):
    """The target of a redirect. Fields that are None keep the value from the request.

    `key_prefix` replaces the prefix that the rule matched, and `key` replaces the whole key. At most one of them is
    set.
    """

    host: str | None = None
    protocol: str | None = None
    status: int | None = None
    key_prefix: str | None = None
    key: str | None = None


class Rule(NamedTuple):
    """A website routing rule, which redirects requests for object keys that start with `key_prefix`.

    If the field `error_status` is set, the rule applies only when reading the object fails with that HTTP status.
    """

    redirect: Redirect
    key_prefix: str | None = None
    error_status: int | None = None


class Configuration(NamedTuple):
    """A bucket's website configuration.

    There are two kinds of site. One redirects all requests, and the field `everything` holds the redirect's target. The
    other serves objects, and the field `index_suffix` holds the name of its index document.
    """

    index_suffix: str = ""
    error_key: str | None = None
    rules: tuple[Rule, ...] = ()
    everything: Redirect | None = None

    def rule_for(self, key: str, error_status: int | None = None) -> Rule | None:
        """Return the first routing rule that matches `key` and `error_status`, or None.

        Before the object is read, pass None as `error_status`. If the read fails, pass the HTTP status of the error.
        """
        for rule in self.rules:
            if rule.error_status == error_status and key.startswith(rule.key_prefix or ""):
                return rule
        return None


class RequestedUrl(NamedTuple):
    """The URL that a client requested. `host` includes the port if the client sent one. `query` is as received."""

    protocol: str
    host: str
    key: str
    query: str = ""


def check(configuration: Configuration) -> None:
    """Validate a website configuration. Raises: InvalidArgument or InvalidRequest, mostly with AWS's messages."""
    if configuration.everything is not None:
        _check_redirect(configuration.everything)
        return
    suffix = configuration.index_suffix
    if not suffix or "/" in suffix:
        raise InvalidArgument.about("IndexDocument", suffix, "The IndexDocument Suffix is not well formed")
    rules = configuration.rules
    if len(rules) > RULES_MAX:
        raise InvalidRequest(
            f"{len(rules)} routing rules provided, "
            f"the number of routing rules in a website configuration is limited to {RULES_MAX}."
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
            "Invalid protocol, protocol can be http or https. "
            "If not defined the protocol will be selected automatically."
        )
    if redirect.status not in (None, *REDIRECT_CODES):
        raise InvalidRequest(
            f"The provided HTTP redirect code ({redirect.status}) is not valid. "
            "Valid codes are 301, 302, 303, 307 and 308."
        )
    if redirect.key is not None and redirect.key_prefix is not None:
        raise InvalidRequest("You can only define ReplaceKeyPrefix or ReplaceKey but not both.")
    host = redirect.host
    if host is not None and not (host and host.isascii() and host.isprintable() and " " not in host):
        raise InvalidRequest("A HostName must be ASCII without spaces. Write other names in their xn-- form.")


def location(redirect: Redirect, visited: RequestedUrl, matched_prefix: str = "") -> str:
    """Return the Location header of a redirect: a path, or an absolute URL if the redirect sets a host or protocol."""
    if redirect.key is not None:
        path = quote(redirect.key, safe=_SAFE_IN_REPLACEMENT)
    elif redirect.key_prefix is not None:
        rest = visited.key[len(matched_prefix) :]
        path = quote(redirect.key_prefix, safe=_SAFE_IN_REPLACEMENT) + quote(rest, safe=_SAFE_IN_PATH)
    else:
        path = quote(visited.key, safe=_SAFE_IN_PATH)
    path = _with_query("/" + path, visited.query)
    # A browser would read a path that starts with "//" as the name of another host.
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


@sized_cache(DOCUMENTS_MAX_BYTES)
def load(text: str) -> Configuration:
    """Parse the output of `dump`. Raises: ValueError or TypeError for any other input."""
    suffix, error_key, rules, everything = json.loads(text)
    return Configuration(
        suffix,
        error_key,
        tuple(Rule(Redirect(*redirect), *condition) for redirect, *condition in rules),
        None if everything is None else Redirect(*everything),
    )
