"""R-28: a client that has started to read an object gets all of it, even if it is deleted or overwritten meanwhile.

The last test proves that the check can fail, by truncating a blob file instead of removing it.
"""

from __future__ import annotations

import hashlib
import io
import os
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Any

import pytest

from bleepstore.bootstrap.command_store import opened
from bleepstore.config import load_config
from bleepstore.core.clock.moment import Moment, Span
from bleepstore.core.gc.delete_guard import DeleteGuard
from bleepstore.core.gc.garbage import FAR_FUTURE_MS, GarbageCollector
from bleepstore.core.gc.sweep import LEASE
from bleepstore.core.gc.sweep_report import SweepReport
from bleepstore.core.mode import Effect
from bleepstore.domain.types import GarbageKind
from tests.conftest import StartServer
from tests.support.data_files import blob_files
from tests.support.select import records, select
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, sign
from tests.support.waiting import NEVER_S, eventually, let_pass, wait_until
from tests.system.server.wire import Wire

SIZE_BYTES = 12 << 20  # more than the socket buffers hold, so the server is still reading the file
RECEIVE_BUFFER_BYTES = 64 << 10
STEP_BYTES = 64 << 10
LONG_S = 60


@pytest.mark.parametrize(
    ("readers", "seconds"), [(8, 0), pytest.param(50, LONG_S, marks=[pytest.mark.nightly, pytest.mark.timeout(900)])]
)
def test_download_completes_after_its_object_is_deleted_or_overwritten(
    start_server: StartServer, readers: int, seconds: int
) -> None:
    """R-28: half of the objects are deleted, the rest are overwritten, and the sweep removes all of the old files."""
    # In the short variant the readers are idle, so the stall timeout must not disconnect them.
    limits = () if seconds else ("--server.limits.body_stall_timeout_s", str(NEVER_S))
    server = start_server("--storage.garbage_grace_s", "1", *limits, workers=2)
    client = server.client()
    with reading(server, client, readers) as reads:
        for number in range(readers):
            if number % 2:
                client.delete_object(Bucket="bucket", Key=str(number))
            else:
                client.put_object(Bucket="bucket", Key=str(number), Body=b"another")
        assert eventually(lambda: not blob_files(server.data_dir))
        _read_on(reads, seconds)
        assert [_digest(wire) for wire in reads] == list(reads.values())


def test_a_download_and_a_query_keep_the_parts_that_they_have_yet_to_open(start_server: StartServer) -> None:
    """R-28: the test itself sweeps, as of the moment when the grace period ends for an object deleted after theirs."""
    server = start_server(
        "--storage.garbage_grace_s", "1", "--server.limits.body_stall_timeout_s", str(NEVER_S), workers=2
    )
    config = load_config({"data_dir": str(server.data_dir), "storage.garbage_grace_s": "1"}, server.environment())
    server.terminate()
    with opened(config, Effect.NONE) as store:
        assert store.metadata.lease(LEASE, "test", FAR_FUTURE_MS, 1)
    server.start()
    client, content = server.client(), b"".join(b"%01023d\n" % number for number in range(64 << 10))
    client.create_bucket(Bucket="bucket")
    client.put_object(Bucket="bucket", Key="witness", Body=bytes(SIZE_BYTES))
    (witness,) = blob_files(server.data_dir)
    for key in ("downloaded", "queried"):
        client.upload_fileobj(io.BytesIO(content), "bucket", key)
    download = client.get_object(Bucket="bucket", Key="downloaded")["Body"]
    query = select(client, "bucket", Key="queried")
    for key in ("downloaded", "queried", "witness"):
        client.delete_object(Bucket="bucket", Key=key)
    with opened(config, Effect.NONE) as store:
        oldest = partial(store.metadata.garbage, FAR_FUTURE_MS, 3)
        (cut_off_ms,) = (row.created_ms + 1 for row in oldest() if row.kind is GarbageKind.BLOB)
        wait_until(lambda: oldest()[1].created_ms > cut_off_ms, "both holds")
        collector = GarbageCollector(store, DeleteGuard(store), SweepReport())
        collector.run(Moment(1_000, cut_off_ms + 1_000, (Span(0, cut_off_ms, is_steady=True),)))
    assert not witness.exists()
    assert (records(query) == content, download.read() == content) == (True, True)


def test_blob_truncated_during_a_download_fails_the_check(start_server: StartServer) -> None:
    """R-28."""
    server = start_server()
    with reading(server, server.client(), 1) as reads:
        for path in blob_files(server.data_dir):
            os.truncate(path, SIZE_BYTES // 2)
        (wire,) = reads
        with pytest.raises(AssertionError):
            assert _digest(wire) == reads[wire]


@contextmanager
def reading(server: RunningServer, client: Any, count: int) -> Iterator[dict[Wire, str]]:
    """Yield connections on which GET responses have started, each mapped to the digest of its object."""
    client.create_bucket(Bucket="bucket")
    reads = {}
    with ExitStack() as open_until_the_end:
        for number in range(count):
            content = hashlib.sha256(b"%d" % number).digest() * (SIZE_BYTES // 32)
            client.put_object(Bucket="bucket", Key=str(number), Body=content)
            wire = open_until_the_end.enter_context(Wire(server.port, receive_buffer=RECEIVE_BUFFER_BYTES))
            wire.send(sign(Draft("GET", f"/bucket/{number}"), Keys(server.access_key, server.secret_key)).wire())
            wire.sock.recv(1, socket.MSG_PEEK)
            reads[wire] = hashlib.sha256(content).hexdigest()
        yield reads


def _read_on(reads: dict[Wire, str], seconds: int) -> None:
    """Read a small part of each response once a second, like a slow client."""
    for _ in range(seconds):
        for wire in reads:
            wire.rest += wire.sock.recv(STEP_BYTES)
        let_pass(1)


def _digest(wire: Wire) -> str:
    answer = wire.answer()
    assert answer.status == 200
    return hashlib.sha256(answer.body).hexdigest()
