"""Measure what replication costs a PUT of 1 KiB, and how soon replicas arrive, beside MinIO in one run.

    MINIO_BIN=… MC_BIN=… python -m loadtests.features.replication [--rounds 3] [--duration 3] [-- SERVER FLAG…]

Each server replicates to a second server of its own kind, and `mc replicate add` sets both up. BleepStore's
destination logs the time of each replica's request. MinIO logs no requests, so its source reports each completed
replication to a webhook instead. See loadtests/features/events.py.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from datetime import datetime
from pathlib import Path
from typing import Any, TextIO

from loadtests.features import events
from loadtests.support import sink
from loadtests.support.delivery import BUCKET, Setup, create_bucket
from loadtests.support.peers import OURS, PeerFailed, Server
from tests.support.servers import boto_client

MC_TIMEOUT_S = 60

_STORED = re.compile(r"^(\S+) info request\.finished .* operation=PutObject .* key=(\S+) status=200 ", re.MULTILINE)


class RequestLog:
    """Follows the log of a BleepStore server with the default level and format."""

    def __init__(self, file: TextIO) -> None:
        self._file = file
        self._unfinished_line = ""

    def arrivals(self) -> dict[str, float]:
        """Return the keys that were stored since the last call, each with its time on CLOCK_MONOTONIC."""
        lines, _, self._unfinished_line = (self._unfinished_line + self._file.read()).rpartition("\n")
        offset_s = time.monotonic() - time.time()
        return {key: datetime.fromisoformat(at).timestamp() + offset_s for at, key in _STORED.findall(lines)}


@contextmanager
def replication(name: str, directory: Path, flags: Sequence[str]) -> Iterator[Setup]:
    with ExitStack() as stack:
        receiver = None if name == OURS else stack.enter_context(sink.running())
        hook = {} if receiver is None else events.minio_webhook(receiver.url)
        source, destination = (stack.enter_context(events.start(name, directory / each, flags, hook)) for each in "ab")
        create_versioned_bucket(source)
        create_versioned_bucket(destination)
        if receiver is None:
            arrivals = RequestLog(stack.enter_context((directory / "b" / "data.log").open())).arrivals
        else:
            events.announce(source, "s3:Replication:OperationCompletedReplication")
            arrivals = receiver.arrivals
        program = os.environ.get("MC_BIN", ".tools/mc/bin/mc")
        done = subprocess.run(
            [program, "replicate", "add", f"source/{BUCKET}", "--remote-bucket", f"{_url(destination)}/{BUCKET}"],
            env={"HOME": str(directory), "MC_HOST_source": _url(source)},
            capture_output=True,
            timeout=MC_TIMEOUT_S,
            check=False,
        )
        if done.returncode:
            raise PeerFailed(f"mc replicate add failed: {done.stderr.decode()}")
        yield Setup(source, arrivals, destination.target.pid or 0)


def create_versioned_bucket(server: Server) -> None:
    """Replication needs versioning, so the server that it is compared with has it too."""
    create_bucket(server)
    _client(server).put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})


def _client(server: Server) -> Any:
    return boto_client(server.signer.endpoint, server.signer.access_key, server.signer.secret_key)


def _url(server: Server) -> str:
    signer = server.signer
    return signer.endpoint.replace("//", f"//{signer.access_key}:{signer.secret_key}@")


if __name__ == "__main__":
    sys.exit(events.main(feature=replication, prepare=create_versioned_bucket))
