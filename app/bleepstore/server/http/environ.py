"""Builds a request's WSGI environ (PEP 3333).

Extra keys carry the unmodified request target, the unmodified headers and the body reader.
"""

from __future__ import annotations

import io
import sys
from functools import lru_cache
from typing import Any
from urllib.parse import unquote_to_bytes

from bleepstore.s3.parsing.wsgi_input import WsgiInput
from bleepstore.server.http.body import BodyReader, NoBody
from bleepstore.server.http.parser import RequestHead


def base_environ(
    server_name: str, server_port: str, *, is_secure: bool, is_multiprocess: bool, listener: str
) -> dict[str, Any]:
    """Return the environ entries that all requests on a listener share.

    Proxy headers such as X-Forwarded-For never affect these entries.
    """
    return {
        "wsgi.version": (1, 0),
        "wsgi.url_scheme": "https" if is_secure else "http",
        "wsgi.errors": sys.stderr,
        "wsgi.multithread": True,
        "wsgi.multiprocess": is_multiprocess,
        "wsgi.run_once": False,
        "wsgi.input_terminated": True,
        "SCRIPT_NAME": "",
        "SERVER_NAME": server_name,
        "SERVER_PORT": server_port,
        "SERVER_SOFTWARE": "BleepStore",
        "bleepstore.listener": listener,
    }


def make_environ(
    base: dict[str, Any], head: RequestHead, wire: BodyReader | NoBody, peer: tuple[str, str]
) -> dict[str, Any]:
    """Return the environ of one request. `peer` is the client's (address, port)."""
    path, _, query = _origin_form(head.target).partition("?")
    environ = dict(base)
    environ["REQUEST_METHOD"] = head.method
    environ["RAW_URI"] = environ["REQUEST_URI"] = environ["bleepstore.target"] = head.target
    environ["PATH_INFO"] = unquote_to_bytes(path).decode("latin-1")
    environ["QUERY_STRING"] = query
    environ["SERVER_PROTOCOL"] = f"HTTP/1.{head.minor_version}"
    environ["REMOTE_ADDR"], environ["REMOTE_PORT"] = peer
    environ["wsgi.input"] = environ["bleepstore.input"] = io.BufferedReader(WsgiInput(wire))
    environ["bleepstore.headers"] = head.headers
    environ["bleepstore.fields"] = head.fields
    environ["bleepstore.body"] = wire
    environ["bleepstore.closables"] = []  # the server closes these after the response
    _add_headers(environ, head)
    return environ


def _origin_form(target: str) -> str:
    """Reduce an absolute-form request target ("http://host/path?query") to its path and query.

    Return any other target unchanged.
    """
    if target.startswith("/") or "://" not in target:
        return target
    after_scheme = target.partition("://")[2]
    start = min(index for index in (after_scheme.find("/"), after_scheme.find("?"), len(after_scheme)) if index >= 0)
    rest = after_scheme[start:]
    return rest if rest.startswith("/") else "/" + rest


def _add_headers(environ: dict[str, Any], head: RequestHead) -> None:
    """Add the headers to `environ` as HTTP_* variables, skipping those whose names contain an underscore.

    WSGI maps `my_key` and `my-key` to the same variable, so a client could forge one header by sending the other.
    """
    for name, value in head.fields.values.items():
        if "_" not in name:
            environ[_variable(name)] = value


@lru_cache(maxsize=256)
def _variable(header: str) -> str:
    name = header.upper().replace("-", "_")
    return name if name in ("CONTENT_TYPE", "CONTENT_LENGTH") else f"HTTP_{name}"
