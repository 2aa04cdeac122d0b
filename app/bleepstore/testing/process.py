"""The process behind `Server`. Its arguments are the descriptors of the listening, control and clock sockets.

The control socket carries lines of JSON: first the settings, and then calls of `Controls`. When it closes, the server
ends, so it never outlives the tests.
"""

from __future__ import annotations

import base64
import json
import os
import socket
import sys
import traceback
from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final

from bleepstore import runtime
from bleepstore.bootstrap.app_factory import assemble_app
from bleepstore.bootstrap.store_factory import build_store
from bleepstore.config import Config, ConfigError, all_settings, load_config
from bleepstore.config.kinds import fill, unknown
from bleepstore.domain.errors import S3Error
from bleepstore.observe.metrics.registry import for_config
from bleepstore.runtime.fork import exit_now
from bleepstore.server.run import run_gunicorn
from bleepstore.server.settings import gunicorn_settings
from bleepstore.testing.client_clock import ClientClock
from bleepstore.testing.controls import Controls, MovableClock

WAIT_S: Final = 3_600.0

# A moved clock must never meet stored data, because it would expire objects and end their locks.
_FIXED: Final = {"metadata.engine": "memory", "storage.backend": "memory", "server.workers": "0"}
_REFUSED: Final = ("metadata.", "storage.", "cluster.", "server.workers", "server.host", "server.port", "server.tls.")


def main(listener_fd: int, control: socket.socket, client_clock: ClientClock) -> None:
    messages = _messages(control)
    config = _config(next(messages))
    path, config = config.server.state_file, fill(config, {"server.state_file": ""})
    counters, clock = for_config(config), MovableClock()
    store = replace(
        build_store(config, counters), now_ms=clock.stamp_ms, local_clock=clock, form_clock_s=client_clock.now_s
    )
    controls = Controls(config, store, clock, path)
    application = assemble_app(config, store, counters, controls.make_pipeline)
    settings = gunicorn_settings(config)
    settings["bind"][0] = f"fd://{listener_fd}"
    settings["post_worker_init"] = lambda _: runtime.spawn(_obey, messages, control, controls)
    run_gunicorn(settings, lambda: application)


def _config(given: dict[str, str]) -> Config:
    for name in given:
        if name not in all_settings():
            raise unknown("settings", name, list(all_settings()))
        if name.startswith(_REFUSED) and name != "storage.origins":
            raise ConfigError(f"{name} cannot be set: a server for tests runs in memory, on a free port")
    defaults = {
        "server.region": "",
        "auth.allow_v2": "presigned",  # boto3's default for presigned URLs
        "server.log_level": "warning",
        "server.limits.address_failures_per_min": "0",
        "observability.metrics": "false",
        "encryption.keys": f"default:{base64.b64encode(os.urandom(32)).decode()}",
        "encryption.by_default": "false",  # the key is there only for tests that ask for encryption
    }
    return load_config(defaults | given | _FIXED, {})


def _messages(control: socket.socket) -> Iterator[Any]:
    rest = b""
    while True:
        try:
            runtime.wait_for_socket(control.fileno(), WAIT_S, is_write=False)
        except TimeoutError:
            continue
        if not (received := control.recv(1 << 16)):
            return
        *lines, rest = (rest + received).split(b"\n")
        yield from map(json.loads, lines)


def _obey(messages: Iterator[Any], control: socket.socket, controls: Controls) -> None:
    try:
        for number, name, *arguments in messages:
            try:
                answer = [number, getattr(controls, name)(*arguments), None]
            except (ValueError, TypeError, ConfigError, S3Error) as error:
                answer = [number, None, str(error)]
            control.sendall(json.dumps(answer).encode() + b"\n")
    except Exception:
        traceback.print_exc()
    finally:
        exit_now(0)


if __name__ == "__main__":
    listener_fd, control_fd, clock_fd = map(int, sys.argv[1:])
    try:  # the original descriptor stays open until the exit, so the other side then finds the whole log
        main(listener_fd, socket.socket(fileno=os.dup(control_fd)), ClientClock(socket.socket(fileno=clock_fd)))
    except ConfigError as problem:
        sys.exit(str(problem))
