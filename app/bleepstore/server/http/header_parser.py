"""A strict parser for a request's header section. It returns names and values in the order received.

It rejects anything that two HTTP implementations might interpret differently: bare LF, folded lines, and whitespace
before a colon. Source: RFC 9112 section 5, RFC 9110 section 5.5.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from functools import lru_cache

from bleepstore.domain.errors import BadRequest, RequestHeaderSectionTooLarge, S3Error
from bleepstore.server.http.limits import WireLimits

# A header line: a name, a colon, then visible characters, whitespace and bytes above 127, which user metadata may
# contain. The quantifiers are possessive, so the match cannot backtrack.
_NAME = r"[0-9A-Za-z!#$%&'*+.^_`|~-]++"
FIELD_LINE = rf"(?:{_NAME}:[\t -~\x80-\xff]*+)"
_SECTION = re.compile(rf"{FIELD_LINE}(?:\r\n{FIELD_LINE})*+")

# A header line as almost every client writes it, with one space before the value and none after it.
_USUAL_LINE = rf"({_NAME}): ([!-~\x80-\xff][\t -~\x80-\xff]*+)(?<![\t ])"
USUAL_MAX = 24  # sections with up to this many headers are parsed with a single pattern


def parse_section(section: str, limits: WireLimits) -> tuple[tuple[str, ...], Sequence[str]]:
    """Return the header names and their trimmed values. Raises: BadRequest, RequestHeaderSectionTooLarge."""
    if len(section) > limits.header_section_max_bytes:
        raise section_too_large(limits)
    count = section.count("\r\n") + 1
    if count > limits.headers_max:
        raise RequestHeaderSectionTooLarge(f"A request may have at most {limits.headers_max} headers.")
    longest = limits.header_field_max_bytes
    if count <= USUAL_MAX and len(section) <= longest:
        usual = _usual_section(count)(section)
        if usual is not None:
            parts = usual.groups()
            return parts[::2], parts[1::2]
    if not _SECTION.fullmatch(section):
        raise _section_error(section)
    lines = section.split("\r\n")
    if len(section) > longest and max(map(len, lines)) > longest:
        raise RequestHeaderSectionTooLarge(f"A header may have at most {longest} bytes.")
    fields = [line.partition(":") for line in lines]
    return tuple([field[0] for field in fields]), [field[2].strip(" \t") for field in fields]


@lru_cache(maxsize=USUAL_MAX)
def _usual_section(count: int) -> Callable[[str], re.Match[str] | None]:
    """Return a regex match function for a section of exactly `count` header lines in the usual "Name: value" format.

    The groups of a match alternate between names and values.
    """
    return re.compile(r"\r\n".join([_USUAL_LINE] * count)).fullmatch


def _section_error(section: str) -> S3Error:
    """Return an error that describes the first fault in a malformed header section."""
    if section.count("\n") != section.count("\r\n") or section.count("\r") != section.count("\r\n"):
        return bare_line_end()
    for line in section.split("\r\n"):
        if line.startswith((" ", "\t")):
            return BadRequest("Folded header lines are not supported.")
        if not re.fullmatch(FIELD_LINE, line):
            break
    return BadRequest("A header line is malformed.")


def section_too_large(limits: WireLimits) -> S3Error:
    return RequestHeaderSectionTooLarge(f"The headers have more than {limits.header_section_max_bytes} bytes.")


def bare_line_end() -> S3Error:
    return BadRequest("Lines of a request end in CR LF.")
