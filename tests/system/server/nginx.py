"""Runs a single nginx process as a reverse proxy for the server, and reports which requests it forwarded."""

from __future__ import annotations

import contextlib
import socket
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.support.components import require_nginx
from tests.support.ports import free_port
from tests.support.waiting import attempts

# {site} is the content of a file in sites-enabled/.
_CONFIG = """
daemon off;
master_process off;
pid {home}/nginx.pid;
error_log {home}/error.log;
events {{ worker_connections 256; }}
http {{
    client_body_temp_path {home}/body; proxy_temp_path {home}/proxy; fastcgi_temp_path {home}/fastcgi;
    uwsgi_temp_path {home}/uwsgi; scgi_temp_path {home}/scgi;
    log_format asked '$request_uri $upstream_addr $upstream_http_x_amz_request_id';
    access_log {home}/access.log asked;
{site}
}}
"""

# Forward requests with as few changes as possible, and reuse upstream connections across clients.
_SHARING = """
    upstream server {{ server 127.0.0.1:{upstream}; keepalive 1; }}
    server {{
        listen 127.0.0.1:{port};
        ignore_invalid_headers off; underscores_in_headers on; merge_slashes off;
        large_client_header_buffers 8 32k; client_max_body_size 0; lingering_close off;
        location / {{
            proxy_pass http://server;
            proxy_http_version 1.1;
            proxy_request_buffering {buffering};
            proxy_next_upstream off; proxy_ignore_client_abort on;
            proxy_set_header Host $http_host;
            proxy_set_header Connection "";
        }}
    }}
"""


@dataclass(frozen=True)
class Nginx:
    port: int
    home: Path

    def asked(self) -> list[tuple[str, str]]:
        """Return (target, the server's request id) for each forwarded request. The id is "-" if none was returned."""
        lines = (line.rsplit(" ", 2) for line in (self.home / "access.log").read_text().splitlines())
        return [(target, request_id) for target, upstream, request_id in lines if upstream != "-"]


@contextlib.contextmanager
def running_nginx(home: Path, upstream: int, *, buffers: bool) -> Iterator[Nginx]:
    """Run nginx in front of the server on port `upstream`.

    With `buffers`, nginx reads the whole request body before forwarding it, and replaces chunked coding with a length.
    """
    port = free_port()
    site = _SHARING.format(upstream=upstream, port=port, buffering="on" if buffers else "off")
    with serving_site(home, site, port) as nginx:
        yield nginx


@contextlib.contextmanager
def serving_site(home: Path, site: str, port: int) -> Iterator[Nginx]:
    """Run nginx with `site`, a `server` block that listens on `port`."""
    program = require_nginx()
    home.mkdir()
    config = home / "nginx.conf"
    config.write_text(_CONFIG.format(home=home, site=site))
    process = subprocess.Popen([program, "-p", str(home), "-c", str(config)], stdin=subprocess.DEVNULL)
    try:
        _wait_until_listening(process, port)
        yield Nginx(port, home)
    finally:
        process.kill()
        process.wait()


def _wait_until_listening(process: subprocess.Popen[bytes], port: int) -> None:
    for _ in attempts():
        if process.poll() is not None:
            break
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                return
    raise AssertionError("nginx did not start")
