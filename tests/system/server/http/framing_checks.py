"""Requests that the HTTP layer must reject, and the checks of its error responses."""

from __future__ import annotations

import re
from xml.etree import ElementTree as ET

from tests.system.server.conftest import AppServer
from tests.system.server.wire import Answer

SMUGGLED = b"GET /smuggled HTTP/1.1\r\nHost: localhost\r\n\r\n"
CHUNKED = b"Transfer-Encoding: chunked"


def put(*headers: bytes, body: bytes = b"") -> bytes:
    return b"\r\n".join([b"PUT /b/k HTTP/1.1", b"Host: localhost", *headers, b"", b""]) + body


def head(*lines: bytes) -> bytes:
    return b"\r\n".join([*lines, b"", b""])


# Name -> (bytes sent, status, S3 code). Each case closes the connection, so nothing after it is read as a request.
REFUSED = {
    # The request line
    "no request line": (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", 400, "BadRequest"),
    "garbage": (b"\x00\x01\x02\x03", 400, "BadRequest"),
    "one word": (head(b"GET", b"Host: localhost"), 400, "BadRequest"),
    "HTTP/0.9": (b"GET /\r\n", 400, "BadRequest"),
    "four words": (head(b"GET / x HTTP/1.1", b"Host: localhost"), 400, "BadRequest"),
    "two blanks": (head(b"GET  / HTTP/1.1", b"Host: localhost"), 400, "BadRequest"),
    "tab for a blank": (head(b"GET\t/\tHTTP/1.1", b"Host: localhost"), 400, "BadRequest"),
    "blank before the method": (head(b" GET / HTTP/1.1", b"Host: localhost"), 400, "BadRequest"),
    "blank behind the version": (head(b"GET / HTTP/1.1 ", b"Host: localhost"), 400, "BadRequest"),
    "HTTP/2 preface": (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 400, "BadRequest"),
    "HTTP/1.2": (head(b"GET / HTTP/1.2", b"Host: localhost"), 400, "BadRequest"),
    "HTTP/11": (head(b"GET / HTTP/11", b"Host: localhost"), 400, "BadRequest"),
    "http/1.1": (head(b"GET / http/1.1", b"Host: localhost"), 400, "BadRequest"),
    "a method's bytes": (head(b"G\xc3\x89T / HTTP/1.1", b"Host: localhost"), 400, "BadRequest"),
    "a method's length": (head(b"G" * 33 + b" / HTTP/1.1", b"Host: localhost"), 400, "BadRequest"),
    "lower-case method": (head(b"get / HTTP/1.1", b"Host: localhost"), 405, "MethodNotAllowed"),
    "TRACE": (head(b"TRACE / HTTP/1.1", b"Host: localhost"), 405, "MethodNotAllowed"),
    "CONNECT": (head(b"CONNECT a:1 HTTP/1.1", b"Host: localhost"), 405, "MethodNotAllowed"),
    "target without a slash": (head(b"GET b/k HTTP/1.1", b"Host: localhost"), 400, "InvalidURI"),
    "asterisk of GET": (head(b"GET * HTTP/1.1", b"Host: localhost"), 400, "InvalidURI"),
    "other scheme": (head(b"GET ftp://h/b HTTP/1.1", b"Host: localhost"), 400, "InvalidURI"),
    "raw UTF-8 target": (head(b"GET /b/\xc3\xa9 HTTP/1.1", b"Host: localhost"), 400, "InvalidURI"),
    "control in the target": (head(b"GET /b/\x0b HTTP/1.1", b"Host: localhost"), 400, "InvalidURI"),
    "fragment": (head(b"GET /b/k#x HTTP/1.1", b"Host: localhost"), 400, "InvalidURI"),
    "long request line": (head(b"GET /" + b"k" * 8190 + b" HTTP/1.1", b"Host: localhost"), 400, "InvalidURI"),
    "endless request line": (b"GET /" + b"k" * 20_000, 400, "InvalidURI"),
    "10,000 parameters": (
        head(b"GET /?" + b"&".join(b"p%d=1" % n for n in range(10_000)) + b" HTTP/1.1", b"Host: localhost"),
        400, "InvalidURI",
    ),
    # Lines
    "bare LF": (b"GET / HTTP/1.1\nHost: localhost\n\n", 400, "BadRequest"),
    "bare LF in the headers": (b"GET / HTTP/1.1\r\nHost: localhost\nX: y\r\n\r\n", 400, "BadRequest"),
    "bare LF at the end": (b"GET / HTTP/1.1\r\nHost: localhost\n\n", 400, "BadRequest"),
    "bare CR in a value": (head(b"GET / HTTP/1.1", b"Host: localhost", b"X: a\rContent-Length: 5"), 400, "BadRequest"),
    "bare CR in a name": (head(b"GET / HTTP/1.1", b"Host: localhost", b"X\r: a"), 400, "BadRequest"),
    "folded line": (put(b"X: a", b" b"), 400, "BadRequest"),
    "folded with a tab": (put(b"X: a", b"\tb"), 400, "BadRequest"),
    "folded first line": (head(b"GET / HTTP/1.1", b" Host: localhost"), 400, "BadRequest"),
    "blank before the colon": (put(b"Content-Length : 0"), 400, "BadRequest"),
    "tab before the colon": (put(b"Content-Length\t: 0"), 400, "BadRequest"),
    "no colon": (put(b"Content-Length 5"), 400, "BadRequest"),
    "no name": (put(b": x"), 400, "BadRequest"),
    "NUL in a value": (put(b"X: a\x00b"), 400, "BadRequest"),
    "NUL in a name": (put(b"X\x00: a"), 400, "BadRequest"),
    "DEL in a value": (put(b"X: a\x7fb"), 400, "BadRequest"),
    "byte above 127 in a name": (put(b"X\xe9: a"), 400, "BadRequest"),
    # Host
    "no Host": (head(b"GET / HTTP/1.1", b"X: y"), 400, "BadRequest"),
    "no header at all": (head(b"GET / HTTP/1.1"), 400, "BadRequest"),
    "two Hosts": (put(b"Host: localhost"), 400, "BadRequest"),
    "two unlike Hosts": (put(b"host: evil"), 400, "BadRequest"),
    "empty Host": (head(b"GET / HTTP/1.1", b"Host:"), 400, "BadRequest"),
    "Host with a path": (head(b"GET / HTTP/1.1", b"Host: localhost/evil"), 400, "BadRequest"),
    "Host with user": (head(b"GET / HTTP/1.1", b"Host: a@b"), 400, "BadRequest"),
    "list of Hosts": (head(b"GET / HTTP/1.1", b"Host: a, b"), 400, "BadRequest"),
    # Length
    "repeated Content-Length": (put(b"Content-Length: 3", b"Content-Length: 3", body=b"abc"), 400, "BadRequest"),
    "unlike Content-Lengths": (put(b"Content-Length: 3", b"Content-Length: 40", body=b"abc"), 400, "BadRequest"),
    "list of Content-Lengths": (put(b"Content-Length: 3, 3", body=b"abc"), 400, "BadRequest"),
    "signed Content-Length": (put(b"Content-Length: +3", body=b"abc"), 400, "BadRequest"),
    "negative Content-Length": (put(b"Content-Length: -1"), 400, "BadRequest"),
    "hexadecimal Content-Length": (put(b"Content-Length: 0x3", body=b"abc"), 400, "BadRequest"),
    "Content-Length with a blank": (put(b"Content-Length: 3 3", body=b"abc"), 400, "BadRequest"),
    "empty Content-Length": (put(b"Content-Length:"), 400, "BadRequest"),
    "Content-Length in other digits": (put("Content-Length: ３".encode(), body=b"abc"), 400, "BadRequest"),
    "superscript Content-Length": (put(b"Content-Length: \xb2", body=b"ab"), 400, "BadRequest"),
    "enormous Content-Length": (put(b"Content-Length: 9223372036854775808"), 400, "BadRequest"),
    # Transfer codings
    "length and chunked": (put(b"Content-Length: 4", CHUNKED, body=b"0\r\n\r\n"), 400, "BadRequest"),
    "chunked and length": (put(CHUNKED, b"Content-Length: 4", body=b"0\r\n\r\n"), 400, "BadRequest"),
    "chunked twice": (put(CHUNKED, CHUNKED, body=b"0\r\n\r\n"), 400, "BadRequest"),
    "chunked, chunked": (put(b"Transfer-Encoding: chunked,chunked", body=b"0\r\n\r\n"), 400, "BadRequest"),
    "chunked, identity": (put(b"Transfer-Encoding: chunked, identity", body=b"0\r\n\r\n"), 400, "BadRequest"),
    "empty coding": (put(b"Transfer-Encoding:", body=b"0\r\n\r\n"), 400, "BadRequest"),
    "chunked of HTTP/1.0": (
        head(b"PUT /b/k HTTP/1.0", b"Host: localhost", CHUNKED) + b"0\r\n\r\n", 400, "BadRequest",
    ),
    "gzip, chunked": (put(b"Transfer-Encoding: gzip, chunked", body=b"0\r\n\r\n"), 501, "NotImplemented"),
    "identity": (put(b"Transfer-Encoding: identity"), 501, "NotImplemented"),
    "xchunked": (put(b"Transfer-Encoding: xchunked", body=b"0\r\n\r\n"), 501, "NotImplemented"),
    "quoted chunked": (put(b'Transfer-Encoding: "chunked"', body=b"0\r\n\r\n"), 501, "NotImplemented"),
    "chunked behind a vertical tab": (put(b"Transfer-Encoding: \x0bchunked", body=b"0\r\n\r\n"), 400, "BadRequest"),
    # Sizes
    "long header": (put(b"X: " + b"a" * 8190), 400, "RequestHeaderSectionTooLarge"),
    "201 headers": (put(*[b"X: y"] * 200), 400, "RequestHeaderSectionTooLarge"),
    "10,000 headers": (put(*[b"X-%d: y" % n for n in range(10_000)]), 400, "RequestHeaderSectionTooLarge"),
    "large section": (put(*[b"X: " + b"a" * 8000] * 5), 400, "RequestHeaderSectionTooLarge"),
    "endless section": (
        b"GET / HTTP/1.1\r\nHost: a\r\n" + b"X: %b\r\n" % (b"a" * 1000) * 60, 400, "RequestHeaderSectionTooLarge",
    ),
}  # fmt: skip
# Malformed chunked bodies, which are sent after a valid request head.
BROKEN_CHUNKS = {
    "no size": b"\r\nabc\r\n0\r\n\r\n",
    "not hexadecimal": b"g\r\nabc\r\n0\r\n\r\n",
    "0x": b"0x3\r\nabc\r\n0\r\n\r\n",
    "signed": b"+3\r\nabc\r\n0\r\n\r\n",
    "blank in front": b" 3\r\nabc\r\n0\r\n\r\n",
    "blank behind": b"3 \r\nabc\r\n0\r\n\r\n",
    "underscore": b"1_0\r\nabcdefghijklmnop\r\n0\r\n\r\n",
    "seventeen digits": b"00000000000000003\r\nabc\r\n0\r\n\r\n",
    "far too large": b"FFFFFFFFFFFFFFFF\r\nabc",
    "bare LF behind the size": b"3\nabc\r\n0\r\n\r\n",
    "bare LF in an extension": b"3;a\nb\r\nabc\r\n0\r\n\r\n",
    "bare CR in an extension": b"3;a\rb\r\nabc\r\n0\r\n\r\n",
    "endless extension": b"3;" + b"a" * 2_000 + b"\r\nabc\r\n0\r\n\r\n",
    "shorter than its size": b"4\r\nabc\r\n0\r\n\r\n",
    "longer than its size": b"2\r\nabc\r\n0\r\n\r\n",
    "bare LF behind a chunk": b"3\r\nabc\n0\r\n\r\n",
    "bad trailer": b"3\r\nabc\r\n0\r\nno colon\r\n\r\n",
    "folded trailer": b"3\r\nabc\r\n0\r\nX: a\r\n b\r\n\r\n",
    "endless trailers": b"3\r\nabc\r\n0\r\n" + b"X: yyyyyyyyyyyyyyy\r\n" * 1_000,
}


def assert_refused(server: AppServer, name: str) -> None:
    sent, status, code = REFUSED[name]
    with server.wire() as wire:
        wire.send(sent + SMUGGLED)
        answer = wire.answer()
        assert (answer.status, answer.code) == (status, code)
        check_refusal(answer)
        assert wire.is_closed()


def check_refusal(answer: Answer) -> None:
    """Check the headers and XML of an error response that the HTTP layer generates itself."""
    assert answer.header("content-type") == "application/xml"
    assert answer.header("connection") == "close"
    assert answer.header("server") == "BleepStore"
    assert answer.header("date")
    document = ET.fromstring(answer.body)
    assert document.tag == "Error"
    assert [each.tag for each in document] == ["Code", "Message", "Resource", "RequestId", "HostId"]
    request_id = document.findtext("RequestId") or ""
    assert re.fullmatch("[0-9A-F]{16}", request_id)
    assert answer.header("x-amz-request-id") == request_id
    assert answer.header("x-amz-id-2") == document.findtext("HostId")
