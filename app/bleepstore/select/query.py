"""The parameters of a query."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

RECORD_MAX_BYTES: Final = 1 << 20  # in the input and in the result, as in AWS
COLUMNS_MAX: Final = 1_000
EXCEL_HINT: Final = ["sep=", ""]  # the fields of a line such as "sep=;" above the header, which names the delimiter
UTF_8: Final = "UTF-8"
UTF_16: Final = "UTF-16"
WINDOWS_1252: Final = "WINDOWS-1252"
CSV_ENCODINGS: Final = (UTF_8, UTF_16, WINDOWS_1252)  # those that Excel saves; AWS reads only the first


@dataclass(frozen=True, slots=True)
class Dialect:
    """The special characters of CSV. If `quote` is empty, fields are never quoted."""

    field: str = ","
    record: str = "\n"
    quote: str = '"'
    escape: str = '"'


@dataclass(frozen=True, slots=True)
class CsvInput:
    dialect: Dialect = Dialect()
    header: str = "NONE"  # or USE or IGNORE
    comment: str = "#"
    is_splittable: bool = True  # whether a scan range can find the start of a record
    encoding: str = UTF_8


@dataclass(frozen=True, slots=True)
class JsonInput:
    is_splittable: bool = True


@dataclass(frozen=True, slots=True)
class ParquetInput:
    is_splittable: bool = True


@dataclass(frozen=True, slots=True)
class CsvOutput:
    dialect: Dialect = Dialect()
    always_quotes: bool = False


@dataclass(frozen=True, slots=True)
class JsonOutput:
    record_delimiter: str = "\n"


@dataclass(frozen=True, slots=True)
class ScanRange:
    """A byte range as in HTTP: `end` is inclusive, and without `start` it is the length of a suffix."""

    start: int | None
    end: int | None

    def offsets(self, size_bytes: int) -> range:
        if self.start is None:
            return range(max(0, size_bytes - (self.end or 0)), size_bytes)
        return range(size_bytes)[self.start : None if self.end is None else self.end + 1]


@dataclass(frozen=True, slots=True)
class Query:
    expression: str
    input: CsvInput | JsonInput | ParquetInput
    output: CsvOutput | JsonOutput
    compression: str = "NONE"  # or GZIP or BZIP2
    scan_range: ScanRange | None = None
    wants_progress: bool = False
