"""The ObjectStore service: admits each call, runs its method, and turns an error into a status."""

from __future__ import annotations

import logging
import socket
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, Final

import grpc

from bleepstore.domain.errors import InternalError, S3Error, SlowDown
from bleepstore.grpc_api import batch, buckets, objects, upload
from bleepstore.grpc_api.call import Call
from bleepstore.grpc_api.errors import Rejected, status_of
from bleepstore.grpc_api.settings import Settings
from bleepstore.grpc_api.v1 import object_store_pb2 as pb

SERVICE: Final = pb.DESCRIPTOR.services_by_name["ObjectStore"]
CALLS_MAX: Final = 256

# A method gets the call's first message. It returns the response, or None if it has sent a stream.
_METHODS: Final[dict[str, Callable[[Call, Any], Awaitable[Any]]]] = {
    "CreateBucket": buckets.create_bucket,
    "DeleteBucket": buckets.delete_bucket,
    "ListBuckets": buckets.list_buckets,
    "ListObjects": buckets.list_objects,
    "PutObject": upload.put_object,
    "GetObject": objects.get_object,
    "HeadObject": objects.head_object,
    "DeleteObject": objects.delete_object,
    "CopyObject": objects.copy_object,
    "BatchGet": batch.batch_get,
}

_log = logging.getLogger("bleepstore.grpc")


class ObjectStore:
    def __init__(self, relay: socket.socket, settings: Settings) -> None:
        self.settings = settings  # a reload replaces them
        self._relay = relay
        self._calls = 0

    def handler(self) -> Any:
        """Return the service for grpcio.

        Every request is declared as a stream, which is the same on the wire. grpcio would otherwise wait for a call's
        only message before our limits apply.
        """
        kinds = {True: grpc.stream_stream_rpc_method_handler, False: grpc.stream_unary_rpc_method_handler}
        handlers = {each.name: kinds[each.server_streaming](partial(self._serve, each)) for each in SERVICE.methods}
        return grpc.method_handlers_generic_handler(SERVICE.full_name, handlers)

    async def _serve(self, method: Any, _requests: object, context: Any) -> Any:
        call = Call(context, getattr(pb, method.input_type.name), self._relay, self.settings)
        if self._calls >= min(CALLS_MAX, self.settings.connections_max):
            busy = SlowDown(f"The server is already serving {self._calls} gRPC calls.")
            return await _abort(method.name, call, context, busy)
        self._calls += 1  # until the status has been sent, because an unsent message before it takes memory
        try:
            response = await _run(method.name, call)
        except (S3Error, Rejected) as error:
            return await _abort(method.name, call, context, error)
        finally:
            self._calls -= 1
        context.set_trailing_metadata((("x-request-id", call.request_id),))
        return None if response is None else response.SerializeToString()


async def _run(name: str, call: Call) -> Any:
    try:
        return await _METHODS[name](call, await call.receive_first())
    except S3Error, Rejected:
        raise
    except Exception:  # grpcio would send the exception's text to the client
        _log.exception("grpc.failed", extra={"operation": name, "request_id": call.request_id})
        raise InternalError from None
    finally:
        call.close()


async def _abort(name: str, call: Call, context: Any, error: S3Error | Rejected) -> Any:
    # grpcio keeps the error in a reference cycle, where its frames would hold messages until a garbage collection.
    error.__traceback__ = error.__context__ = None
    if not call.request_id:
        _log.info("grpc.refused", extra={"operation": name, "code": error.code, "remote_address": call.address})
    return await context.abort(*status_of(error), (("x-request-id", call.request_id), ("x-error-code", error.code)))
