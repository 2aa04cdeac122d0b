"""Searches the files of servers for bytes that should only be there encrypted."""

from __future__ import annotations

import base64
import re
import zlib
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from tests.support.data_files import paths_below

GZIP = re.compile(b"\x1f\x8b\x08")
COMMAND_MAX_BYTES = 1 << 20


def found_in_plain(folder: Path, bodies: Mapping[str, bytes]) -> set[str]:
    """Return the names of the bodies whose beginning is in any file, also as rqlite encodes and compresses commands."""
    starts = {name: body[:30] for name, body in bodies.items()}
    forms = {name: (start, start.hex().encode(), base64.b64encode(start)) for name, start in starts.items()}
    found = set()
    for path in paths_below(folder):
        with suppress(OSError):  # a directory, a socket, or a temporary file that is gone
            contents = [data := path.read_bytes()]
            for match in GZIP.finditer(data):
                with suppress(zlib.error):
                    packed = data[match.start() : match.start() + COMMAND_MAX_BYTES]
                    contents.append(zlib.decompressobj(31).decompress(packed, COMMAND_MAX_BYTES))
            found |= {name for name in forms if any(form in each for form in forms[name] for each in contents)}
    return found
