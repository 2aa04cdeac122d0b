"""A client of the gRPC API. grpcio is imported on first use, because `make test` collects the tests without it."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from bleepstore.util.lazy_import import LazyModule
from tests.support.process_tree import tree
from tests.support.servers import RunningServer

grpc: Any = LazyModule("grpc")
pb: Any = LazyModule("bleepstore.grpc_api.v1.object_store_pb2")
stubs: Any = LazyModule("bleepstore.grpc_api.v1.object_store_pb2_grpc")

MIB = 1 << 20
# Each channel has its own connection, and reconnects quickly.
OPTIONS = (("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1), ("grpc.max_reconnect_backoff_ms", 200))


@dataclass(frozen=True)
class Client:
    channel: Any
    metadata: Mapping[str, str]

    def using(self, metadata: Mapping[str, str]) -> Client:
        """Return a client that adds this metadata to each call."""
        return replace(self, metadata={**self.metadata, **metadata})

    @property
    def anonymous(self) -> Client:
        return replace(self, metadata={})

    def method(self, name: str, *, future: bool = False) -> Any:
        method = getattr(stubs.ObjectStoreStub(self.channel), name)
        return partial(method.future if future else method, metadata=list(self.metadata.items()))

    def call(self, name: str, **fields: Any) -> Any:
        return self.method(name)(getattr(pb, f"{name}Request")(**fields))

    def upload(self, *messages: Mapping[str, Any]) -> Any:
        return self.method("PutObject")(iter([pb.PutObjectRequest(**each) for each in messages]))

    def put(self, bucket: str, key: str, data: bytes = b"data", **header: Any) -> Any:
        messages: list[dict[str, Any]] = [{"data": data[at : at + MIB]} for at in range(0, len(data) or 1, MIB)]
        messages[0]["header"], messages[-1]["finish"] = {"bucket": bucket, "key": key, **header}, True
        return self.upload(*messages)

    def get(self, bucket: str, key: str, **fields: Any) -> bytes:
        return b"".join(each.data for each in self.call("GetObject", bucket=bucket, key=key, **fields))

    def batch(self, bucket: str, keys: Sequence[str], **fields: Any) -> list[tuple[str, bytes]]:
        objects, data = [], b""
        for message in self.call("BatchGet", bucket=bucket, keys=keys, **fields):
            for chunk in message.chunks:
                assert chunk.offset == len(data)
                data += chunk.data
                if len(data) == chunk.size_bytes:
                    objects.append((chunk.key, data))
                    data = b""
        return objects


def credentials(access_key: str, secret_key: str) -> dict[str, str]:
    return {"x-access-key": access_key, "x-secret-key": secret_key}


@contextmanager
def connect(port: int, access_key: str, secret_key: str, certificate: Path | None = None) -> Iterator[Client]:
    address = f"127.0.0.1:{port}"
    if certificate is None:
        channel = grpc.insecure_channel(address, OPTIONS)
    else:
        channel = grpc.secure_channel(address, grpc.ssl_channel_credentials(certificate.read_bytes()), OPTIONS)
    with channel:
        yield Client(channel, credentials(access_key, secret_key))


def grpc_pid(server: RunningServer) -> int | None:
    for pid in tree(server.pid):
        with suppress(OSError):  # the process has just exited
            if b"bleepstore.grpc_api" in Path(f"/proc/{pid}/cmdline").read_bytes():
                return pid
    return None
