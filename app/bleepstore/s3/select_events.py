"""Encodes the results of S3 Select as an event stream. Source: "SelectObjectContent Response", AWS S3 API reference.

message: total length (4) | length of headers (4) | CRC32 so far (4) | headers | payload | CRC32 so far (4)
header:  length of name (1) | name | type (1) | length of value (2) | value
"""

from __future__ import annotations

import io
import logging
import struct
import zlib
from collections.abc import Generator, Iterable, Iterator, Mapping
from contextlib import closing
from itertools import chain
from typing import Final

from bleepstore.core.objects.blobs import OpenBody
from bleepstore.domain.errors import S3Error
from bleepstore.select.runner import Progress

_STRING_TYPE: Final = 7
_FRAMING_BYTES: Final = 16

log = logging.getLogger("bleepstore.select")


def stream(results: Generator[bytes | Progress], request_id: str, *, wants_progress: bool) -> Iterator[OpenBody]:
    """Yield a response's messages. An error before the first is raised; a later error becomes the final message."""
    with closing(results):
        first = next(results)
        try:
            for result in chain([first], results):
                yield OpenBody(_encode(result, wants_progress))
        except S3Error as error:
            # The request's own log entry has the status 200.
            level = logging.ERROR if error.status >= 500 else logging.INFO
            log.log(level, "select.failed", extra={"request_id": request_id, "code": error.code})
            yield OpenBody(
                _message({":message-type": "error", ":error-code": error.code, ":error-message": error.message})
            )


def decode(chunks: Iterable[bytes]) -> Iterator[tuple[dict[str, str], bytes]]:
    """Yield the headers and the payload of each message that `stream` has written in this process."""
    data = b""
    for chunk in chunks:
        data += chunk
        while len(data) >= _FRAMING_BYTES and len(data) >= (length := int.from_bytes(data[:4])):
            end = 12 + int.from_bytes(data[4:8])
            encoded, headers = io.BytesIO(data[12:end]), {}
            while name := encoded.read(int.from_bytes(encoded.read(1))):
                headers[name.decode()] = encoded.read(int.from_bytes(encoded.read(3)[1:])).decode()
            yield headers, data[end : length - 4]
            data = data[length:]


def _encode(result: bytes | Progress, wants_progress: bool) -> bytes:
    if isinstance(result, bytes):
        return _event("Records", "application/octet-stream", result)
    progress = _statistics("Progress", result) if wants_progress else b""
    if result.is_final:
        return progress + _statistics("Stats", result) + _event("End")
    return progress or _event("Cont")


def _statistics(name: str, progress: Progress) -> bytes:
    document = (
        f"<{name}><BytesScanned>{progress.scanned_bytes}</BytesScanned>"
        f"<BytesProcessed>{progress.processed_bytes}</BytesProcessed>"
        f"<BytesReturned>{progress.returned_bytes}</BytesReturned></{name}>"
    )
    return _event(name, "text/xml", document.encode())


def _event(name: str, content_type: str = "", payload: bytes = b"") -> bytes:
    return _message({":message-type": "event", ":event-type": name, ":content-type": content_type}, payload)


def _message(headers: Mapping[str, str], payload: bytes = b"") -> bytes:
    encoded = b"".join(_header(name.encode(), value.encode()) for name, value in headers.items() if value)
    prelude = struct.pack(">II", _FRAMING_BYTES + len(encoded) + len(payload), len(encoded))
    return _with_crc(_with_crc(prelude) + encoded + payload)


def _header(name: bytes, value: bytes) -> bytes:
    return bytes([len(name)]) + name + struct.pack(">BH", _STRING_TYPE, len(value)) + value


def _with_crc(data: bytes) -> bytes:
    return data + zlib.crc32(data).to_bytes(4)
