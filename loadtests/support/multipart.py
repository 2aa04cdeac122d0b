"""A workload of multipart uploads, in which each connection performs one upload after another.

One operation is a whole upload: create it, send its parts in sequence, and complete it. Each client is a process with
one blocking connection. It signs requests as it sends them, which costs little compared with sending parts of 8 MiB.
"""

from __future__ import annotations

import hashlib
import http.client
import random
import re
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from bleepstore.auth.signing import Pairs
from loadtests.support import sdk
from loadtests.support.client import ERRORS_MAX, Outcome, Target, connect
from loadtests.support.prepare import Signer

PART_BYTES = 8 << 20


@dataclass(frozen=True)
class Uploads:
    """Multipart uploads to each of `keys`, with `parts` parts each. Requires one client process per connection."""

    signer: Signer
    bucket: str
    keys: Sequence[str]
    parts: int
    body: bytes  # the content of a part, which is rotated by a random offset each time it is sent
    chunks: Sequence[bytes] = ()  # if given, requests are sent as boto3 sends them, and each part is these chunks

    def client(self, target: Target, number: int, clients: int, connections: int) -> Callable[[float], Outcome]:
        if connections != 1:
            raise ValueError("an uploading client has one connection")
        return lambda duration_s: self._run(target, self.keys[number::clients], duration_s)

    def _run(self, target: Target, keys: Sequence[str], duration_s: float) -> Outcome:
        outcome = Outcome(began_s=time.monotonic())
        connection = _Connection(target)
        cpu_s = time.process_time()
        for key in keys:
            began_s = time.monotonic()
            if began_s - outcome.began_s >= duration_s or outcome.errors >= ERRORS_MAX:
                break
            try:
                self._upload(connection, f"/{self.bucket}/{key}")
                outcome.seconds.append(time.monotonic() - began_s)
            except (OSError, http.client.HTTPException, ValueError) as error:
                connection.reopen()
                outcome.errors += 1
                outcome.first_error = outcome.first_error or repr(error)
        outcome.ended_s = time.monotonic()
        outcome.cpu_s = time.process_time() - cpu_s
        outcome.closed = connection.reopened
        connection.sock.close()
        return outcome

    def _upload(self, connection: _Connection, path: str) -> None:
        algorithm = [("x-amz-checksum-algorithm", "CRC32")] if self.chunks else []
        upload = _element(self._post(connection, path, [("uploads", "")], algorithm, b""), "UploadId")
        entries = []
        for number in range(1, self.parts + 1):
            headers = self._part(connection, path, [("partNumber", str(number)), ("uploadId", upload)])
            checksum = f"<ChecksumCRC32>{headers[sdk.CRC32]}</ChecksumCRC32>" if self.chunks else ""
            entries.append(f"<Part><PartNumber>{number}</PartNumber><ETag>{headers['ETag']}</ETag>{checksum}</Part>")
        manifest = f"<CompleteMultipartUpload>{''.join(entries)}</CompleteMultipartUpload>".encode()
        _element(self._post(connection, path, [("uploadId", upload)], [], manifest), "ETag")

    def _post(self, connection: _Connection, path: str, query: Pairs, headers: Pairs, body: bytes) -> bytes:
        digest = hashlib.sha256(body).hexdigest()
        head = self.signer.head(
            "POST", path, len(body), query, headers, in_header=bool(self.chunks), payload_hash=digest
        )
        return connection.ask([head + body])[1]

    def _part(self, connection: _Connection, path: str, query: Pairs) -> http.client.HTTPMessage:
        if not self.chunks:
            whole, at = memoryview(self.body), random.randrange(len(self.body))
            return connection.ask([self.signer.head("PUT", path, len(whole), query), whole[at:], whole[:at]])[0]
        connection.announce(sdk.put(self.signer, path, len(self.body), query))
        return connection.ask(self.chunks)[0]


class _Connection:
    """A blocking connection that is opened again if the server closes it after a response."""

    def __init__(self, target: Target) -> None:
        self._target = target
        self.sock, self.reopened = connect(target), 0

    def reopen(self) -> None:
        self.sock.close()
        self.sock = connect(self._target)
        self.reopened += 1

    def announce(self, head: bytes) -> None:
        """Send a request's head, and wait for 100 Continue. Raises: ValueError for any other response."""
        self.sock.sendall(head)
        with self.sock.makefile("rb") as interim:
            if not (line := interim.readline()).startswith(b"HTTP/1.1 100"):
                raise ValueError(f"expected 100 Continue: {line!r}")
            http.client.parse_headers(interim)

    def ask(self, pieces: Sequence[bytes | memoryview]) -> tuple[http.client.HTTPMessage, bytes]:
        """Send the pieces, and return the response's headers and body. Raises: ValueError unless the status is 200."""
        for piece in pieces:
            self.sock.sendall(piece)
        response = http.client.HTTPResponse(self.sock)
        response.begin()
        content = response.read()
        if response.status != 200:
            raise ValueError(f"status {response.status}: {content[:300]!r}")
        if response.will_close:
            self.reopen()
        return response.headers, content


def _element(content: bytes, name: str) -> str:
    """Return the text of an XML element. Raises: ValueError if it is missing.

    CompleteMultipartUpload can fail with status 200, and a missing element is the sign of that.
    """
    found = re.search(rf"<{name}>([^<]+)</{name}>".encode(), content)
    if found is None:
        raise ValueError(f"no {name}: {content[:300]!r}")
    return found[1].decode()
