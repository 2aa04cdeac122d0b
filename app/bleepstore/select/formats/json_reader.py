"""Reads JSON. The path of the FROM clause is followed while reading, so a document may be far larger than memory."""

from __future__ import annotations

import codecs
import json
import re
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from itertools import count
from typing import Any, Final, NoReturn

from bleepstore.domain.errors import AmbiguousFieldName, JSONParsingError, OverMaxRecordSize
from bleepstore.select.formats import json_names
from bleepstore.select.formats.base import BadValue, Batch, Scan, Session, Source, batch_sizes
from bleepstore.select.formats.text import BadRecord, Text
from bleepstore.select.query import RECORD_MAX_BYTES, Query
from bleepstore.select.sql.statement import Name, Path, Statement, matches
from bleepstore.select.sql.tables import JsonTable

_MISSING: Final = "-"
_GROUP_CHARS: Final = 32 << 10
_NOT_SPACE: Final = re.compile(r"[^ \t\r\n]")


def batches(source: Source, query: Query, statement: Statement) -> Iterator[Batch]:
    place, first_record = "Record {} of the scan range" if query.scan_range else "Record {}", 1
    for block in _blocks(source, query, statement.path):
        if first_record == 1:
            _check_names(source, query, statement, block)
        yield partial(_scan, block, first_record, place)
        first_record += block.count(b"\n")


def _blocks(source: Source, query: Query, path: Path) -> Iterator[bytes]:
    """Yield at least one block, with a line for each record."""
    sizes = batch_sizes()
    block, size_bytes = bytearray(), next(sizes)
    for lines in _Parser(source, query).lines(path):
        # In valid JSON, a carriage return or a tab can only be white space.
        block += lines.replace("\r", "").replace("\t", "").encode() + b"\n"
        while len(block) >= size_bytes:
            end = block.index(b"\n", size_bytes - 1) + 1
            yield bytes(memoryview(block)[:end])
            block, size_bytes = block[end:], next(sizes)
    yield bytes(block)


def _check_names(source: Source, query: Query, statement: Statement, block: bytes) -> None:
    def read_all() -> Iterator[str]:
        parser = _Parser(Source(source.fetch, source.size_bytes), replace(query, scan_range=None))
        return (each for lines in parser.lines(statement.path) for each in lines.split("\n") if each != _MISSING)

    first = block.decode().split("\n", json_names.SAMPLE_RECORDS)[:-1]
    json_names.check(statement, [record for record in first if record != _MISSING], read_all)


def _scan(block: bytes, first_record: int, place: str, session: Session, scan: Scan) -> Iterator[Any]:
    """DuckDB reads the records as a CSV file with one column, because JSON has no way to write MISSING."""
    session.load(block)
    relation = (
        f"read_csv({session.path}, columns = {{c0: 'TEXT'}}, auto_detect = false, header = false, parallel = false, "
        f"delim = '\t', quote = '', escape = '', nullstr = '{_MISSING}')"
    )
    try:
        yield from scan(session, JsonTable(), relation)
    except BadValue as bad:
        raise bad.error(f"{place.format(first_record + bad.index)}: {bad.reason}.") from None


