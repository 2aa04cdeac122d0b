"""Parses signed GET and HEAD requests quickly, by matching them against an earlier request.

A client that reads many objects sends nearly the same request each time. Only the target, timestamp and signature
differ. These values are extracted at known offsets, and the remaining bytes are compared with the earlier request in
one step.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from operator import itemgetter

from bleepstore.auth.parsed_signature import INVOCATION_ID
from bleepstore.auth.presigned_parser import SIGNATURE_CHARS
from bleepstore.s3.request import Headers
from bleepstore.s3.routing.routed import Routed, TemplateRouter
from bleepstore.server.http.head_cache import CachedHead
from bleepstore.server.http.parser import RequestHead
from bleepstore.util.frozen import new_tuple

LINE_MAX_CHARS = 2_048
MISMATCHES_MAX = 64

# A canonical path without escapes, optionally followed by a query of printable ASCII without "#".
_PLAIN_TARGET = re.compile(r"[A-Za-z0-9\-._~/]++(?:\?[!-\"$-~]*+)?").fullmatch
_PLAIN_ID = re.compile(r"[A-Za-z0-9\-._~/]++").fullmatch


class HeadTemplate:
    """The request line and headers of one signed GET or HEAD request, as a template for parsing similar requests."""

    __slots__ = (
        "_authorization", "_before_path", "_constants", "_date", "_head", "_id", "_length", "_router", "_signature",
        "_take_constants", "_values",
    )  # fmt: skip

    def __init__(self, section: str, head: RequestHead, router: TemplateRouter) -> None:
        """Build a template from one request, so that similar requests can be parsed by comparing them with it.

        `head` is the parsed request line and headers, and `section` is the raw text of the headers. The headers must
        include x-amz-date and Authorization.

        Raises: ValueError if a line has unusual whitespace or a header is repeated.
        """
        fields = list(head.fields)
        if "\r\n".join([f"{name}: {value}" for name, value in head.headers]) != section:
            raise ValueError("a header line has unusual whitespace")
        spans, start = {}, 0
        for number, (name, value) in enumerate(fields):
            start += len(name) + 2
            if name in spans:
                raise ValueError("a header is repeated")
            spans[name] = number, slice(start, start + len(value))
            start += len(value) + 2
        self._head, self._router = head, router
        self._values = [value for _, value in fields]
        self._length = len(section)
        self._before_path = f"{head.method} /"
        self._date = spans["x-amz-date"]
        self._id = spans.get(INVOCATION_ID)
        number, whole = spans["authorization"]
        self._signature = number, slice(whole.stop - SIGNATURE_CHARS, whole.stop)
        self._authorization = self._values[number][:-SIGNATURE_CHARS]
        end, slices = 0, []
        for _, hole in sorted(filter(None, (self._date, self._id, self._signature)), key=lambda each: each[1].start):
            slices.append(slice(end, hole.start))
            end = hole.stop
        self._take_constants = itemgetter(*slices, slice(end, None))
        self._constants = self._take_constants(section)

    def read(self, block: bytes) -> CachedHead | None:
        """Parse a request quickly by comparing it with this template.

        `block` is the raw request line and headers, without the final empty line. Return the parsed request and its
        route. Return None if the request does not match the template, in which case the caller must parse it in full.
        """
        line, _, section = block.decode("latin-1").partition("\r\n")
        if len(section) != self._length or self._take_constants(section) != self._constants:
            return None
        before = self._before_path
        target = line[len(before) - 1 : -9]
        if (
            not line.startswith(before)
            or not line.endswith(" HTTP/1.1")
            or len(line) > LINE_MAX_CHARS
            or not _PLAIN_TARGET(target)
        ):
            return None
        values = self._values.copy()
        number, span = self._date
        timestamp = values[number] = section[span]
        invocation_id = ""
        if self._id is not None:
            number, span = self._id
            invocation_id = values[number] = section[span]
            if not _PLAIN_ID(invocation_id):
                return None
        number, span = self._signature
        signature = section[span]
        if not (signature.isascii() and signature.isalnum()):
            return None
        values[number] = self._authorization + signature
        routed = self._router.route(target, timestamp, invocation_id, signature)
        if routed is None:
            return None
        like = self._head
        fields = like.fields.with_values(values)
        head = RequestHead(
            like.method, target, 1, like.names, None, False, like.expects_continue, like.keeps_alive, fields
        )
        return new_tuple(CachedHead, (head, routed))


class TemplateMatcher:
    """Keeps an earlier request as a template (`HeadTemplate`) for parsing similar requests quickly.

    Each connection has a matcher, and one more serves the first requests of all connections.

    A request that does not match the template can become the new template. However, if several clients share a
    matcher, most requests may not match, and building a template from each would be wasteful. The template is therefore
    replaced only at the 1st, 2nd, 4th, 8th … mismatch, but at least after every MISMATCHES_MAX.
    """

    __slots__ = ("_mismatches", "_template")

    def __init__(self) -> None:
        self._template: HeadTemplate | None = None
        self._mismatches = 0

    def read(self, block: bytes) -> CachedHead | None:
        """Parse a request's line and headers quickly, by comparing them with an earlier request (the template).

        Return the parsed request and its route, or None if there is no template or the request does not match it.
        """
        return None if self._template is None else self._template.read(block)

    def learn(
        self,
        block: bytes,
        head: RequestHead,
        routed: Routed,
        make_router: Callable[[Routed, Headers], TemplateRouter | None],
    ) -> None:
        """Report a request that had to be parsed in full. It may become the new template.

        `make_router` is `FastPath.template_router`, which builds the router for requests that match the new template.
        """
        if head.minor_version == 0 or "authorization" not in head.fields:
            return
        self._mismatches += 1
        if self._mismatches & (self._mismatches - 1) and self._mismatches % MISMATCHES_MAX:
            return
        router = make_router(routed, head.fields)
        if router is None:
            return
        try:
            self._template = HeadTemplate(block.decode("latin-1").partition("\r\n")[2], head, router)
        except ValueError:
            return
