"""The memory of the gRPC process and of a worker does not grow with the size of a stream."""

from __future__ import annotations

import random
import zlib
from collections.abc import Iterator
from typing import Any

from tests.conftest import StartServer
from tests.limits.conftest import Figure
from tests.limits.peak_memory import MemoryWatch
from tests.support.components import require_python
from tests.support.grpc_client import MIB, connect, grpc_pid, pb
from tests.support.ports import free_port
from tests.support.waiting import let_pass
from tests.system.server.grpc_api.conftest import status_of, unfinished_upload

SIZE_MIB = 5 << 10
PROCESS_MAX_MIB = 150
PAUSE_S = 3


def messages() -> Iterator[Any]:
    data, crc = random.Random(0).randbytes(MIB), 0
    yield pb.PutObjectRequest(header={"bucket": "large", "key": "k", "checksum_algorithm": "CRC32"})
    for _ in range(SIZE_MIB):
        crc = zlib.crc32(data, crc)
        yield pb.PutObjectRequest(data=data)
    yield pb.PutObjectRequest(finish=True, checksum_digest=crc.to_bytes(4))


def test_memory_stays_bounded_while_5_gib_are_streamed(start_server: StartServer, figure: Figure) -> None:
    require_python("grpc_reflection", "bleepstore[grpc]")
    port = free_port()
    server = start_server("--server.grpc_bind", f"127.0.0.1:{port}", "--server.default_buckets", "large")
    with connect(port, server.access_key, server.secret_key) as client, MemoryWatch(server.worker_pids()) as watch:
        stored = client.method("PutObject")(messages())
        download, crc = client.call("GetObject", bucket="large", key="k"), 0
        let_pass(PAUSE_S)  # without flow control, the object would pile up in the gRPC process
        for message in download:
            crc = zlib.crc32(message.data, crc)
    assert crc.to_bytes(4) == stored.checksum.digest
    for pid, peak in watch.peaks.items():
        whose = "the gRPC process's" if pid == grpc_pid(server) else "a worker's"
        what = f"{whose} peak RSS while a gRPC client uploads and downloads 5 GiB"
        figure(what, peak.resident / MIB, "MiB", at_most=PROCESS_MAX_MIB)


def test_failed_calls_leave_no_messages_in_memory(start_server: StartServer, figure: Figure) -> None:
    require_python("grpc_reflection", "bleepstore[grpc]")
    port = free_port()
    server = start_server("--server.grpc_bind", f"127.0.0.1:{port}", "--server.default_buckets", "large")
    first = {"header": {"bucket": "large", "key": "k"}, "data": bytes(3 * MIB)}
    with connect(port, server.access_key, server.secret_key) as client, MemoryWatch([grpc_pid(server)]) as watch:
        client.put("large", "k", bytes(32 * MIB))
        for _ in range(100):
            assert status_of(lambda: client.anonymous.upload(first | {"finish": True})) == "PERMISSION_DENIED"
            assert status_of(lambda: client.upload(first)) == "INVALID_ARGUMENT"
            with unfinished_upload(client, "large", "k") as (upload, _):
                upload.cancel()
            download = client.call("GetObject", bucket="large", key="k")
            next(download)
            download.cancel()
    (peak,) = watch.peaks.values()
    figure("the gRPC process's peak RSS during 400 failed calls", peak.resident / MIB, "MiB", at_most=PROCESS_MAX_MIB)
