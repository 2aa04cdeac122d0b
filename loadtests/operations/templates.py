"""Describe requests as templates, and fill them in and sign them for one server.

A template may contain these names, and those that an earlier request `keeps`:

    $bucket   a bucket with the settings of the setup     $own     a name that belongs to the operation
    $shared   a name that all operations share            $new     a name that belongs to one timed request
    $slot     one of SLOTS shared names, in turn          $index   1, 2, … in a request with `times`
    $token    a token of the server's OpenID provider
    $host, $access_key, $secret_key                       the server's address, and the keys of its root user
"""

from __future__ import annotations

import base64
import hashlib
import itertools
import json
import re
import secrets
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from string import Template
from urllib.parse import parse_qsl

from bleepstore.auth import minio_messages
from bleepstore.auth.canonical import ALGORITHM, sign, signing_key
from bleepstore.auth.credentials import write_timestamp
from bleepstore.auth.payload_mode import UNSIGNED_PAYLOAD
from loadtests.support import checks
from loadtests.support.checks import StageFailed
from loadtests.support.client import Expected
from loadtests.support.measure import Answers, Job
from loadtests.support.peers import Server
from loadtests.support.prepare import Signer
from loadtests.support.setups import BUCKET_PREFIX, Setup
from loadtests.support.stage import FILL_TIMEOUT_S, Stage, random_body

SLOTS = 16
ADMIN_PATH = "/minio/admin/v3/"
BOUNDARY = "----FormBoundary7MA4YWxkTrZu0gW"

Names = dict[str, str]


@dataclass(frozen=True)
class Ask:
    """A request, and what its response must be."""

    line: str  # the method and the target
    body: str = ""
    has: str = ""  # text in the response's head or body
    status: int = 0  # by default 200 or 204
    headers: tuple[tuple[str, str], ...] = ()
    size_bytes: int = 0  # of a random body, in place of `body`
    kind: str = "s3"  # or sts, unsigned, sealed (encrypted), or form: a browser's upload to the key in `body`
    keeps: str = ""  # a regular expression, whose named groups in the response become names
    times: int = 1
    as_root: bool = False  # also in a setup with a policy

    def filled(self, names: Mapping[str, str]) -> tuple[str, str]:
        return Template(self.line).substitute(names), Template(self.body).substitute(names)

    @property
    def expected(self) -> Expected:
        return Expected(self.status, self.has.encode())


@dataclass(frozen=True)
class Operation:
    """A timed request. Each distinct request that `given` yields is sent once before it. `after` cleans up."""

    name: str  # the operation, and after a hyphen the variant
    ask: Ask
    given: tuple[Ask, ...] = ()
    after: tuple[Ask, ...] = ()

    def runs_in(self, setup: Setup) -> bool:
        """Return False for the exceptions that loadtests/README.md explains."""
        texts = "".join(each.body for each in (self.ask, *self.given))
        if setup.nodes and ("$token" in texts or "del-config-kv" in self.ask.line):
            return False
        return not (setup.tls and "$host" in texts)


