"""A strict parser for a request head: the request line, the headers, and the body framing that they declare.

The parser does no I/O. It rejects anything that two HTTP implementations might interpret differently, because behind a
proxy such a difference allows request smuggling. Strings are decoded as latin-1, one character per byte.

Source: RFC 9112 sections 2 to 7, RFC 9110 section 5.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from bleepstore.domain.errors import BadRequest, InvalidURI, MethodNotAllowed, S3NotImplemented
from bleepstore.s3.request import HeaderNames, Headers
from bleepstore.server.http.header_parser import bare_line_end, parse_section, section_too_large
from bleepstore.server.http.limits import WireLimits
from bleepstore.util.sized_cache import parsed_bytes, sized_cache

METHODS = frozenset({"GET", "HEAD", "PUT", "POST", "DELETE", "OPTIONS", "PATCH"})
CONTENT_LENGTH_MAX_DIGITS = 18

_ALLOW = (("Allow", "GET, HEAD, PUT, POST, DELETE"),)  # the methods of S3's operations

_METHOD = re.compile(r"[0-9A-Za-z!#$%&'*+.^_`|~-]{1,32}")
# Printable ASCII without "#": a fragment is never sent, and proxies disagree on what to do with one.
_TARGET = re.compile(r"[!-\"$-~]+")
# Accepts the usual request lines with one match; `parse_request_line` examines all others step by step.
_USUAL_LINE = re.compile(r"(GET|HEAD|PUT|POST|DELETE) (/[!-\"$-~]*+) HTTP/1\.([01])").fullmatch
_HOST = re.compile(r"[0-9A-Za-z.\-_~!$&'()*+;=:\[\]%]+")

NO_FIELDS = Headers([])


@dataclass(slots=True)
class RequestHead:
    """The parsed request line and headers of one request.

    `names` holds the header names as received, in order. `fields` is the `Headers` object in which the S3 code looks up
    their values. `content_length` is None if that header is absent. `keeps_alive` is True if the client wants to reuse
    the connection.
    """

    method: str
    target: str
    minor_version: int
    names: tuple[str, ...]
    content_length: int | None = None
    is_chunked: bool = False
    expects_continue: bool = False
    keeps_alive: bool = True
    fields: Headers = NO_FIELDS

    @property
    def headers(self) -> list[tuple[str, str]]:
        """The (name, value) pairs as received, in order and decoded as latin-1. Values are trimmed of whitespace."""
        return [(name, value) for name, (_, value) in zip(self.names, self.fields, strict=True)]


class HeadReader:
    """Parses the head (request line and headers) of each request on one connection.

    Clients often repeat their headers, so a header section that equals the previous one is not parsed again.
    """

    __slots__ = ("_limits", "_minor_version", "_parsed", "_section")

    def __init__(self, limits: WireLimits) -> None:
        self._limits = limits
        self._section = ""
        self._minor_version = -1
        self._parsed: RequestHead | None = None

    def read(self, block: bytes) -> RequestHead:
        """Parse a request line and its headers. `block` does not include the empty line that ends the headers.

        Raises: BadRequest, InvalidURI, MethodNotAllowed, RequestHeaderSectionTooLarge, S3NotImplemented.
        """
        line, _, section = block.decode("latin-1").partition("\r\n")
        method, target, minor_version = parse_request_line(line, self._limits)
        like = self._parsed
        if like is not None and section == self._section and minor_version == self._minor_version:
            return RequestHead(
                method, target, minor_version, like.names, like.content_length, like.is_chunked,
                like.expects_continue, like.keeps_alive, like.fields,
            )  # fmt: skip
        names, values = parse_section(section, self._limits) if section else ((), ())
        known = _known_names(names) if len(names) <= _KNOWN_NAMES_MAX else HeaderNames.of(names)
        head = RequestHead(method, target, minor_version, names)
        head.fields = Headers.of(known, values)
        _read_framing(head, known)
        self._parsed, self._section, self._minor_version = head, section, minor_version
        return head


# Unauthenticated clients can fill this cache, so long lists of names are not cached.
_KNOWN_NAMES_MAX = 24
_KNOWN_MAX_BYTES = 1 << 20
_known_names = sized_cache(_KNOWN_MAX_BYTES, lambda names: parsed_bytes(": ".join(names)))(HeaderNames.of)


def check_arriving(received: bytes, limits: WireLimits) -> None:
    """Reject a request whose headers are still arriving, if the data received so far is malformed or too long.

    Without this check, the server would wait until its timeout for the rest of a request that cannot become valid.
    `received` does not yet contain the empty line that ends the headers. Raises the same errors as `HeadReader.read`.
    """
    end = received.find(b"\n")
    if end < 0:
        if not _METHOD.match(received.decode("latin-1")) and received != b"\r":
            raise BadRequest("This is not an HTTP request.")
        _check_line_length(len(received), limits)
        return
    if received[end - 1 : end] != b"\r":
        raise bare_line_end()
    parse_request_line(received[: end - 1].decode("latin-1"), limits)
    if received.count(b"\n") != received.count(b"\r\n"):
        raise bare_line_end()
    if len(received) - end > limits.header_section_max_bytes:
        raise section_too_large(limits)


def parse_request_line(line: str, limits: WireLimits) -> tuple[str, str, int]:
    """Return (method, target, minor version). Raises: BadRequest, InvalidURI, MethodNotAllowed."""
    usual = _USUAL_LINE(line)
    if usual is not None and len(line) <= limits.request_line_max_bytes:
        method, target, minor_version = usual.groups()
        return method, target, 1 if minor_version == "1" else 0
    _check_line_length(len(line), limits)
    words = line.split(" ")
    if len(words) != 3 or not _METHOD.fullmatch(words[0]):
        raise BadRequest("The request line is malformed.")
    method, target, version = words
    if version not in ("HTTP/1.1", "HTTP/1.0"):
        raise BadRequest("This server speaks HTTP/1.1.")
    if method not in METHODS:
        raise MethodNotAllowed(headers=_ALLOW)
    if not _TARGET.fullmatch(target):
        raise InvalidURI
    _check_form(method, target)
    return method, target, int(version[-1])


def method_and_path(received: bytes) -> tuple[str, str]:
    """Return the method and path of a rejected request, for use in the error response.

    The request may be malformed or incomplete, so the result is a best effort.
    """
    words = received.lstrip(b"\r\n").partition(b"\r\n")[0].decode("latin-1").split(" ")
    if len(words) < 2 or not _METHOD.fullmatch(words[0]):
        return "", "/"
    path = words[1].partition("?")[0]
    return words[0], path if _TARGET.fullmatch(path) else "/"


def _check_form(method: str, target: str) -> None:
    """Check that the request target has one of the accepted forms (RFC 9112 section 3.2). Raises: InvalidURI.

    The accepted forms are a path ("/path?query", origin-form), a full http or https URL (absolute-form), and "*" in an
    OPTIONS request.
    """
    if target.startswith("/") or (target == "*" and method == "OPTIONS"):
        return
    if not target.lower().startswith(("http://", "https://")):
        raise InvalidURI


def _read_framing(head: RequestHead, names: HeaderNames) -> None:
    """Set the fields of `head` that describe how the body is delimited, such as `content_length` and `is_chunked`.

    Raises: BadRequest, S3NotImplemented.
    """
    fields = head.fields
    if names.are_unique and not names.may_frame:
        host = fields.get("host")
        _check_host([] if host is None else [host], head.minor_version)
        head.keeps_alive = head.minor_version == 1
        return
    hosts, lengths = fields.get_all("host"), fields.get_all("content-length")
    # Ignore Expect from HTTP/1.0 clients (RFC 9110 section 10.1.1). Also ignore unknown expectations: the RFC allows a
    # 417 response, but old clients send odd values and other servers accept them.
    expected = fields.get("expect")
    if expected is not None and head.minor_version == 1:
        head.expects_continue = "100-continue" in [value.lower() for value in fields.get_all("expect")]
    _check_host(hosts, head.minor_version)
    head.is_chunked = _is_chunked(fields.get_all("transfer-encoding"), head.minor_version)
    head.content_length = _content_length(lengths)
    if head.is_chunked and lengths:
        raise BadRequest("Content-Length and Transfer-Encoding exclude each other.")
    connection = fields.get("connection")
    if connection is None:
        head.keeps_alive = head.minor_version == 1
        return
    options = {option.strip(" \t") for option in connection.lower().split(",")}
    head.keeps_alive = "close" not in options and (head.minor_version == 1 or "keep-alive" in options)


def _check_host(hosts: list[str], minor_version: int) -> None:
    if len(hosts) > 1 or (not hosts and minor_version == 1):
        raise BadRequest("A request has exactly one Host header.")
    if hosts and not _HOST.fullmatch(hosts[0]):
        raise BadRequest("The Host header is malformed.")


def _content_length(values: list[str]) -> int | None:
    if not values:
        return None
    value = values[0]
    if len(values) > 1 or len(value) > CONTENT_LENGTH_MAX_DIGITS or not (value.isascii() and value.isdigit()):
        raise BadRequest("A request has at most one Content-Length, a decimal number.")
    return int(value)


def _is_chunked(values: list[str], minor_version: int) -> bool:
    if not values:
        return False
    coding = values[0].lower()
    if len(values) > 1 or minor_version == 0 or not coding or "chunked" in coding.split(",")[0:-1]:
        raise BadRequest("Transfer-Encoding is malformed.")
    if coding != "chunked":
        raise S3NotImplemented("The only transfer coding is chunked.")
    return True


def _check_line_length(length: int, limits: WireLimits) -> None:
    if length > limits.request_line_max_bytes:
        raise InvalidURI(f"The request line is longer than {limits.request_line_max_bytes} bytes.")
