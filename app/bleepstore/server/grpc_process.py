"""Runs the gRPC process (grpc_api/) as a child of Gunicorn's master.

The child is a new interpreter, so that neither the master nor the workers load grpcio, which starts threads. It
inherits two sockets. The control socket carries its settings, and closes when the master dies. The relay socket carries
its connections to the workers (relay.py).
"""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import replace
from logging import getLogger
from typing import TYPE_CHECKING, Any, Final

from bleepstore.cluster.back_off import BackOff
from bleepstore.config.kinds import ConfigError
from bleepstore.grpc_api.settings import CONTROL_MAX_BYTES, LISTENING, Settings
from bleepstore.server.http.limits import WireLimits
from bleepstore.server.listeners import grpc_bind
from bleepstore.util.text_files import read_text

if TYPE_CHECKING:
    from bleepstore.config import Config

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


class GrpcProcess:
    """The master's handle on the child. The workers inherit `relay`, and accept the child's connections from it."""

    def __init__(self, config: Config, limits: WireLimits) -> None:
        """Start the child, and wait until it listens. Raises: ConfigError."""
        self._settings = _settings_of(config, limits)
        self.is_secure = bool(self._settings.certificate)
        self.relay, self._childs_relay = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._back_off = BackOff()
        self._child: subprocess.Popen[bytes] | None = None
        with suppress(TimeoutError, ConnectionError):
            self._spawn()
            self._control.settimeout(START_MAX_S)
            if self._control.recv(CONTROL_MAX_BYTES) == LISTENING:
                self._control.setblocking(False)
                return
        self._end(0)
        raise ConfigError("server.grpc_bind: the gRPC process did not start; its messages are above")

    def attach(self, arbiter: Any) -> None:
        """Have Gunicorn's arbiter look after the child whenever it looks after its workers. It has no hooks for that."""
        reap_workers, manage_workers, stop_workers = arbiter.reap_workers, arbiter.manage_workers, arbiter.stop

        def reap() -> None:
            if self._child is not None:
                self._child.poll()  # Gunicorn would discard the exit status
            reap_workers()

        def manage() -> None:
            self._keep_running()
            manage_workers()

        def stop(graceful: bool = True) -> None:
            until_s = time.monotonic() + (arbiter.cfg.graceful_timeout if graceful else 0)
            if self._child is not None:
                self._child.terminate()
            self.relay.close()  # once the workers have closed it too, a late call fails instead of waiting
            stop_workers(graceful)
            self._end(until_s - time.monotonic())

        arbiter.reap_workers, arbiter.manage_workers, arbiter.stop = reap, manage, stop

    def reload(self, config: Config, limits: WireLimits) -> None:
        """Pass on new settings. The child keeps its address, and whether it uses TLS."""
        old = self._settings
        try:
            new = replace(_settings_of(config, limits), bind=old.bind)
            if bool(new.certificate) != self.is_secure:
                _log.warning("grpc.not_reloaded", extra={"reason": "turning TLS on or off needs a restart"})
                new = replace(new, certificate=old.certificate, private_key=old.private_key)
            self._settings = new
            if self._child is not None:
                self._control.send(new.encode())
        except (OSError, ValueError) as error:
            _log.warning("grpc.not_reloaded", extra={"reason": str(error)})

    def close_in_worker(self) -> None:
        """Close a new worker's copy of the control socket, which would hide the master's death from the child."""
        self._control.close()

    def _spawn(self) -> None:
        self._back_off.started()
        environ = _MALLOC | {name: value for name, value in os.environ.items() if name.startswith(_INHERITED)}
        environ["PYTHONPATH"] = os.pathsep.join(sys.path)  # gunicorn.conf.py extends the path
        self._control, childs_control = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with childs_control:
            self._control.setblocking(False)
            self._control.send(self._settings.encode())
            descriptors = childs_control.fileno(), self._childs_relay.fileno()
            command = [sys.executable, "-P", "-m", "bleepstore.grpc_api", *map(str, descriptors)]
            self._child = subprocess.Popen(command, env=environ, stdin=subprocess.DEVNULL, pass_fds=descriptors)
        _log.info("grpc.started", extra={"pid": self._child.pid, "address": self._settings.bind, "tls": self.is_secure})

    def _keep_running(self) -> None:
        if self._child is not None and (status := self._child.poll()) is not None:
            self._schedule_restart(f"signal {-status}" if status < 0 else f"exit status {status}")
        elif self._child is None and self._back_off.is_due:
            try:
                self._spawn()
            except OSError as error:  # S3 must go on, even if the machine has no room for another process
                self._schedule_restart(str(error))

    def _schedule_restart(self, reason: str) -> None:
        self._child = None
        self._control.close()
        _log.error("grpc.exited", extra={"reason": reason, "restart_in_s": self._back_off.failed()})

    def _end(self, patience_s: float) -> None:
        if self._child is not None:
            with suppress(subprocess.TimeoutExpired):
                self._child.wait(patience_s)
            self._child.kill()
            self._child.wait()


def _settings_of(config: Config, limits: WireLimits) -> Settings:
    server, tls = config.server, config.server.tls
    return Settings(
        bind=grpc_bind(config),
        region=server.region or "us-east-1",  # a server without a region accepts any
        log_level=server.log_level,
        log_format=server.log_format,
        connections_max=limits.connections_max,
        request_timeout_ms=limits.head_timeout_ms,
        send_timeout_ms=limits.send_stall_ms,
        idle_timeout_ms=limits.idle_timeout_ms,
        shutdown_timeout_s=server.shutdown_timeout_s,
        certificate=tls.cert_file and read_text(tls.cert_file),
        private_key=tls.key_file and read_text(tls.key_file),
    )