class Caller:
    """Sends the requests of operations to one server. Every method may raise StageFailed."""

    def __init__(self, server: Server, token: str) -> None:
        self.server = server
        self._root = server.root or server.signer
        self._admin = replace(self._root, region="")  # as MinIO's clients sign
        self._shared = BUCKET_PREFIX + secrets.token_hex(2)
        self._numbers = itertools.count()
        self._kept: dict[tuple[str, str], Names] = {}  # by the line and body of each request that was sent
        self._names = {
            "bucket": Stage(server).bucket("operations"),
            "token": token,
            "shared": self._shared,
            "host": self._root.endpoint.partition("://")[2],
            "access_key": self._root.access_key,
            "secret_key": self._root.secret_key,
        }

    def prepare(self, operation: Operation, count: int) -> tuple[Job, list[Names]]:
        """Create what `count` timed requests need. Return them, and the names in each."""
        own = f"{self._shared}-{hashlib.sha256(operation.name.encode()).hexdigest()[:6]}"
        everybody = [
            self._names | {"own": own, "new": f"{self._shared}-{n}", "slot": f"{self._shared}-s{n % SLOTS}"}
            for n in itertools.islice(self._numbers, count)
        ]
        for ask in operation.given:
            self._provide(ask, everybody)
        return self._job(operation.ask, everybody), everybody

    def run(self, job: Job, clients: int) -> Answers:
        """Send all of a job's requests."""
        answers = job.run_here(self.server.target, clients, FILL_TIMEOUT_S)
        if answers.errors or answers.requests != len(job.requests):
            raise StageFailed(f"{self.server.name} answered {_line(job.requests[0])} with {answers.first_error}")
        return answers

    def finish(self, operation: Operation, everybody: Sequence[Names]) -> None:
        for ask in operation.after:
            self._provide(ask, everybody)
        self.server.empty_trash()

    def _provide(self, ask: Ask, everybody: Sequence[Names]) -> None:
        """Send those of the requests that have not been sent before, and add what they keep to the names."""
        firsts = [ask.filled(names | {"index": "1"}) for names in everybody]
        missing = {first: names for first, names in zip(firsts, everybody, strict=True) if first not in self._kept}
        job = self._job(ask, [each | {"index": str(n + 1)} for each in missing.values() for n in range(ask.times)])
        if ask.keeps:
            self._kept |= {
                first: self._keep(ask, each + job.body) for first, each in zip(missing, job.requests, strict=True)
            }
        elif missing:
            self.run(job, min(SLOTS, len(job.requests)))
            self._kept |= {first: {} for first in missing}
        for first, names in zip(firsts, everybody, strict=True):
            names.update(self._kept[first])

    def _keep(self, ask: Ask, request: bytes) -> Names:
        status, headers, content = checks.ask(self.server.target, request)
        found = re.search(ask.keeps, f"{headers}{content.decode(errors='replace')}", re.IGNORECASE)
        if found is None or not ask.expected.fits(status, content):
            raise StageFailed(f"{self.server.name} answered {_line(request)} with status {status}: {content[:500]!r}")
        return found.groupdict()

    def _job(self, ask: Ask, everybody: Sequence[Names]) -> Job:
        ending = f"\r\n--{BOUNDARY}--\r\n".encode() if ask.kind == "form" else b""
        body = random_body(ask.size_bytes) + ending if ask.size_bytes else b""
        requests = [self._request(ask, names, len(body)) for names in everybody]
        return Job(ask.line.partition(" ")[0], requests, body, repeats=False, expected=ask.expected)

    def _request(self, ask: Ask, names: Names, following_bytes: int) -> bytes:
        """Return a request with its own signature, as from an SDK. A random body must follow it."""
        line, text = ask.filled(names)
        method, _, target = line.partition(" ")
        path, _, query = target.partition("?")
        signer = self._admin if path.startswith(ADMIN_PATH) else self._root if ask.as_root else self.server.signer
        if ask.kind == "form":
            return _form(signer, path, text, following_bytes)
        if ask.kind == "unsigned":
            return _unsigned(signer, path, dict(ask.headers)["content-type"], text, 0)
        body = minio_messages.seal(text.encode(), signer.secret_key) if ask.kind == "sealed" else text.encode()
        headers = [(name, Template(value).substitute(names)) for name, value in ask.headers]
        headers.append(("amz-sdk-invocation-id", secrets.token_hex(16)))
        if body and ask.kind == "s3":
            headers.append(
                ("content-md5", base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode())
            )
        head = signer.head(
            method, path, len(body) + following_bytes if method in ("PUT", "POST") or body else None,
            parse_qsl(query, keep_blank_values=True), headers, in_header=True,
            payload_hash=UNSIGNED_PAYLOAD if following_bytes else hashlib.sha256(body).hexdigest(),
            service="sts" if ask.kind == "sts" else "s3",
        )  # fmt: skip
        return head + body


def _form(signer: Signer, path: str, key: str, following_bytes: int) -> bytes:
    """Return a form upload up to the first byte of its file."""
    now = write_timestamp(time.time())
    fields = {
        "key": key,
        "x-amz-algorithm": ALGORITHM,
        "x-amz-credential": f"{signer.access_key}/{now[:8]}/{signer.region}/s3/aws4_request",
        "x-amz-date": now,
    }
    conditions = [{name: value} for name, value in (fields | {"bucket": path[1:]}).items()]
    expiration = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 3_600))
    policy = base64.b64encode(json.dumps({"expiration": expiration, "conditions": conditions}).encode()).decode()
    fields |= {
        "policy": policy,
        "x-amz-signature": sign(signing_key(signer.secret_key, now[:8], signer.region), policy.encode()),
    }
    start = f"--{BOUNDARY}\r\nContent-Disposition: form-data; name="
    form = "".join(f'{start}"{name}"\r\n\r\n{value}\r\n' for name, value in fields.items())
    form += f'{start}"file"; filename="file"\r\n\r\n'
    return _unsigned(signer, path, f"multipart/form-data; boundary={BOUNDARY}", form, following_bytes)


def _unsigned(signer: Signer, path: str, content_type: str, text: str, following_bytes: int) -> bytes:
    return (
        f"POST {path} HTTP/1.1\r\nHost: {signer.endpoint.partition('://')[2]}\r\nContent-Type: {content_type}\r\n"
        f"Content-Length: {len(text) + following_bytes}\r\n\r\n{text}"
    ).encode()


def _line(request: bytes) -> str:
    return request.partition(b" HTTP/")[0].decode()
