"""Divides a multipart body into its parts, in time that is linear in its length.

    preamble NL --boundary NL part NL --boundary NL part NL --boundary-- epilogue

NL is CR LF, or LF if the first boundary's line ends that way. Werkzeug's decoder is not used: it compiles two regular
expressions for each boundary, and appends a CR to a part if its input pauses just after a boundary.
Source: RFC 2046, section 5.1.1.
"""

from __future__ import annotations

import re

PADDING_MAX_BYTES = 64  # of white space between a boundary and the end of its line

_PADDING = rb"[ \t]{0,%d}+\r?" % PADDING_MAX_BYTES
# What follows a real boundary. The group matches if the input ends too early to tell.
_AFTER_BOUNDARY = re.compile(rb"(?:--|%b\n|(-|%b)\Z)" % (_PADDING, _PADDING))


class Parts:
    """An incremental decoder. The preamble counts as the first part."""

    def __init__(self, boundary: bytes) -> None:
        self.has_part_ended = False
        self._delimiter = b"\n--" + boundary
        self._held = b"\n"  # may be the start of a delimiter, or follows the part that has ended
        self._after_boundary = b""
        self._is_preamble = True

    def take(self, received: bytes | memoryview = b"") -> memoryview:
        """Add input, and return the next bytes of the current part. Call this only until `has_part_ended`."""
        data = self._held + received
        end, after = self._find_delimiter(data)
        if after is None or after[1] is not None:
            self._held = data[end:]
        else:
            self.has_part_ended, self._held = True, data[after.end() :]
            self._after_boundary = data[end + len(self._delimiter) : after.end()]
        return memoryview(data)[:end]

    def begin_next(self) -> bool:
        """Go on to the part after the one that has ended. Return False if there is none."""
        if self._is_preamble and self._after_boundary.endswith(b"\r\n"):
            self._delimiter = b"\r" + self._delimiter
        self.has_part_ended = self._is_preamble = False
        return self._after_boundary != b"--"

    def _find_delimiter(self, data: bytes) -> tuple[int, re.Match[bytes] | None]:
        """Return the first position at which a delimiter may begin, and the match of its end if that is in `data`."""
        delimiter = self._delimiter
        if (at := data.find(delimiter)) >= 0:
            if after := _AFTER_BOUNDARY.match(data, at + len(delimiter)):
                return at, after
            # The boundary is only the start of a line. A pattern is slow to compile, but skips any number of such lines.
            if after := re.compile(re.escape(delimiter) + _AFTER_BOUNDARY.pattern).search(data, at):
                return after.start(), after
        at = data.rfind(delimiter[0], -len(delimiter))
        return at if at >= 0 and delimiter.startswith(data[at:]) else len(data), None
