"""The audit log: one JSON line for every request to any API, and for every object that such a line does not name.

    {"time": "…", "request_id": "…", "remote_address": "…", "principal": "ann", "access_key": "…", "method": "PUT",
     "operation": "PutObject", "bucket": "b", "key": "a.txt", "status": 200, "bytes_in": 5, "bytes_out": 0, "ms": 1.2}

All lines except those of requests have an `event`. They contain names, but never headers or query strings.
Source: docs/operate/audit.md.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache
from typing import Final, Protocol

from bleepstore.domain.errors import AccessDenied
from bleepstore.domain.object_records import ObjectRecord
from bleepstore.domain.principals import Principal
from bleepstore.observe.logging import BUCKET_CHARS_MAX, FinishedRequest, failure, json_field, timestamp
from bleepstore.runtime import paced

Destination = Callable[[bytes], None]  # takes one line, and neither waits nor fails

_uncached: Final = json_field.__wrapped__


class Caller(Protocol):
    request_id: str
    remote_address: str
    principal: Principal


class AuditLog:
    def __init__(self, destinations: Sequence[Destination]) -> None:
        self.destinations = destinations

    def request(self, request: FinishedRequest, seconds: float) -> None:
        """This is a single f-string, because it runs for every request."""
        principal = request.principal
        recurring = _recurring(
            request.remote_address, principal.name, principal.access_key, request.via, request.method,
            request.operation, request.bucket[:BUCKET_CHARS_MAX],
        )  # fmt: skip
        self._write(
            f'{{"time": "{timestamp()}", "request_id": "{request.request_id}"{recurring}'
            f"{_uncached('key', request.key)}{request.version_id and _version(request.version_id, request.delete_marker)}"
            f', "status": {request.status}{request.code and failure(_uncached, request.code, request.denial)}'
            f', "bytes_in": {request.bytes_in}, "bytes_out": {request.bytes_out}, "ms": {seconds * 1_000:.3f}'
            f"{request.broken_by and json_field('broken_by', request.broken_by)}}}\n"
        )

    def objects(
        self, event: str, operation: str, bucket: str, records: Iterable[ObjectRecord], by: Caller | None, via: str
    ) -> None:
        """Write a line for each object. `by` is None if the server or a command has acted by itself."""
        who = ("", "", "") if by is None else (by.remote_address, by.principal.name, by.principal.access_key)
        shared = _uncached("request_id", by.request_id if by else "") + _recurring(*who, via, "", operation, bucket)
        for each in paced(records):
            error, size_bytes = each.error, each.size_bytes
            marker = each.marker_id and ("removed" if each.version_id else "created")
            denial = error.explained if isinstance(error, AccessDenied) else None
            self._write(
                f'{{"time": "{timestamp()}", "event": "{event}"{shared}{_uncached("key", each.key)}'
                f"{_version(each.version_id or each.marker_id or '', marker or '')}{json_field('rule', each.rule)}"
                f"{'' if size_bytes is None else f', "size": {size_bytes}'}"
                f', "status": {each.status(event)}{failure(_uncached, error.code, denial) if error else ""}}}\n'
            )

    def event(self, **fields: str) -> None:
        """Write a line about something other than a request or an object."""
        self._write(f'{{"time": "{timestamp()}"{"".join(map(_uncached, fields, fields.values()))}}}\n')

    def _write(self, text: str) -> None:
        line = text.encode()
        for write in self.destinations:
            write(line)


@lru_cache(maxsize=256)
def _recurring(*values: str) -> str:
    names = ("remote_address", "principal", "access_key", "via", "method", "operation", "bucket")
    return "".join(map(_uncached, names, values))


def _version(version_id: str, delete_marker: str) -> str:
    return _uncached("version_id", version_id) + json_field("delete_marker", delete_marker)
