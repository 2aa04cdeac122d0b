"""Prepare and sign requests before the clock starts, so that the client does no such work during a measurement."""

from __future__ import annotations

import random
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from urllib.parse import quote, urlencode

from bleepstore.auth.credentials import Credential
from bleepstore.auth.payload_mode import UNSIGNED_PAYLOAD
from bleepstore.auth.signing import Pairs, sign_headers
from bleepstore.domain.principals import Principal
from loadtests.presigner import Presigner
from loadtests.support.measure import Job

LIST_KEYS = 100
LIST_PAGES = 50
READ_KEYS_MAX = 2_000  # GET and HEAD use at most this many different objects
PUTS_PER_S_MAX = {1 << 10: 6_000, 64 << 10: 3_000, 1 << 20: 400}  # prepared per second; a faster server ends early


@dataclass(frozen=True)
class Signer:
    """Creates signed requests for one server and one key pair. `endpoint` is scheme://host:port."""

    endpoint: str
    access_key: str
    secret_key: str
    region: str

    def head(
        self,
        method: str,
        path: str,
        length: int | None = None,
        query: Pairs = (),
        headers: Pairs = (),
        *,
        in_header: bool = False,
        age_s: float = 0,
        payload_hash: str = UNSIGNED_PAYLOAD,
        service: str = "s3",
    ) -> bytes:
        """Return the head of one signed request. `path` is not percent-encoded, `headers` have lower-case names.

        By default the request is presigned for six hours. With `in_header`, the signature is in the Authorization
        header instead. It is then dated `age_s` seconds ago, and is valid for 15 minutes from that date.
        """
        path = quote(path)
        if in_header:
            target = path + ("?" + urlencode(query, quote_via=quote) if query else "")
            headers = sign_headers(
                method, self.endpoint + target, headers, Credential(self.access_key, self.secret_key, Principal(id="")),
                region=self.region, now_s=time.time() - age_s, payload_hash=payload_hash, service=service,
            ).headers  # fmt: skip
        else:
            target = self._presigner.target(method, path, query, dict(headers))
        lines = [f"{name}: {value}" for name, value in headers if name != "host"]
        lines += [] if length is None else [f"Content-Length: {length}"]
        return "\r\n".join([f"{method} {target} HTTP/1.1", f"Host: {self._presigner.host}", *lines, "", ""]).encode()

    @cached_property
    def _presigner(self) -> Presigner:
        return Presigner(self.endpoint, self.access_key, self.secret_key, self.region)


def puts(signer: Signer, bucket: str, folder: str, size_bytes: int, duration_s: float) -> tuple[Job, list[str]]:
    """Return PUTs of new keys below `folder`, more than are likely to be needed, and their keys in the same order."""
    dice = random.Random(size_bytes)
    keys = [f"{folder}/{number:06d}" for number in range(int(PUTS_PER_S_MAX[size_bytes] * duration_s))]
    dice.shuffle(keys)  # no application writes its keys in order
    heads = [signer.head("PUT", f"/{bucket}/{key}", size_bytes) for key in keys]
    return Job("PUT", heads, dice.randbytes(size_bytes), repeats=False), keys


def others(signer: Signer, bucket: str, folder: str, written: Sequence[str]) -> Iterator[Job]:
    """Yield GET, HEAD and LIST jobs for the written keys, then a job that deletes them. Each is prepared lazily."""
    for method in ("GET", "HEAD"):
        some = written[:READ_KEYS_MAX]
        yield Job(method, [signer.head(method, f"/{bucket}/{key}") for key in some], b"", repeats=True)
    yield Job("LIST", list(_pages(signer, bucket, folder, sorted(written))), b"", repeats=True)
    yield Job("DELETE", [signer.head("DELETE", f"/{bucket}/{key}") for key in written], b"", repeats=False)


def _pages(signer: Signer, bucket: str, folder: str, ordered: Sequence[str]) -> Iterator[bytes]:
    """Yield requests for full pages whose first keys are spread over the whole folder."""
    last = max(1, len(ordered) - LIST_KEYS)
    for number in range(LIST_PAGES):
        after = ordered[number * last // LIST_PAGES]
        page = [("list-type", "2"), ("max-keys", str(LIST_KEYS)), ("prefix", f"{folder}/"), ("start-after", after)]
        yield signer.head("GET", f"/{bucket}", query=page)
