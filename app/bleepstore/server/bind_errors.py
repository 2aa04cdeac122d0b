"""Checks at startup that the server can listen on its addresses, and produces a clear error message if it cannot.

Without this check, Gunicorn would retry for five seconds and then print the address as a raw tuple.
"""

from __future__ import annotations

import errno
import logging
import os
import socket
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any, Final

from bleepstore.config import Config
from bleepstore.config.kinds import host_and_port
from bleepstore.config.values.addresses import AUTO
from bleepstore.s3.routing.service_paths import ADMIN, CONSOLE, WEBSITE
from bleepstore.server.listeners import GRPC, METRICS, S3, Listener, grpc_bind, listeners, names_of
from bleepstore.util.file_modes import root_advice

WAIT_S: Final = 2.0  # how long to wait for the workers of a killed master to exit and free the port
_PAUSE_S: Final = 0.05
_SETTINGS = {
    S3: "--port (server.port)",
    METRICS: "observability.metrics_bind",
    CONSOLE: "server.console_bind",
    ADMIN: "server.admin_bind",
    WEBSITE: "server.website_bind",
    GRPC: "server.grpc_bind",
}
_log = logging.getLogger("bleepstore.server")
_HANDED_OVER = ("GUNICORN_FD", "LISTEN_PID")  # set if the sockets are passed in, for example by systemd


def lasting_problem(problem: Callable[[], str | None]) -> str | None:
    """Return what `problem` still finds once the processes of a killed server have had time to free their ports."""
    until_s = time.monotonic() + WAIT_S
    while (reason := problem()) and time.monotonic() <= until_s:
        time.sleep(_PAUSE_S)
    return reason


def bind_problem(settings: Any, config: Config) -> str | None:
    """Return why the server cannot listen on the addresses in Gunicorn's `settings`, or None if it can.

    A listener is optional if its setting is "auto". If its address is then unavailable, this
    function logs a warning and removes the address from `settings` instead of reporting a problem.
    """
    if any(name in os.environ for name in _HANDED_OVER):
        return None
    until_s = time.monotonic() + WAIT_S
    wanted = list(zip(settings.address, names_of(settings.bind, config), strict=True))
    if bind := grpc_bind(config):
        wanted.append((host_and_port(bind), GRPC))
    for address, name in wanted:
        if not isinstance(address, tuple):
            continue  # the path of a Unix socket, or an open file descriptor
        while (
            (error := try_bind(address)) is not None and error.errno == errno.EADDRINUSE and time.monotonic() < until_s
        ):
            time.sleep(_PAUSE_S)
        if error is None:
            continue
        reason = explained(error, address, _SETTINGS[name])
        if _is_needed(config, name):
            return reason
        _log.warning("server.no_administration" if name == ADMIN else "server.no_console", extra={"reason": reason})
        settings.set("bind", [each for each in settings.bind if names_of([each], config) != (name,)])
    return None


def bind_failures(config: Config) -> Iterator[tuple[OSError, str]]:
    """Yield the error and an explanation for each required address that cannot be bound at the moment."""
    grpc = [Listener(GRPC, grpc_bind(config))] if config.server.grpc_bind else []
    for each in (*listeners(config), *grpc):
        address = host_and_port(each.bind)
        if _is_needed(config, each.name) and (error := try_bind(address)) is not None:
            yield error, explained(error, address, _SETTINGS[each.name])


def _is_needed(config: Config, name: str) -> bool:
    return {ADMIN: config.server.admin_bind, CONSOLE: config.server.console_bind}.get(name) != AUTO


def try_bind(address: Sequence[Any]) -> OSError | None:
    host, port = address
    try:
        with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            probe.bind((host, port))
    except OSError as error:
        return error
    return None


def explained(error: OSError, address: Sequence[Any], setting: str) -> str:
    """Return why an address cannot be bound. `setting` is the name of the setting that gave the address."""
    host, port = address
    if error.errno == errno.EADDRINUSE:
        return (
            f"port {port} is already in use by another program; stop that program, "
            f"or choose another port with {setting}"
        )
    if error.errno == errno.EACCES:
        return (
            f"user {os.geteuid()} may not listen on port {port}; choose a port above 1023 with {setting}{root_advice()}"
        )
    if error.errno == errno.EADDRNOTAVAIL or isinstance(error, socket.gaierror):
        return f"{host} is not an address of this machine; use 0.0.0.0 to listen on all of its addresses"
    return f"cannot listen on {host}, port {port}: {error.strerror}"
