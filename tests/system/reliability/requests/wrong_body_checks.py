"""R-10: sends every case of wrong_bodies.py, and checks the responses and what is stored."""

from __future__ import annotations

import secrets
import socket
from typing import Any

from tests.support.data_files import leaves_no_files
from tests.support.inventory import inventory
from tests.support.servers import RunningServer
from tests.support.signing import Keys
from tests.system.reliability.requests.wrong_bodies import TABLE
from tests.system.server.wire import Answer, Wire


def check_wrong_bodies(server: RunningServer) -> None:
    client, keys = server.client(), Keys(server.access_key, server.secret_key)
    bucket, targets = new_place(client)
    before = inventory(client)
    wrong = [row for row in TABLE if row.expected is not None]
    assert len(wrong) >= 40
    with leaves_no_files(server.data_dir):
        for target in targets:
            for row in wrong:
                answer = answer_to(server.port, row.make(target, keys))
                assert row.expected is not None
                assert (answer.status, answer.code) == (row.expected.status, row.expected.code), (
                    f"{row.name}: {answer.status}"
                )
        assert inventory(client) == before
    assert client.get_object(Bucket=bucket, Key="there")["Body"].read() == b"as it was"


def new_place(client: Any) -> tuple[str, tuple[str, str]]:
    bucket = f"digests-{secrets.token_hex(8)}"
    client.create_bucket(Bucket=bucket)
    client.put_object(Bucket=bucket, Key="there", Body=b"as it was")
    upload_id = client.create_multipart_upload(Bucket=bucket, Key="there")["UploadId"]
    return bucket, (f"/{bucket}/there", f"/{bucket}/there?partNumber=1&uploadId={upload_id}")


def answer_to(port: int, request: bytes) -> Answer:
    with Wire(port) as wire:
        wire.send(request)
        wire.sock.shutdown(socket.SHUT_WR)
        return wire.answer("PUT")