class _Parser:
    """Steps through the containers on a path, and leaves all other values to the `json` module."""

    def __init__(self, source: Source, query: Query) -> None:
        self._text = text = Text(source, query)
        text.enter_scan_range()
        self._read = text.read if query.scan_range is None else text.lines
        self._utf8 = codecs.getincrementaldecoder("utf-8")()
        self._decode = json.JSONDecoder(parse_constant=self._reject, parse_int=len, parse_float=len).raw_decode
        self._buffer, self._at, self._has_more = "", 0, True

    def lines(self, path: Path) -> Iterator[str]:
        """Yield the values at the path, below every top-level value, in groups with one line for each value.

        Raises: BadRecord.
        """
        try:
            while self._peek():
                yield from self._follow(path)
                while not path and (lines := self._plain_lines()):
                    yield lines
        except RecursionError:
            raise BadRecord(JSONParsingError, self._offset(), "the value is nested too deeply") from None

    def _plain_lines(self) -> str:
        """Consume buffered objects while each starts a line and is short and valid. This only saves time."""
        buffer, decode, records = self._buffer, self._decode, []
        at, stop = self._at, self._at + _GROUP_CHARS
        try:
            while at < stop and buffer.startswith("\n{", at):
                self._at = start = at + 1
                end = decode(buffer, start)[1]
                if end - start > RECORD_MAX_BYTES // 4:  # a character has up to four bytes
                    break
                records.append(buffer[start:end].replace("\n", ""))
                at = end
        except json.JSONDecodeError:
            pass  # the rest of the record may not have been read yet
        except BadRecord, RecursionError:
            if not records:  # otherwise the next call raises it, unless these records complete the result
                raise
        self._at = at
        return "\n".join(records)

    def _follow(self, path: Path) -> Iterator[str]:
        if not path:
            yield self._value().replace("\n", "")
            return
        step, is_found = path[0], False
        for key in self._children():
            if not matches(step, key):
                self._skip()
                continue
            if is_found and isinstance(step, Name):
                raise BadRecord(AmbiguousFieldName, self._offset(), f"{step.text} matches more than one attribute")
            is_found = True
            yield from self._follow(path[1:])
        if not is_found:
            yield _MISSING

    def _children(self) -> Iterator[str | int]:
        """Consume a value. Yield the key or index of each child, which the caller must then consume."""
        closing = {"{": "}", "[": "]"}.get(self._peek())
        if closing is None:
            self._value()
            return
        self._at += 1
        for index in count():
            if self._peek() == closing:
                self._at += 1
                return
            if index:
                self._expect(",")
            yield index if closing == "]" else self._key()

    def _key(self) -> str:
        if self._peek() != '"':
            raise BadRecord(JSONParsingError, self._offset(), "expecting a name in double quotes")
        key: str = json.loads(self._value())
        self._expect(":")
        return key

    def _skip(self) -> None:
        if self._short_value() is None:
            for _ in self._children():
                self._skip()

    def _value(self) -> str:
        value = self._short_value()
        if value is None:
            reason = "the record is longer than 1 MiB. Select its parts with a path, such as FROM S3Object[*][*]"
            raise BadRecord(OverMaxRecordSize, self._offset(), reason)
        return value

    def _short_value(self) -> str | None:
        """Consume a value and return its text. If it is too long for a record, consume nothing and return None."""
        self._peek()
        while self._has_more and len(self._buffer) - self._at <= 2 * RECORD_MAX_BYTES:
            self._fill()
        try:
            value = self._buffer[self._at : self._decode(self._buffer, self._at)[1]]
        except json.JSONDecodeError as error:
            if self._has_more and (error.pos - self._at > RECORD_MAX_BYTES or error.msg.startswith("Unterminated")):
                return None
            self._at = error.pos
            reason = re.sub("( starting)? at$", "", error.msg.lower())
            raise BadRecord(JSONParsingError, self._offset(), reason) from None
        if len(value.encode()) > RECORD_MAX_BYTES:
            return None
        self._at += len(value)
        return value

    def _expect(self, character: str) -> None:
        if self._peek() != character:
            raise BadRecord(JSONParsingError, self._offset(), f"expecting '{character}'")
        self._at += 1

    def _peek(self) -> str:
        """Skip white space, and return the next character, or "" at the end."""
        while not (found := _NOT_SPACE.search(self._buffer, self._at)):
            self._at = len(self._buffer)
            if not self._has_more:
                return ""
            self._fill()
        self._at = found.start()
        return found[0]

    def _fill(self) -> None:
        data = self._read(RECORD_MAX_BYTES)
        try:
            self._buffer = self._buffer[self._at :] + self._utf8.decode(data, final=not data)
        except UnicodeDecodeError as error:
            raise BadRecord.not_utf8(self._text.offset - len(error.object) + error.start) from None
        self._at, self._has_more = 0, bool(data)

    def _offset(self) -> int:
        return self._text.offset - len(self._utf8.getstate()[0]) - len(self._buffer[self._at :].encode())

    def _reject(self, constant: str) -> NoReturn:
        raise BadRecord(JSONParsingError, self._offset(), f"the record contains {constant}, which JSON does not allow")
