"""The standard service grpc.health.v1.Health, which reports what the workers say at /readyz."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import closing, suppress
from typing import Any, Final

import grpc
from grpc_health.v1 import health_pb2_grpc
from grpc_health.v1.health_pb2 import HealthCheckResponse

from bleepstore.domain.errors import S3Error
from bleepstore.grpc_api.relay import CHUNK_BYTES, HOST, Exchange
from bleepstore.grpc_api.service import SERVICE

WATCH_INTERVAL_S: Final = 5.0


class Health(health_pb2_grpc.HealthServicer):  # type: ignore[misc]  # grpcio has no types
    def __init__(self, relay: socket.socket, stopping: asyncio.Event) -> None:
        self._relay = relay
        self._stopping = stopping
        self._probe: asyncio.Task[bool] | None = None  # concurrent callers share one

    async def Check(self, request: Any, context: Any) -> Any:  # noqa: N802 - the protocol's name
        status = await self._status(request.service)
        if status == HealthCheckResponse.SERVICE_UNKNOWN:
            await context.abort(grpc.StatusCode.NOT_FOUND, f"The only service is {SERVICE.full_name}.")
        return HealthCheckResponse(status=status)

    async def Watch(self, request: Any, context: Any) -> AsyncIterator[Any]:  # noqa: N802 - the protocol's name
        """Stream each change of status. End when the server stops, so that the stream does not delay the shutdown."""
        reported = None
        while not self._stopping.is_set():
            if (status := await self._status(request.service)) != reported:
                reported = status
                yield HealthCheckResponse(status=status)
            with suppress(TimeoutError):
                await asyncio.wait_for(self._stopping.wait(), WATCH_INTERVAL_S)
        yield HealthCheckResponse(status=HealthCheckResponse.NOT_SERVING)

    async def _status(self, service: str) -> Any:
        if service not in ("", SERVICE.full_name):
            return HealthCheckResponse.SERVICE_UNKNOWN
        if self._probe is None or self._probe.done():
            self._probe = asyncio.create_task(self._is_ready())
        return HealthCheckResponse.SERVING if await asyncio.shield(self._probe) else HealthCheckResponse.NOT_SERVING

    async def _is_ready(self) -> bool:
        try:
            with closing(Exchange(self._relay, "127.0.0.1")) as exchange:
                await exchange.request("GET", "/readyz", [("host", HOST)])
                await exchange.read(CHUNK_BYTES)
        except S3Error:
            return False
        return exchange.status < 500  # with `observability.health_check` off, any response shows a working server
