"""The gRPC process: python -m bleepstore.grpc_api CONTROL_FD RELAY_FD.

The settings arrive on the control socket, which closes when the master dies.
"""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import sys
from contextlib import suppress
from typing import Any, Final

import grpc
from grpc_health.v1 import health, health_pb2_grpc
from grpc_reflection.v1alpha import reflection

from bleepstore.grpc_api.health import Health
from bleepstore.grpc_api.service import SERVICE, ObjectStore
from bleepstore.grpc_api.settings import CONTROL_MAX_BYTES, LISTENING, Settings
from bleepstore.observe import logging

MESSAGE_MAX_BYTES: Final = 4 << 20
METADATA_MAX_BYTES: Final = 16 << 10
STREAMS_MAX: Final = 100  # per connection; a client queues further calls
WINDOW_BYTES: Final = 2 << 20  # how far an upload may be ahead of the worker


def main() -> None:
    # A terminal or a service manager may signal the whole process group.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.signal(signal.SIGQUIT, lambda *_: os._exit(0))
    for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2, signal.SIGTTIN, signal.SIGTTOU):
        signal.signal(number, signal.SIG_IGN)
    control, relay = (socket.socket(fileno=int(each)) for each in sys.argv[1:])
    relay.setblocking(False)
    asyncio.run(_serve(control, relay))


async def _serve(control: socket.socket, relay: socket.socket) -> None:
    service = ObjectStore(relay, _receive_settings(control))
    stopping = asyncio.Event()

    def reload() -> None:
        service.settings = _receive_settings(control)

    loop = asyncio.get_running_loop()
    loop.add_reader(control, reload)
    loop.add_signal_handler(signal.SIGTERM, stopping.set)

    server = grpc.aio.server(handlers=[service.handler()], options=list(_options(service.settings).items()))
    health_pb2_grpc.add_HealthServicer_to_server(Health(relay, stopping), server)
    reflection.enable_server_reflection((SERVICE.full_name, health.SERVICE_NAME, reflection.SERVICE_NAME), server)
    _listen(server, service)
    await server.start()
    control.send(LISTENING)
    await stopping.wait()
    await server.stop(service.settings.shutdown_timeout_s)
    os._exit(0)


def _receive_settings(control: socket.socket) -> Settings:
    """Return the master's next message, after applying its log settings. Exit if the master has died."""
    with suppress(ConnectionError):
        if message := control.recv(CONTROL_MAX_BYTES):
            settings = Settings.decode(message)
            logging.configure(settings.log_level, settings.log_format)
            return settings
    os._exit(0)


def _options(settings: Settings) -> dict[str, int]:
    return {
        "grpc.so_reuseport": 0,  # otherwise two servers could share the port unnoticed
        "grpc.max_allowed_incoming_connections": settings.connections_max,
        "grpc.max_concurrent_streams": STREAMS_MAX,
        "grpc.max_receive_message_length": MESSAGE_MAX_BYTES,
        "grpc.max_metadata_size": METADATA_MAX_BYTES,
        "grpc.absolute_max_metadata_size": METADATA_MAX_BYTES,
        "grpc.server_handshake_timeout_ms": settings.request_timeout_ms,
        "grpc.max_connection_idle_ms": settings.idle_timeout_ms,
        "grpc.keepalive_time_ms": settings.send_timeout_ms,  # pings end the calls of a client that has vanished
        "grpc.keepalive_timeout_ms": settings.send_timeout_ms,
        "grpc.http2.bdp_probe": 0,  # otherwise the window, and so a call's memory, grows with the network's speed
        "grpc.http2.lookahead_bytes": WINDOW_BYTES,
        "grpc.compression_enabled_algorithms_bitset": 1,  # none: a small message must not expand into a large one
    }


def _listen(server: Any, service: ObjectStore) -> None:
    loaded = service.settings

    def certificate() -> Any:
        pair = loaded.private_key.encode(), loaded.certificate.encode()
        return grpc.ssl_server_certificate_configuration([pair], loaded.client_cas.encode() or None)

    def renewed() -> Any:
        """Return the certificate if new settings may have changed it. grpcio asks before each handshake."""
        nonlocal loaded
        before, loaded = loaded, service.settings
        return None if loaded is before else certificate()

    try:
        if loaded.certificate:
            credentials = grpc.dynamic_ssl_server_credentials(certificate(), renewed, bool(loaded.client_cas))
            server.add_secure_port(loaded.bind, credentials)
        else:
            server.add_insecure_port(loaded.bind)
    except RuntimeError:  # grpcio has logged the reason
        sys.exit(f"bleepstore: server.grpc_bind: cannot listen on {loaded.bind}")


if __name__ == "__main__":
    main()
