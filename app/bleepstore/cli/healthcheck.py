"""`bleepstore healthcheck`: queries the server's health endpoint, for containers that have no HTTP client."""

from __future__ import annotations

import http.client
import ssl
import sys
from contextlib import closing

from bleepstore.admin_client.endpoint import LOOPBACK_FOR_WILDCARD
from bleepstore.cli.invocation import Commands, Invocation
from bleepstore.config import Config
from bleepstore.minio import roles
from bleepstore.server.local_probe import QUERY
from bleepstore.util.tls_client import tls_context

TIMEOUT_S = 4.0  # shorter than the usual timeout of a health check
_SPEAKS_HTTPS = "This port speaks HTTPS"


def add_command(commands: Commands, text: str) -> None:
    parser = commands.add("healthcheck", run, text)
    parser.add_argument("--live", action="store_true", help="only check whether the server is running")
    text = "also succeed in a set-up container, which has run `mc alias set` and has no server"
    parser.add_argument("--or-set-up", action="store_true", help=text)
    parser.set_defaults(is_anonymous=True, needs_no_data=True)


def run(call: Invocation) -> int:
    if call.options.or_set_up and roles.is_set_up_container():
        return 0
    return healthcheck(call.config, is_live=call.options.live)


def healthcheck(config: Config, *, is_live: bool) -> int:
    """Query the server's health, and return 0 if it is healthy. Otherwise print the reason and return 1.

    By default the server must be ready to serve requests. With `is_live`, it only has to be running.
    """
    try:
        status, text = _probe(config, "/healthz" if is_live else "/readyz")
    except (OSError, http.client.HTTPException) as error:
        print(f"unhealthy: no response: {error}", file=sys.stderr)
        return 1
    # If the health endpoints are disabled, any response below 500 shows that the server is running.
    if status == 200 or (not config.observability.health_check and status < 500):
        return 0
    print(f"unhealthy: {status} {text}", file=sys.stderr)
    return 1


def _probe(config: Config, path: str) -> tuple[int, str]:
    """Find out how the port answers. The server may have TLS settings from flags, which this command does not see."""
    tls = config.server.tls
    if tls.client_ca_file or not tls.cert_file:
        status, text = _get(config, path + QUERY, is_secure=False)
        if _SPEAKS_HTTPS not in text:
            return status, text
    try:
        return _get(config, path, is_secure=True)
    except ssl.SSLError, ConnectionError:
        status, text = _get(config, path + QUERY, is_secure=False)
        if _SPEAKS_HTTPS in text:
            raise
        return status, text


def _get(config: Config, path: str, *, is_secure: bool) -> tuple[int, str]:
    host = LOOPBACK_FOR_WILDCARD.get(config.server.host, config.server.host)
    connection: http.client.HTTPConnection
    if is_secure:
        # Skip verification: the certificate does not cover this address, and the request contains no secrets.
        context = config.client.add_to(tls_context())
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection = http.client.HTTPSConnection(host, config.server.port, timeout=TIMEOUT_S, context=context)
    else:
        connection = http.client.HTTPConnection(host, config.server.port, timeout=TIMEOUT_S)
    with closing(connection):
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read(4_096).decode(errors="replace")
