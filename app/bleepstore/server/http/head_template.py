"""Parses signed GET and HEAD requests quickly, by matching them against an earlier request.

A client that reads many objects sends nearly the same request each time. Only the target, the signature and a few
headers differ (`VARYING_HEADERS`). These values are extracted, and the other lines are compared in one step.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from operator import itemgetter

from bleepstore.auth.canonical import CANONICAL_PATH
from bleepstore.auth.parsed_signature import VARYING_HEADERS
from bleepstore.auth.presigned_parser import SIGNATURE_CHARS
from bleepstore.s3.request import Headers
from bleepstore.s3.routing.routed import Routed, TemplateRouter
from bleepstore.server.http.head_cache import CachedHead
from bleepstore.server.http.parser import RequestHead
from bleepstore.util.frozen import new_tuple

HEAD_MAX_BYTES = 6_144  # below every limit of the full parser
MISMATCHES_MAX = 64
SHARED_MAX = 64

# A request line with a canonical path, optionally followed by a query of printable ASCII without "#".
_PLAIN_LINE = re.compile(rf"(GET|HEAD) (/{CANONICAL_PATH}(?:\?[!-\"$-~]*+)?) HTTP/1\.1").fullmatch
_PLAIN_VALUE = re.compile(r"[!-~]++(?: [!-~]++)*+").fullmatch  # neither parsing nor signing changes its whitespace

MakeRouter = Callable[[Routed, Headers], TemplateRouter | None]  # FastPath.template_router


class HeadTemplate:
    """The request line and headers of one signed GET or HEAD request, as a template for parsing similar requests."""

    __slots__ = ("_constants", "_head", "_router", "_signed", "_take_constants", "_values", "_varying")

    def __init__(self, lines: list[str], head: RequestHead, router: TemplateRouter) -> None:
        """Build a template from a request's raw `lines` and their parsed form. It must have an Authorization header.

        Raises: ValueError if a line has unusual whitespace or a header is repeated.
        """
        if [f"{name}: {value}" for name, value in head.headers] != lines[1:]:
            raise ValueError("a header line has unusual whitespace")
        if len(head.fields.values) != len(head.names):
            raise ValueError("a header is repeated")
        self._head, self._router = head, router
        self._values = [value for _, value in head.fields]
        numbers = {name: number for number, (name, _) in enumerate(head.fields)}
        # For each header that may differ: its number, and the beginning of its line, which may not.
        self._varying = [
            (number, f"{head.names[number]}: ") for name, number in numbers.items() if name in VARYING_HEADERS
        ]
        number = numbers["authorization"]
        self._signed = number, lines[number + 1][:-SIGNATURE_CHARS], self._values[number][:-SIGNATURE_CHARS]
        others = {*numbers.values()} - {number, *dict(self._varying)}
        self._take_constants = itemgetter(*sorted(each + 1 for each in others))
        self._constants = self._take_constants(lines)

    def read(self, lines: list[str]) -> CachedHead | None:
        """Return the parsed request and its route, or None if its lines do not match the template."""
        like, values = self._head, self._values.copy()
        if len(lines) != len(values) + 1 or self._take_constants(lines) != self._constants:
            return None
        if (first := _PLAIN_LINE(lines[0])) is None or first[1] != like.method:
            return None
        for number, beginning in self._varying:
            line = lines[number + 1]
            value = values[number] = line.removeprefix(beginning)
            if value == line or not _PLAIN_VALUE(value):
                return None
        number, beginning, before_signature = self._signed
        line = lines[number + 1]
        signature = line[-SIGNATURE_CHARS:]
        if line[:-SIGNATURE_CHARS] != beginning or not (signature.isascii() and signature.isalnum()):
            return None
        values[number] = before_signature + signature
        target, fields = first[2], like.fields.with_values(values)
        if (routed := self._router.route(target, fields, signature)) is None:
            return None
        head = RequestHead(
            like.method, target, 1, like.names, like.content_length, False, like.expects_continue, like.keeps_alive,
            fields,
        )  # fmt: skip
        return new_tuple(CachedHead, (head, routed))


class SharedTemplates:
    """A worker's templates, for new connections and for those that mix several kinds of request."""

    __slots__ = ("by_shape", "mismatches")

    def __init__(self) -> None:
        self.by_shape: dict[tuple[int, int, bytes], HeadTemplate] = {}
        self.mismatches = 0


class TemplateMatcher:
    """Finds the template for each request of one connection: the one that matched last, or a shared one.

    Building a template costs as much as a request, and some clients never repeat themselves. A template is therefore
    built only at the connection's 2nd, 4th, 8th … mismatch, and at every MISMATCHES_MAX of the worker.
    """

    __slots__ = ("_last", "_mismatches", "_shared")

    def __init__(self, shared: SharedTemplates) -> None:
        self._shared = shared
        self._last: HeadTemplate | None = None
        self._mismatches = 0

    def read(self, block: bytes) -> CachedHead | None:
        """Return the parsed request and its route, or None if the caller must parse the request in full.

        `block` is the raw request line and headers, without the final empty line.
        """
        last = self._last
        if len(block) > HEAD_MAX_BYTES:
            return None
        if last is not None and (read := last.read(_lines(block))) is not None:
            return read
        shared = self._shared.by_shape.get(_shape(block)) if self._shared.by_shape else None
        if shared is None or shared is last or (read := shared.read(_lines(block))) is None:
            return None
        self._last = shared
        return read

    def learn(self, block: bytes, head: RequestHead, routed: Routed, make_router: MakeRouter) -> None:
        """Report a request that had to be parsed in full. It may become a template."""
        if head.minor_version == 0 or "authorization" not in head.fields.values or len(block) > HEAD_MAX_BYTES:
            return
        shared = self._shared
        self._mismatches += 1
        shared.mismatches += 1
        is_due = self._mismatches.bit_count() == 1 < self._mismatches or shared.mismatches % MISMATCHES_MAX == 0
        if not is_due or (router := make_router(routed, head.fields)) is None:
            return
        try:
            self._last = HeadTemplate(_lines(block), head, router)
        except ValueError:
            return
        if len(shared.by_shape) >= SHARED_MAX:
            shared.by_shape.clear()
        shared.by_shape[_shape(block)] = self._last


def _lines(block: bytes) -> list[str]:
    return block.decode("latin-1").split("\r\n")


def _shape(block: bytes) -> tuple[int, int, bytes]:
    """Tell kinds of request apart by their method, their number of lines, their signer and their signed headers."""
    start = block.find(b" Credential=")
    return block[0], block.count(b"\n"), block[start : block.find(b"Signature=", start)]
