"""Structured logging: one line per event on standard error, as text or JSON.

    2026-02-22T12:00:00.000Z info request.finished request_id=4442587FB7D0A2F9 operation=PutObject bucket=b key=a.txt …
    {"time": "2026-02-22T12:00:00.000Z", "level": "info", "event": "request.finished", "request_id": …}

`request_log` is an optimised logger for the one event that every request logs. Everything else uses the standard
library, with the event's name as the message and its fields in `extra`:

    logging.getLogger("bleepstore.core").info("sweep.finished", extra={"deleted": 3})

Client input is escaped, so an object key cannot inject a line, a field or a terminal colour code. Query strings and
headers are never logged, and a signature that has strayed into another value is masked.
"""

from __future__ import annotations

import json
import logging
import os
import re
import select
import time
from collections.abc import Callable, Iterable
from functools import lru_cache
from typing import IO, TYPE_CHECKING, Protocol

from bleepstore import runtime
from bleepstore.util import signatures
from bleepstore.util.logins import masked_in

if TYPE_CHECKING:
    from bleepstore.domain.errors import Denial
    from bleepstore.domain.principals import Principal

ROOT_LOGGER = "bleepstore"
TEXT_CHARS_MAX = 1_024  # longer field values are truncated
BUCKET_CHARS_MAX = 128  # longer bucket names are truncated; valid names are always shorter

_LEVELS = {"debug": logging.DEBUG, "info": logging.INFO, "warning": logging.WARNING, "error": logging.ERROR}
_STANDARD = frozenset(vars(logging.makeLogRecord({}))) | {"message", "asctime", "taskName"}
_encode = json.JSONEncoder(ensure_ascii=True, separators=(", ", ": "), default=str).encode
# Matches most keys: plain ASCII that needs no quoting, masking or truncation.
_PLAIN_KEY = re.compile(rf"[!#$&-<>-~]{{1,{TEXT_CHARS_MAX}}}").fullmatch
_UNDERLINES = re.compile(r"^ +[~^]+\n", re.MULTILINE)  # in tracebacks

Field = tuple[str, object]


class FinishedRequest(Protocol):
    """The fields of a finished request that the logs and traces record."""

    request_id: str
    method: str
    operation: str
    bucket: str
    key: str
    status: int
    code: str  # the S3 error code, or ""
    bytes_in: int
    bytes_out: int
    principal: Principal
    remote_address: str
    broken_by: str  # "server" or "client" if the response was not sent to its end, or ""
    denial: Denial | None
    version_id: str
    delete_marker: str  # "created", "removed" or ""
    via: str


RequestLog = Callable[[FinishedRequest, float], None]  # takes a request and its duration in seconds


def configure(level: str, log_format: str) -> None:
    """Send BleepStore's and Gunicorn's log events to standard error. Called once per process, but safe to repeat."""
    handler = EventHandler(log_format)
    for name in (ROOT_LOGGER, "gunicorn"):
        logger = logging.getLogger(name)
        logger.handlers = [handler]
        logger.setLevel(_LEVELS[level])
        logger.propagate = False


def request_log(
    level: str,
    log_format: str,
    write: Callable[[bytes], None] | None = None,
    count_broken: Callable[[str], object] = lambda _: None,
) -> RequestLog:
    """Return the function that logs a finished request.

    A request is logged at error level if its status is 500 or above or the server has broken its response, and
    otherwise at info level. Events below `level` are omitted. `count_broken` is called at any level.

    The parameter `write` is a function that outputs one whole line. By default, lines go to standard error, in one
    batch per iteration of the event loop.
    """
    write = write or Lines(write_stderr)
    line = _request_json if log_format == "json" else _request_text
    status_min = {"debug": 0, "info": 0}.get(level, 500)

    def log_request(request: FinishedRequest, seconds: float) -> None:
        status = request.status
        if request.broken_by:
            count_broken(request.broken_by)
            status = 500 if request.broken_by == "server" else status
        if status >= status_min:
            text = line("error" if status >= 500 else "info", request, seconds * 1000)
            write(text.encode("utf-8", "backslashreplace"))

    return log_request


class Lines:
    """Buffers log lines, and writes them once per iteration of the event loop."""

    def __init__(self, write: Callable[[bytes], None]) -> None:
        self._write = write
        self._lines: list[bytes] = []

    def __call__(self, line: bytes) -> None:
        self._lines.append(line)
        if len(self._lines) == 1:
            runtime.after_turn(self._flush)

    def _flush(self) -> None:
        lines, self._lines = self._lines, []
        for batch in batches(lines):
            self._write(batch)


def batches(lines: Iterable[bytes]) -> list[bytes]:
    """Join lines into writes of at most PIPE_BUF bytes, because a pipe may interleave larger writes from several workers.

    A single line that is longer is not split.
    """
    joined: list[bytes] = []
    for line in lines:
        if joined and len(joined[-1]) + len(line) <= select.PIPE_BUF:
            joined[-1] += line
        else:
            joined.append(line)
    return joined


def _request_text(level: str, request: FinishedRequest, ms: float) -> str:
    """Format a `request.finished` event as a line of text.

    This is a faster equivalent of `text_line`. It uses a single f-string, because it runs for every request.
    """
    key = request.key
    return (
        f"{timestamp()} {level} request.finished request_id={request.request_id} operation={request.operation}"
        f"{_field('bucket', request.bucket[:BUCKET_CHARS_MAX])}"
        f"{f' key={key if _PLAIN_KEY(key) else _quoted(key)}' if key else ''} status={request.status}"
        f"{request.code and failure(_field, request.code, request.denial)}"
        f" bytes_in={request.bytes_in} bytes_out={request.bytes_out} ms={ms:.3f}"
        f"{_caller(request.principal.name, request.remote_address)}"
        f"{request.broken_by and _field('broken_by', request.broken_by)}\n"
    )


