"""The endless response to `mc admin trace`: a line of JSON for each finished request, and a space while there is none.

Source: the requests that `mc` sends, and the responses of a running MinIO.
"""

from __future__ import annotations

import json
import re
import socket
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from typing import Any, Final
from urllib.parse import urlencode

from bleepstore import runtime
from bleepstore.admin.minio.call import BadRequest, Call
from bleepstore.admin.permissions import Permissions
from bleepstore.core.objects.blobs import OpenBody
from bleepstore.core.objects.read import Chunks
from bleepstore.domain.dates import iso_date
from bleepstore.domain.errors import S3Error, ServiceUnavailable
from bleepstore.domain.names import shown
from bleepstore.observe.terminal import printable
from bleepstore.s3.access.long_requests import Caller
from bleepstore.s3.parsing.body import RequestPayload
from bleepstore.s3.request import S3Request, S3Response
from bleepstore.watching.asking import Asker
from bleepstore.watching.following import POLL_EVERY_S, Follower, Record, ended
from bleepstore.watching.question import ACTION, Question

STOP_GRACE_S: Final = 1.0  # for a response to end in order once its worker stops
TYPE_S3, TYPE_NOTICE = 4, 1  # mc prints an entry of the second type without HTTP details

_HEADERS: Final = (("Content-Type", "text/event-stream"), ("Cache-Control", "no-cache"), ("X-Accel-Buffering", "no"))
_ALL: Final = frozenset({"s3", "internal", "storage", "os"})  # `--all` sets these, and more with each release of mc
_UNITS_MS: Final = {"ns": 1e-6, "us": 1e-3, "µs": 1e-3, "ms": 1, "s": 1e3, "m": 6e4, "h": 3.6e6}
_AMOUNT: Final = re.compile(r"([0-9]{1,18}(?:\.[0-9]{1,9})?)(ns|us|µs|ms|s|m|h)")


def respond(call: Call) -> S3Response:
    """Raises: BadRequest, SlowDown."""
    query = call.request.query
    types = {name for name in query if query.get(name) == "true"} - {"err"}
    others = ", ".join(map(shown, sorted(types - {"s3"})))
    notices = [f"BleepStore traces only the call type s3, and not {others}."] if others else []
    if others and not (types >= _ALL or "all" in types):
        # mc hides the message of an error response to this request. It prints an entry, and then fails at the end.
        return S3Response(200, list(_HEADERS), _lines([_notice(notices[0])]))
    if not types:
        raise BadRequest("The request names no call type. Add s3=true.")
    question = Question(errors=call.get("err") == "true", min_ms=_duration_ms(call.get("threshold")), headers=True)
    stream = _stream(call.request, question, notices)
    return S3Response(200, list(_HEADERS), Chunks(next(stream), stream))


def _duration_ms(text: str) -> float:
    """Parse a duration as Go writes it, such as 1m30.5s. Raises: BadRequest."""
    if _AMOUNT.sub("", text) not in ("", "0"):
        raise BadRequest(f"The threshold {shown(text)} is not a duration such as 5ms.")
    return sum(float(number) * _UNITS_MS[unit] for number, unit in _AMOUNT.findall(text))


def _stream(request: S3Request, question: Question, notices: list[str]) -> Iterator[OpenBody]:
    """The first step runs before the status is sent. A client that has left makes a later write fail."""
    store, caller, follower = request.store, Caller(request), Follower()
    ask = partial(store.features[Asker].ask, store, question._replace(watcher=follower.watcher))
    batch, is_over = follower.take(ask()), False

    def end_with_worker() -> None:
        """Break the connection of a client that does not read, because the write to it would delay the worker's exit."""
        while not (is_over or store.feed.is_stopping):
            runtime.sleep(POLL_EVERY_S)
        runtime.sleep(STOP_GRACE_S)
        if not is_over and isinstance(request.payload, RequestPayload):
            request.payload.hang_up()

    runtime.spawn(end_with_worker)
    try:
        while True:
            entries = [*map(_notice, notices + batch.notices), *map(_entry, runtime.paced(batch.requests))]
            yield OpenBody(_lines(entries) or b" ")
            runtime.sleep(0 if batch.has_more else POLL_EVERY_S)
            if store.feed.is_stopping:
                raise ServiceUnavailable("The server is stopping or reloading.")
            batch, notices = follower.take(ask()), []
            Permissions(replace(request, principal=caller.current())).require(ACTION)
    except S3Error as error:
        yield OpenBody(_lines([_notice(f"The trace ends here. {error.message}")]))
    finally:
        is_over = True


def _lines(entries: list[dict[str, Any]]) -> bytes:
    return "".join(f"{json.dumps(each)}\n" for each in runtime.paced(entries)).encode()


def _entry(record: Record) -> dict[str, Any]:
    """The caller and the error code have no fields, so they become headers, which mc shows and can filter by."""
    duration_ns, path, started = round(record["duration_ms"] * 1e6), printable(record["path"]), record["started"]
    sent = record["headers"] | {"x-bleepstore-user": record["user"], "x-bleepstore-access-key": record["access_key"]}
    answered = {
        "x-amz-request-id": record["request_id"],
        "x-bleepstore-error-code": record["code"],
        "x-bleepstore-broken-by": record["broken_by"],
    }
    request = {
        "time": started, "proto": "HTTP/1.1", "method": record["method"], "path": path,
        "rawquery": urlencode(record["query"]), "headers": _headers(sent), "client": record["client"] or "",
    }  # fmt: skip
    response = {"time": ended(record).isoformat(), "headers": _headers(answered), "statuscode": record["status"]}
    stats = {
        "inputbytes": record["received_bytes"],
        "outputbytes": record["sent_bytes"],
        "latency": duration_ns,
        "timetofirstbyte": round(record["first_byte_ms"] * 1e6),
    }
    return {
        "type": TYPE_S3, "nodename": record["node"], "funcname": f"s3.{record['operation']}", "time": started,
        "path": path, "dur": duration_ns, "bytes": record["received_bytes"] + record["sent_bytes"],
        "http": {"request": request, "response": response, "stats": stats},
    }  # fmt: skip


def _headers(values: dict[str, str | None]) -> dict[str, list[str]]:
    return {name.title(): [value] for name, value in values.items() if value}


def _notice(text: str) -> dict[str, Any]:
    return {
        "type": TYPE_NOTICE, "nodename": socket.gethostname(), "funcname": "bleepstore.Notice",
        "time": iso_date(runtime.now_ms()), "path": text, "dur": 0,
    }  # fmt: skip
