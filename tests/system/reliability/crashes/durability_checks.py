"""R-05: traces a real server, and checks the order of the system calls of each request."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from tests.support.components import require
from tests.support.servers import RunningServer
from tests.system.reliability.caller import Caller
from tests.system.reliability.crashes.strace_order import attach, parse, violations

SERVER_KINDS = ("put", "put", "commit", "commit", "put", "commit", "commit", "commit")
LARGE = bytes(300_000)  # above any inline limit


def watch_server(directory: Path, server: RunningServer, rounds: int) -> list[str]:
    """Trace a worker, and return a message for each request whose system calls are in the wrong order."""
    client = server.client()
    client.create_bucket(Bucket="bucket")
    (worker,) = server.worker_pids()
    output = directory / "trace"
    watching = attach(require("strace"), output, worker)
    try:
        for number in range(rounds):
            one_round(client, f"k{number}")
        # A client can get a response before strace has recorded it. The worker cannot send another until strace has, so
        # one more request ensures that the trace is complete.
        with Caller(server) as caller:
            assert caller.call("GET", "/bucket/missing").status == 404
    finally:
        watching.terminate()
        watching.wait()
    calls = parse(output.read_text(errors="replace").splitlines())
    blobs, wal = str(server.data_dir / "objects" / "blobs"), str(server.data_dir / "metadata.db-wal")
    return violations(list(calls), SERVER_KINDS * rounds, blobs, wal)


def one_round(client: Any, key: str) -> None:
    """Send the requests of SERVER_KINDS: blob PUTs, an inline PUT, a multipart upload and deletes."""
    client.put_object(Bucket="bucket", Key=key, Body=LARGE)
    client.put_object(Bucket="bucket", Key=key, Body=LARGE)
    client.put_object(Bucket="bucket", Key="small", Body=b"inline")
    upload = client.create_multipart_upload(Bucket="bucket", Key=key)
    where = {"Bucket": "bucket", "Key": key, "UploadId": upload["UploadId"]}
    part = client.upload_part(**where, PartNumber=1, Body=LARGE)
    client.complete_multipart_upload(**where, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]})
    client.delete_object(Bucket="bucket", Key=key)
    client.delete_object(Bucket="bucket", Key="small")
