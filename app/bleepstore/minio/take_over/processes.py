"""The helper processes of a take-over: one holds the public ports, one walks the drive, and one receives the copies."""

from __future__ import annotations

import gc
import http.client
import json
import os
import signal
import socket
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import Any, Final

from bleepstore.config import Config, ConfigError
from bleepstore.config.kinds import fill
from bleepstore.config.model import Observability
from bleepstore.config.sections.backup import Backup
from bleepstore.config.sections.queue import Queue
from bleepstore.config.sections.server import Server
from bleepstore.domain.errors import S3Error
from bleepstore.observe import logging
from bleepstore.runtime.fork import exit_now, fork, wait_for_exit
from bleepstore.server import bind_errors
from bleepstore.server.certificate import check_certificate
from bleepstore.server.placeholder import Placeholder
from bleepstore.server.run import serve
from bleepstore.util.syscalls import IS_LINUX

LOOPBACK: Final = "127.0.0.1"
POLL_S: Final = 0.05
START_MAX_S: Final = 600.0


@contextmanager
def holding_ports(config: Config) -> Iterator[None]:
    """Answer that the server is alive but not ready. Raises: ConfigError."""
    check_certificate(config)
    if reason := bind_errors.lasting_problem(lambda: next((why for _, why in bind_errors.bind_failures(config)), None)):
        raise ConfigError(f"{reason}. If that is MinIO, stop it first")

    def answer() -> None:
        Placeholder(config, "take-over").open()
        while True:
            signal.pause()

    with _child(answer, signal.SIGKILL):
        yield


@contextmanager
def computing(work: Callable[[], object]) -> Iterator[Callable[[], Any]]:
    """Run `work` on another core, and yield a function that waits for its result, as JSON. That raises ConfigError."""

    def send() -> None:
        with suppress(S3Error):  # the caller's own walk finds the same
            os.write(writing, json.dumps(work()).encode())

    def receive() -> Any:
        if not (text := result.read()):
            raise ConfigError("a process that read MinIO's files has failed")
        return json.loads(text)

    reading, writing = os.pipe()
    with open(reading, "rb") as result, _child(send, signal.SIGKILL):
        os.close(writing)
        yield receive


@contextmanager
def serving(config: Config) -> Iterator[Config]:
    """Run the store on loopback ports, and yield the configuration that reaches it. Raises: ConfigError."""
    private = _private(config)
    with _child(partial(_serve, private), signal.SIGTERM) as pid:
        until_s = time.monotonic() + START_MAX_S
        while not _is_ready(private.server.port):
            if os.waitpid(pid, os.WNOHANG)[0] or time.monotonic() > until_s:
                raise ConfigError("the new store cannot be opened; the reason is above")
            time.sleep(POLL_S)
        yield private


def _private(config: Config) -> Config:
    """Leave out whatever would add to the copies, change them, or tell anybody about them."""
    with ExitStack() as held:
        port, admin_port = (held.enter_context(socket.create_server((LOOPBACK, 0))).getsockname()[1] for _ in range(2))
    server = Server(
        port=port,
        admin_bind=f"{LOOPBACK}:{admin_port}",
        workers=0,
        log_level="error",
        log_format=config.server.log_format,
        region=config.server.region,
        trust_clock=config.server.trust_clock,
        max_object_size_bytes=config.server.max_object_size_bytes,
    )
    quiet = replace(
        config,
        server=server,
        observability=Observability(metrics=False),
        backup=Backup(safety_copy_every_s=0),
        queue=Queue(),
        minio_volume="",
        is_like_minio=False,
        further_pairs=(),
        runs_lifecycle=False,
        is_taking_over=True,
    )
    changed = {"auth.enabled": True, "encryption.by_default": False, "metadata.sqlite.synchronous": "full"}
    return fill(quiet, {**changed, "storage.origins": (), "storage.scrub_every_days": 0})


def _serve(config: Config) -> int:
    logging.configure(config.server.log_level, config.server.log_format)
    try:
        serve(config)
    except SystemExit as ended:
        return int(ended.code or 0)


def _is_ready(port: int) -> bool:
    with suppress(OSError, http.client.HTTPException), closing(http.client.HTTPConnection(LOOPBACK, port, 5)) as probe:
        probe.request("GET", "/readyz")
        return probe.getresponse().status == 200
    return False


@contextmanager
def _child(work: Callable[[], int | None], stop_signal: int) -> Iterator[int]:
    """Run `work` in a process until the block ends, or until this process is told to stop."""

    def run() -> int | None:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        return work()

    gc.freeze()  # otherwise the collectors of both processes would copy the pages that they share
    pid = fork(run, ends_with_parent=IS_LINUX)

    def end(number: int) -> None:
        with suppress(ChildProcessError):
            if not os.waitpid(pid, os.WNOHANG)[0]:
                os.kill(pid, number)
                wait_for_exit(pid)

    def on_stop(number: int, _: object) -> None:
        end(signal.SIGKILL)
        if callable(outer):
            outer(number, None)
        exit_now(1)

    outer = signal.signal(signal.SIGTERM, on_stop)
    try:
        yield pid
    finally:
        end(stop_signal)
        signal.signal(signal.SIGTERM, outer)
