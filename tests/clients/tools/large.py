"""Helpers that upload large objects in parts and download them by ranges, concurrently and through one worker."""

from __future__ import annotations

import io
import random
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any

import pytest
from boto3.s3.transfer import TransferConfig

from tests.clients.tools.conftest import tls_flags
from tests.clients.tools.scenarios import PART_BYTES
from tests.conftest import StartServer
from tests.support.servers import RunningServer

MIB = 1024 * 1024
SIZES = [
    pytest.param("http", 512 * MIB + 1, id="512 MiB"),
    pytest.param("https", 256 * MIB + 1, id="256 MiB over TLS"),
    pytest.param("http", 5 * 1024 * MIB, id="5 GiB", marks=[pytest.mark.nightly, pytest.mark.timeout(3_600)]),
]
TRANSFER = TransferConfig(multipart_chunksize=64 * MIB, max_concurrency=4)

# The pattern's period is not a multiple of any part or chunk size, so misplaced bytes are detected.
_PERIOD = MIB + 7
IN_PARTS = TransferConfig(multipart_threshold=PART_BYTES, multipart_chunksize=PART_BYTES, max_concurrency=4)


@cache
def _pattern() -> bytes:
    return random.Random(5).randbytes(_PERIOD) * 66


def _expected(at: int, length: int) -> memoryview:
    return memoryview(_pattern())[at % _PERIOD :][:length]


class Source(io.RawIOBase):
    """A readable stream of a given size, whose bytes are generated on demand."""

    def __init__(self, size: int) -> None:
        super().__init__()
        self._size, self._at = size, 0

    def readable(self) -> bool:
        return True

    def read(self, size: int = -1) -> bytes:
        count = self._size - self._at if size < 0 else min(size, self._size - self._at)
        self._at += count
        return bytes(_expected(self._at - count, count))


class Sink(io.RawIOBase):
    """A writable stream that compares the data with the pattern at any offset, and stores nothing."""

    def __init__(self) -> None:
        super().__init__()
        self._at = 0
        self.written = 0

    def writable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        assert whence == io.SEEK_SET
        self._at = offset
        return offset

    def tell(self) -> int:
        return self._at

    def write(self, data: Any) -> int:
        assert _expected(self._at, len(data)) == data, f"wrong bytes at {self._at}"
        self._at += len(data)
        self.written += len(data)
        return len(data)


def transfer(client: Any, size: int) -> None:
    """Upload an object in parts, then download and verify it twice: by ranges, and in a single request."""
    client.create_bucket(Bucket="large")
    client.upload_fileobj(Source(size), "large", "k", Config=TRANSFER)
    assert client.head_object(Bucket="large", Key="k")["ContentLength"] == size
    by_ranges = Sink()
    client.download_fileobj("large", "k", by_ranges, Config=TRANSFER)
    assert by_ranges.written == size
    at_once = Sink()
    for chunk in client.get_object(Bucket="large", Key="k")["Body"].iter_chunks(MIB):
        at_once.write(chunk)
    assert at_once.written == size


@contextmanager
def one_worker(start_server: StartServer, scheme: str, certificate: Path) -> Iterator[tuple[RunningServer, Any]]:
    """Start a server and yield it with a client. Its data is so large that it is deleted even after a failure."""
    server = start_server(*(tls_flags(certificate) if scheme == "https" else ()), workers=1, scheme=scheme)
    try:
        yield server, server.client(verify=str(certificate), max_pool_connections=10)
    finally:
        server.kill9()
        shutil.rmtree(server.data_dir)
