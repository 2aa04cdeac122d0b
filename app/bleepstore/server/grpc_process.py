"""Runs the gRPC process (grpc_api/) as a child of Gunicorn's master.

The child is a new interpreter, so that neither the master nor the workers load grpcio, which starts threads. It
inherits two sockets. The control socket carries its settings, and closes when the master dies. The relay socket carries
its connections to the workers (relay.py).
"""

from __future__ import annotations

import os
import socket
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from logging import getLogger
from typing import Final

from bleepstore.config import Config
from bleepstore.config.kinds import ConfigError
from bleepstore.grpc_api.settings import CONTROL_MAX_BYTES, LISTENING, Settings
from bleepstore.server.certificate import client_cas
from bleepstore.server.child_process import ChildProcess
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.listeners import grpc_bind
from bleepstore.util.child_python import start_module
from bleepstore.util.text_files import decoded, read_bytes, read_text

START_MAX_S: Final = 120.0
# The prefixes of the variables that the child inherits. Others may hold secrets, and GRPC_TRACE would log the callers'.
_INHERITED: Final = ("PYTHON", "LD_", "LANG", "LC_", "TZ", "MALLOC_")
# By default, glibc returns each message's buffers to the kernel. The page faults triple the CPU time of a download.
_MALLOC: Final = {
    "MALLOC_MMAP_THRESHOLD_": f"{8 << 20}",
    "MALLOC_TRIM_THRESHOLD_": f"{16 << 20}",
    "MALLOC_ARENA_MAX": "1",
}

_log = getLogger("bleepstore.server")


class GrpcProcess(ChildProcess):
    """The master's handle on the child. The workers inherit `relay`, and accept the child's connections from it."""

    def __init__(self, config: Config, limits: WireLimits) -> None:
        """Start the child, and wait until it listens. Raises: ConfigError."""
        super().__init__("grpc")
        self._settings = _settings_of(config, limits)
        self.is_secure = bool(self._settings.certificate)
        self._has_other_cas = False  # whether the clients' CAs have changed since the child started
        self.relay, self._childs_relay = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with suppress(TimeoutError, ConnectionError):
            self._start()
            self._control.settimeout(START_MAX_S)
            if self._control.recv(CONTROL_MAX_BYTES) == LISTENING:
                self._control.setblocking(False)
                return
        self._end(0)
        raise ConfigError("server.grpc_bind: the gRPC process did not start; its messages are above")

    def reload(self, config: Config, limits: WireLimits) -> None:
        """Pass on new settings. The child keeps its address, and whether it uses TLS.

        If the clients' CAs have changed, the child is replaced. grpcio has no other way to turn the requirement on or
        off, or to close the connections that a removed CA has admitted.
        """
        old = self._settings
        with _logging_failure():
            new = replace(_settings_of(config, limits), bind=old.bind)
            if bool(new.certificate) != self.is_secure:
                _log.warning("grpc.not_reloaded", extra={"reason": "turning TLS on or off needs a restart"})
                new = replace(new, certificate=old.certificate, private_key=old.private_key, client_cas=old.client_cas)
            self._pass_on(new)
        if self._has_other_cas:
            self._replace()

    def use_certificate(self, certificate: bytes, private_key: bytes, cas: bytes = b"") -> None:
        """Pass on the contents of a renewed certificate's files."""
        if self.is_secure:
            with _logging_failure():
                new = replace(self._settings, certificate=decoded(certificate), private_key=decoded(private_key))
                self._pass_on(replace(new, client_cas=client_cas(cas)) if cas else new)

    def close_in_worker(self) -> None:
        """Close a new worker's copy of the control socket, which would hide the master's death from the child."""
        self._control.close()

    def _pass_on(self, settings: Settings) -> None:
        self._has_other_cas |= settings.client_cas != self._settings.client_cas
        self._settings = settings
        if self._child is not None:
            self._control.send(settings.encode())

    def _spawn(self) -> subprocess.Popen[bytes]:
        self._has_other_cas = False
        environ = _MALLOC | {name: value for name, value in os.environ.items() if name.startswith(_INHERITED)}
        self._control, childs_control = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with childs_control:
            self._control.setblocking(False)
            self._control.send(self._settings.encode())
            descriptors = childs_control.fileno(), self._childs_relay.fileno()
            command = "bleepstore.grpc_api", *map(str, descriptors)
            child = start_module(*command, environ=environ, stdin=subprocess.DEVNULL, pass_fds=descriptors)
        _log.info("grpc.started", extra={"pid": child.pid, "address": self._settings.bind, "tls": self.is_secure})
        return child

    def _stop_with(self, stop_workers: Callable[[], object]) -> None:
        if self._child is not None:
            self._child.terminate()
        self.relay.close()  # once the workers have closed it too, a late call fails instead of waiting
        stop_workers()

    def _schedule_restart(self, reason: str) -> None:
        self._control.close()
        super()._schedule_restart(reason)


@contextmanager
def _logging_failure() -> Iterator[None]:
    try:
        yield
    except (OSError, ValueError, ConfigError) as error:
        _log.warning("grpc.not_reloaded", extra={"reason": str(error)})


def _settings_of(config: Config, limits: WireLimits) -> Settings:
    server, tls = config.server, config.server.tls
    return Settings(
        bind=grpc_bind(config),
        region=server.signing_region,
        log_level=server.log_level,
        log_format=server.log_format,
        connections_max=limits.connections_max,
        request_timeout_ms=limits.head_timeout_ms,
        send_timeout_ms=limits.message_send_ms,
        idle_timeout_ms=limits.idle_timeout_ms,
        shutdown_timeout_s=server.shutdown_timeout_s,
        certificate=tls.cert_file and read_text(tls.cert_file),
        private_key=tls.key_file and read_text(tls.key_file),
        client_cas=tls.client_ca_file and client_cas(read_bytes(tls.client_ca_file), tls.client_ca_file),
    )
