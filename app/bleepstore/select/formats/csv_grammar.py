"""The definition of CSV, as regular expressions. Where DuckDB's faster parser accepts a text, the two must agree.

Python's `csv` module has neither comments nor arbitrary record delimiters, and applies escapes outside quotes too.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from bleepstore.domain.errors import CSVParsingError, OverMaxColumn
from bleepstore.select.formats.text import NEWLINES, BadRecord, line_end
from bleepstore.select.query import COLUMNS_MAX, RECORD_MAX_BYTES, CsvInput

LOOK_BACK_BYTES: Final = 4_096
_NEVER: Final = rb"(?!)"


class Grammar:
    def __init__(self, csv: CsvInput) -> None:
        dialect = csv.dialect
        self.quote, self._comment = dialect.quote.encode(), csv.comment.encode()
        self._ends = (b"\n", b"\r") if dialect.record in NEWLINES else (dialect.record.encode(),)
        field, escape = dialect.field.encode(), dialect.escape.encode()
        special = field + self.quote + escape + b"".join(self._ends)
        parts = {
            b"field": _any_of(field),
            b"quote": _any_of(self.quote),
            b"escape": _any_of(escape),
            b"end": line_end(dialect.record),
            b"space": _NEVER if b" " in special else b" ",
            b"comment": _any_of(self._comment) + _up_to(*self._ends),
            b"bare": _up_to(field, *self._ends),
            b"plain": _up_to(self.quote, escape),
            b"line_start": b"|".join([rb"\A", *(b"(?<=%s)" % re.escape(end) for end in self._ends)]),
            # An escape before any other character stands for itself.
            b"lone": _NEVER if escape == self.quote else _any_of(escape),
        }
        parts[b"open"] = b"(?:%(space)s)?%(quote)s" % parts
        parts[b"inside"] = b"%(plain)s(?:(?:%(escape)s(?:%(quote)s|%(escape)s)|%(lone)s)%(plain)s)*+" % parts
        self._ignored = re.compile(b"(?:%(end)s|%(comment)s)*+" % parts)
        self._field = re.compile(
            rb"(?:%(open)s(%(inside)s)%(quote)s(?:%(space)s)*|(?!%(open)s)(%(bare)s))(?:(%(field)s)|%(end)s|\Z)" % parts
        )
        self._escape, self._escaped = escape, re.compile(b"%(escape)s(%(quote)s|%(escape)s)" % parts)
        self._comment_or_quoted = re.compile(
            rb"(?:%(line_start)s)%(comment)s|(?:%(line_start)s|(?<=%(field)s))%(open)s%(inside)s(?:%(quote)s|(\Z))"
            % parts
        )
        # A single quote after an ordinary character closes a field, or is a part of an unquoted one.
        self._outside = re.compile(b"[^ %s]" % re.escape(special) + b"%(quote)s(?!%(quote)s)" % parts)

    def records(self, block: bytes, offset: int) -> Iterator[list[bytes]]:
        """Yield the fields of each record in a block that starts at `offset` of the text. Raises: BadRecord."""
        at = 0
        while (ignored := self._ignored.match(block, at)) and (start := ignored.end()) < len(block):
            fields, at, has_more = list[bytes](), start, True
            while has_more:
                found = self._field.match(block, at)
                if found is None:
                    reason = f"field {len(fields) + 1} has no closing quote, or has text after it"
                    raise BadRecord(CSVParsingError, offset + at, reason)
                if len(fields) == COLUMNS_MAX:
                    raise BadRecord(OverMaxColumn, offset + start, f"the record has more than {COLUMNS_MAX} fields")
                quoted, bare, delimiter = found.groups()
                if quoted and self._escape in quoted:
                    quoted = self._escaped.sub(rb"\1", quoted)
                fields.append(quoted or bare or b"")
                at, has_more = found.end(), bool(delimiter)
            if at - start > RECORD_MAX_BYTES:
                raise BadRecord.too_long(offset + start)
            yield fields

    def start_of(self, block: bytes, index: int) -> int:
        """Return the offset of a record in a valid block."""
        at = 0
        while (ignored := self._ignored.match(block, at)) and index:
            fields = self._field.finditer(block, ignored.end())
            at, index = next(found.end() for found in fields if not found[3]), index - 1
        return ignored.end() if ignored else at

    def may_have_comments(self, block: bytes) -> bool:
        comment = self._comment
        if not comment or comment not in block:
            return False
        return block.startswith(comment) or any(end in block and end + comment in block for end in self._ends)

    def ends_in_quotes(self, block: bytes) -> bool:
        """Return whether a block of lines ends inside a quoted field. Usually, only its last quotes are examined."""
        last = block.rfind(self.quote) if self.quote else -1
        if last < 0:
            return False
        stop = last + len(self.quote)
        outside = self._outside.search(block, max(0, last - LOOK_BACK_BYTES), stop)
        start = 0 if outside is None or self.may_have_comments(block) else outside.end()
        return any(found.lastindex for found in self._comment_or_quoted.finditer(block, start, stop))


def _any_of(*strings: bytes) -> bytes:
    return b"(?:%s)" % (b"|".join(re.escape(each) for each in strings if each) or _NEVER)


def _up_to(*strings: bytes) -> bytes:
    """Return a pattern for the longest text that contains none of the strings."""
    if all(len(each) == 1 for each in strings):
        return b"[^%s]*+" % re.escape(b"".join(strings))
    return rb"(?>(?s:.*?)(?=%s|\Z))" % _any_of(*strings)
