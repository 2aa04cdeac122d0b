"""The delimiter and the quote of a CSV object, which its preview and its queries share."""

from __future__ import annotations

import csv
import re
from typing import Final, NamedTuple

from bleepstore.console import forms
from bleepstore.console.errors import Failure

# If several delimiters fit, the first wins. Commas come last, because text and numbers have them too.
DELIMITERS: Final = {"tab": "\t", "semicolon": ";", "bar": "|", "comma": ","}
QUOTES: Final = {"double": '"', "single": "'", "none": ""}
SAMPLE_LINES_MAX: Final = 2_000

_QUOTED_FIELD: Final = re.compile(r'(?<![^,;\t|\r\n]) ?"(?:[^"]|"")*+"')
_EXCEL_HINT: Final = re.compile(r"\s*sep=([,;\t|])[\r\n]")


class Dialect(NamedTuple):
    """Keys of DELIMITERS and QUOTES."""

    delimiter: str = "comma"
    quote: str = "double"

    @property
    def characters(self) -> tuple[str, str]:
        return DELIMITERS[self.delimiter], QUOTES[self.quote]


def requested() -> Dialect | None:
    """Return the dialect that the request names, if it names one. Raises: Failure."""
    chosen = {name: value for name in Dialect._fields if (value := forms.text(name))}
    dialect = Dialect(**chosen)
    if dialect.delimiter not in DELIMITERS or dialect.quote not in QUOTES:
        raise Failure(
            f"The delimiter must be one of {', '.join(DELIMITERS)}, and the quote one of {', '.join(QUOTES)}."
        )
    return dialect if chosen else None


def detected(text: str, is_cut: bool) -> Dialect:
    """Return the most likely dialect of an object's beginning."""
    hint = _EXCEL_HINT.match(text)
    delimiter = hint[1] if hint else _sniffed(text, is_cut)
    return Dialect(next(name for name, each in DELIMITERS.items() if each == delimiter))


def _sniffed(text: str, is_cut: bool) -> str:
    # With quotes, the sniffer would count the delimiters inside fields, and could take quadratic time.
    plain = re.sub("[\"']", "", _QUOTED_FIELD.sub("", text))
    lines = re.split("[\r\n]+", plain)[: -1 if is_cut else None][:SAMPLE_LINES_MAX] or [plain]
    sniffer = csv.Sniffer()
    sniffer.preferred = [*DELIMITERS.values()]
    try:
        return sniffer.sniff("\n".join(lines), "".join(DELIMITERS.values())).delimiter
    except csv.Error:  # the rows differ in length, or there is one column
        counts = {each: sum(each in line for line in lines) for each in sniffer.preferred}
        return max(counts, key=counts.__getitem__) if any(counts.values()) else ","
