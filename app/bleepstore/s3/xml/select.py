"""Parses the request body of SelectObjectContent."""

from __future__ import annotations

import re
from typing import Final

from bleepstore.domain import errors
from bleepstore.s3.xml.tree import Element, parse
from bleepstore.select.query import (
    CSV_ENCODINGS,
    UTF_8,
    CsvInput,
    CsvOutput,
    Dialect,
    JsonInput,
    JsonOutput,
    ParquetInput,
    Query,
    ScanRange,
)

REQUEST_MAX_BYTES: Final = 1 << 20
EXPRESSION_MAX_BYTES: Final = 256 << 10

_RECORD_DELIMITER: Final = re.compile(rb"<RecordDelimiter>[^<]{1,16}<")


def read_select(document: bytes) -> Query:
    """Raises: MalformedXML, and the errors of S3 Select for invalid parameters."""
    # Some SDKs do not escape a carriage return, which an XML parser would turn into a line feed.
    document = _RECORD_DELIMITER.sub(lambda found: found[0].replace(b"\r", b"&#13;"), document, count=2)
    # AWS's reference uses both names.
    name = "SelectRequest" if b"<SelectRequest" in document else "SelectObjectContentRequest"
    root = parse(document, name, REQUEST_MAX_BYTES, max_text=REQUEST_MAX_BYTES)
    expression = _required(root, "Expression").text
    if len(expression.encode()) > EXPRESSION_MAX_BYTES:
        raise errors.ExpressionTooLong
    _required(root, "ExpressionType")
    _choice(root, "ExpressionType", errors.InvalidExpressionType, "SQL")
    source, progress = _required(root, "InputSerialization"), root.child("RequestProgress")
    query = Query(
        expression,
        _input(_format(source, "CSV", "JSON", "Parquet")),
        _output(_format(_required(root, "OutputSerialization"), "CSV", "JSON")),
        _choice(source, "CompressionType", errors.InvalidCompressionFormat, "NONE", "GZIP", "BZIP2"),
        _scan_range(root.child("ScanRange")),
        wants_progress=progress is not None and _flag(progress, "Enabled"),
    )
    if query.compression != "NONE" and isinstance(query.input, ParquetInput):
        raise errors.InvalidCompressionFormat("CompressionType must be NONE for Parquet.")
    if query.scan_range is not None and (query.compression != "NONE" or not query.input.is_splittable):
        raise errors.UnsupportedScanRangeInput(
            "ScanRange cannot be combined with compression, AllowQuotedRecordDelimiter, an Encoding other than UTF-8, "
            "or the JSON type DOCUMENT."
        )
    return query


def _format(parent: Element, *names: str) -> Element:
    found = [child for child in parent.children if child.name in names]
    if len(found) != 1:
        error = errors.ObjectSerializationConflict if found else errors.MissingRequiredParameter
        raise error(f"{parent.name} must have exactly one of {', '.join(names)}.")
    return found[0]


def _input(element: Element) -> CsvInput | JsonInput | ParquetInput:
    if element.name == "Parquet":
        return ParquetInput()
    if element.name == "JSON":
        return JsonInput(is_splittable=_choice(element, "Type", errors.InvalidJsonType, "DOCUMENT", "LINES") == "LINES")
    dialect = _dialect(element)
    if dialect.field in dialect.quote + dialect.escape or {dialect.field, dialect.quote} & set(dialect.record + "\r\n"):
        raise errors.InvalidRequestParameter(
            "FieldDelimiter and QuoteCharacter must differ from each other, from RecordDelimiter and from line ends."
        )
    encoding = _choice(element, "Encoding", errors.InvalidRequestParameter, *CSV_ENCODINGS)
    return CsvInput(
        dialect,
        _choice(element, "FileHeaderInfo", errors.InvalidFileHeaderInfo, "NONE", "USE", "IGNORE"),
        _characters(element, "Comments", "#"),
        is_splittable=not _flag(element, "AllowQuotedRecordDelimiter") and encoding == UTF_8,
        encoding=encoding,
    )


def _output(element: Element) -> CsvOutput | JsonOutput:
    if element.name == "JSON":
        return JsonOutput(_dialect(element).record)
    quoting = _choice(element, "QuoteFields", errors.InvalidQuoteFields, "ASNEEDED", "ALWAYS")
    return CsvOutput(_dialect(element), always_quotes=quoting == "ALWAYS")


def _dialect(element: Element) -> Dialect:
    quote = _characters(element, "QuoteCharacter", '"')
    return Dialect(
        field=_characters(element, "FieldDelimiter") or ",",
        record=_characters(element, "RecordDelimiter", length_max=2) or "\n",
        quote=quote,
        escape=quote and (_characters(element, "QuoteEscapeCharacter") or quote),
    )


def _scan_range(element: Element | None) -> ScanRange | None:
    if element is None:
        return None
    words = element.word("Start"), element.word("End")
    if any(words) and all(re.fullmatch("[0-9]{0,19}", word or "") for word in words):
        start, end = (int(word) if word else None for word in words)
        if start is None or end is None or start <= end:
            return ScanRange(start, end)
    raise errors.InvalidRequestParameter("ScanRange needs Start, End or both, with 0 <= Start <= End.")


def _required(parent: Element, name: str) -> Element:
    child = parent.child(name)
    if child is None:
        raise errors.MissingRequiredParameter(f"The request has no {name}.")
    return child


def _choice(parent: Element, name: str, error: type[errors.S3Error], *choices: str) -> str:
    """Return an enumerated value in upper case. The first choice is the default."""
    word = (parent.word(name) or choices[0]).upper()
    if word not in choices:
        raise error(f"{name} must be {' or '.join(choices)}.")
    return word


def _flag(parent: Element, name: str) -> bool:
    return _choice(parent, name, errors.InvalidRequestParameter, "FALSE", "TRUE") == "TRUE"


def _characters(parent: Element, name: str, default: str = "", length_max: int = 1) -> str:
    child = parent.child(name)
    if child is None:
        return default
    if re.fullmatch(r"(\\[nrt])+", child.text):
        raise errors.InvalidRequestParameter(f"{name} is the text {child.text}. Send the control character itself.")
    if len(child.text) > length_max:
        raise errors.InvalidRequestParameter(f"{name} has {len(child.text)} characters, but the limit is {length_max}.")
    return child.text
