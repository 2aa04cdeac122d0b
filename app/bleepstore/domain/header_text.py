"""Text in the values of headers. A *raw* value has one character for each byte, as it is received and stored."""

from __future__ import annotations

from contextlib import suppress
from itertools import chain, repeat


def text_of(raw: str) -> str:
    """Read a raw value as UTF-8, or failing that as Latin-1."""
    try:
        return raw.encode("latin-1").decode()
    except UnicodeError:
        return raw


def in_ascii(raw: str) -> str:
    """Return a user metadata value as AWS sends it: RFC 2047-encoded if it is not ASCII.

    For example, a value that the client sent as "café" is returned as "=?UTF-8?b?Y2Fmw6k=?=".
    """
    if raw.isascii():
        return raw
    from email.charset import Charset  # rarely needed

    # `email.header.Header` has these line lengths, but takes U+0085, U+2028 and U+2029 for line breaks and drops them.
    words = Charset("utf-8").header_encode_lines(text_of(raw), chain([78], repeat(77)))
    return " ".join(filter(None, words)).replace("=?utf-8?", "=?UTF-8?")  # upper case, as on AWS


def from_ascii(sent: str) -> str:
    """Undo `in_ascii`, and return the raw value. A value that `in_ascii` cannot have encoded is returned as it is."""
    if sent.startswith("=?UTF-8?"):
        from email.errors import HeaderParseError
        from email.header import decode_header

        with suppress(HeaderParseError, ValueError):
            ((data, _),) = decode_header(sent)  # adjacent words with one character set come as one
            if isinstance(data, bytes) and in_ascii(raw := data.decode("latin-1")) == sent:
                return raw
    return sent