def _request_json(level: str, request: FinishedRequest, ms: float) -> str:
    """Format a `request.finished` event as a line of JSON.

    This is a faster equivalent of `json_line`. It uses a single f-string, because it runs for every request.
    """
    return (
        f'{{"time": "{timestamp()}", "level": "{level}", "event": "request.finished", '
        f'"request_id": "{request.request_id}", "operation": "{request.operation}"'
        f"{json_field('bucket', request.bucket[:BUCKET_CHARS_MAX])}{json_field.__wrapped__('key', request.key)}, "
        f'"status": {request.status}{request.code and failure(json_field, request.code, request.denial)}, '
        f'"bytes_in": {request.bytes_in}, '
        f'"bytes_out": {request.bytes_out}, "ms": {ms:.3f}'
        f"{json_field('principal', request.principal.name)}{json_field('remote_address', request.remote_address)}"
        f"{request.broken_by and json_field('broken_by', request.broken_by)}}}\n"
    )


def failure(field: Callable[[str, str], str], code: str, denial: Denial | None) -> str:
    """Format an error's code and, if access was denied, the action, the resource and the reason."""
    return field("code", code) + ("" if denial is None else "".join(map(field, denial._fields, denial)))


# Bucket names, user names and addresses recur, so their formatted fields are cached. The cache is small, because
# clients control these values.
@lru_cache(maxsize=256)
def _field(name: str, value: str) -> str:
    return f" {name}={_quoted(value)}" if value else ""


@lru_cache(maxsize=256)
def _caller(name: str, address: str) -> str:
    return f"{_field('principal', name)}{_field('remote_address', address)}"


@lru_cache(maxsize=256)
def json_field(name: str, value: str) -> str:
    return f', "{name}": {_encode(_shown(value))}' if value else ""


def _quoted(value: str) -> str:
    shown = _shown(value)
    return shown if _is_plain(shown) else _encode(shown)


def text_line(level: str, event: str, fields: Iterable[Field]) -> bytes:
    """Format an event as text. Empty fields are omitted, and values other than plain words are quoted as in JSON."""
    parts = [timestamp(), level, event]
    for name, value in fields:
        if type(value) is not str:
            parts.append(f"{name}={value}")
        elif value:
            parts.append(f"{name}={_quoted(value)}")
    return (" ".join(parts) + "\n").encode("utf-8", "backslashreplace")


def json_line(level: str, event: str, fields: Iterable[Field]) -> bytes:
    event_fields: dict[str, object] = {"time": timestamp(), "level": level, "event": event}
    for name, value in fields:
        if value != "":
            event_fields[name] = _shown(value) if type(value) is str else value
    return _encode(event_fields).encode() + b"\n"


def write_stderr(line: bytes) -> None:
    """Write to standard error in a single call, so that lines from several workers do not interleave.

    Errors are ignored, because standard error may be closed.
    """
    try:
        os.write(2, line)
    except OSError:
        pass


class EventHandler(logging.Handler):
    """A standard library logging handler that writes each log record as a one-line event, in text or JSON.

    If the record has a traceback, it is written as a field and escaped like any other value, so it stays on the line.
    """

    def __init__(self, log_format: str, stream: IO[bytes] | None = None) -> None:
        super().__init__()
        self._line = json_line if log_format == "json" else text_line
        self._write: Callable[[bytes], object] = stream.write if stream else write_stderr

    def emit(self, record: logging.LogRecord) -> None:
        try:
            self._write(self._line(record.levelname.lower(), *_event(record)))
        except Exception:
            self.handleError(record)


def _event(record: logging.LogRecord) -> tuple[str, list[Field]]:
    """Return a log record's event name and fields.

    A free-text message, such as one from a library, becomes a field of the event `log.message`.
    """
    message = masked_in(record.getMessage())
    extra = [(name, _plain_value(value)) for name, value in vars(record).items() if name not in _STANDARD]
    if record.exc_info and record.exc_info[0] is not None:
        # Unlike other fields, a traceback loses its beginning, because the exception and its origin are at the end.
        text = _UNDERLINES.sub("", masked_in(logging.Formatter().formatException(record.exc_info)))
        extra.append(("exception", text if len(text) <= TEXT_CHARS_MAX else "…" + text[1 - TEXT_CHARS_MAX :]))
    if " " in message or not message.isprintable():
        return "log.message", [("logger", record.name), ("message", message), *extra]
    return message, extra


def _plain_value(value: object) -> object:
    return value if isinstance(value, int | float) else masked_in(str(value))


def _is_plain(text: str) -> bool:
    """Return whether a string can be logged without quotes.

    Such a string has no character that could end a field or a line, or affect a terminal's display. The `isprintable`
    test also rejects Unicode text direction marks.
    """
    return text.isprintable() and not (" " in text or '"' in text or "=" in text) and len(text) <= TEXT_CHARS_MAX


def _shown(text: str) -> str:
    text = signatures.masked(text)
    return text if len(text) <= TEXT_CHARS_MAX else text[:TEXT_CHARS_MAX] + "…"


_second = (0, "")
_MILLISECONDS = tuple(f".{number:03d}Z" for number in range(1000))


def timestamp() -> str:
    """Return the current time in RFC 3339 format, with milliseconds.

    The part up to the seconds is cached, because formatting it is most of the cost.
    """
    global _second  # noqa: PLW0603  # a cache of one immutable pair, safe to lose in a race
    now = time.time()
    whole, text = _second
    if whole != int(now):
        whole = int(now)
        text = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(whole))
        _second = (whole, text)
    return text + _MILLISECONDS[int((now - whole) * 1000)]
