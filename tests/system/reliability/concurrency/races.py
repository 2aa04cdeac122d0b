"""Reusable checks for R-21 to R-24: the permitted outcomes of concurrent requests."""

from __future__ import annotations

import hashlib
import itertools
import random
import secrets
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

from tests.support.exchange import exchange
from tests.support.servers import RunningServer
from tests.support.signing import Draft, Keys, sign
from tests.system.reliability.concurrency.racing import volley, wire_of_each_worker
from tests.system.reliability.concurrency.register import Operation, violations
from tests.system.reliability.ticks import tick
from tests.system.server.wire import Answer, Wire

RACERS = 64
COMPLETERS = 16
HEADWAYS_S = (0.0, 0.001, 0.002, 0.004)
SIZES = (20, 3_000, 65_537, 200_000)  # inline and as files
IF_ABSENT = ("If-None-Match", "*")

Request = tuple[str, bytes]


@dataclass(frozen=True)
class Arena:
    """A bucket, with helpers that build and send requests for its keys."""

    server: RunningServer
    bucket: str

    @classmethod
    def fresh(cls, server: RunningServer, client: Any) -> Arena:
        bucket = f"race-{secrets.token_hex(8)}"
        client.create_bucket(Bucket=bucket)
        return cls(server, bucket)

    def request(self, method: str, target: str, body: bytes = b"", headers: Sequence[tuple[str, str]] = ()) -> Request:
        """Build a signed request. `target` is the part of the URL after the bucket: "/key?query"."""
        keys = Keys(self.server.access_key, self.server.secret_key)
        return method, sign(Draft(method, f"/{self.bucket}{target}", list(headers), body), keys).wire()

    def ask(self, requests: Sequence[Request]) -> list[Answer]:
        return exchange(self.server.port, requests)

    def one(self, method: str, target: str, body: bytes = b"") -> Answer:
        return self.ask([self.request(method, target, body)])[0]


# -- one key -----------------------------------------------------------------------------------------------


@dataclass
class _Register:
    """One key with concurrent writers and readers, and the history of their operations."""

    arena: Arena
    history: list[Operation] = field(default_factory=list)

    def write(self, writer: int, count: int) -> None:
        dice = random.Random(writer)
        with Wire(self.arena.server.port) as wire:
            for number in range(count):
                self.put(wire, f"{writer}/{number} ".encode().ljust(dice.choice(SIZES), b"."))

    def read(self, is_over: threading.Event) -> None:
        with Wire(self.arena.server.port) as wire:
            while not is_over.is_set():
                self.get(wire)

    def put(self, wire: Wire, body: bytes) -> None:
        request, etag = self.arena.request("PUT", "/register", body), hashlib.md5(body).hexdigest()
        start, answer, end = tick(), _ask(wire, request), tick()
        assert (answer.status, answer.header("etag")) == (200, f'"{etag}"'), (
            f"a write was answered {answer.status} {answer.header('etag')}"
        )
        self.history.append(Operation(True, etag, start, end))

    def get(self, wire: Wire) -> None:
        request = self.arena.request("GET", "/register")
        start, answer, end = tick(), _ask(wire, request), tick()
        etag = (answer.header("etag") or "").strip('"')
        assert (answer.status, hashlib.md5(answer.body).hexdigest()) == (200, etag), (
            f"a read was answered {answer.status}, {len(answer.body)} bytes that are not {etag}"
        )
        self.history.append(Operation(False, etag, start, end))


def check_one_key(server: RunningServer, client: Any, writes: int, *, writers: int = 16, readers: int = 16) -> int:
    """Check that every body matches its ETag and that the key's history is linearizable.

    Return the number of operations. The readers continue until all writes are done. The key is also read before the
    concurrent writes and after them.
    """
    register, is_over = _Register(Arena.fresh(server, client)), threading.Event()
    with Wire(server.port) as wire:
        register.put(wire, b"before anybody else")
        register.get(wire)
    with ThreadPoolExecutor(writers + readers) as pool:
        reading = [pool.submit(register.read, is_over) for _ in range(readers)]
        try:
            list(pool.map(register.write, range(writers), itertools.repeat(writes // writers)))
        finally:
            is_over.set()
        for reader in reading:
            reader.result()
    with Wire(server.port) as wire:
        register.get(wire)
    assert not (found := violations(register.history)), f"not linearizable: {found[:5]}"
    return len(register.history)


def _ask(wire: Wire, request: Request) -> Answer:
    wire.send(request[1])
    return wire.answer(request[0])


# -- conditional writes ------------------------------------------------------------------------------------

Racers = Callable[[Arena, str], list[Request]]


def putters(arena: Arena, key: str) -> list[Request]:
    bodies = [f"of racer {number}".encode().ljust(SIZES[number % len(SIZES)]) for number in range(RACERS)]
    return [arena.request("PUT", f"/{key}", body, [IF_ABSENT]) for body in bodies]


def copiers(arena: Arena, key: str) -> list[Request]:
    arena.one("PUT", "/source", b"copied")
    headers = [IF_ABSENT, ("x-amz-copy-source", f"/{arena.bucket}/source")]
    return [arena.request("PUT", f"/{key}", b"", headers) for _ in range(RACERS)]


def completers(arena: Arena, key: str) -> list[Request]:
    uploads = new_uploads(arena, key, COMPLETERS, parts=1)
    return [
        arena.request("POST", f"/{key}?uploadId={upload_id}", completion({1: etags[0]}), [IF_ABSENT])
        for upload_id, etags in uploads
    ]


def all_kinds(arena: Arena, key: str) -> list[Request]:
    return [*putters(arena, key)[:32], *copiers(arena, key)[:16], *completers(arena, key)]


def check_one_winner(server: RunningServer, client: Any, racers: Racers, rounds: int) -> None:
    """Check that exactly one of the concurrent `If-None-Match: *` writes to a key succeeds in every round."""
    arena = Arena.fresh(server, client)
    with volley(server.port, RACERS) as shots:
        for number in range(rounds):
            key = f"key{number}"
            answers = shots.fire(racers(arena, key))
            # CompleteMultipartUpload can report an error in the body of a 200 response.
            won = [answer for answer in answers if answer.status == 200 and not answer.code]
            lost = {(answer.status, answer.code) for answer in answers if answer not in won}
            assert len(won) == 1, f"round {number}: {len(won)} winners"
            assert lost <= {(412, "PreconditionFailed"), (409, "ConditionalRequestConflict")}, lost
            stored = arena.one("GET", f"/{key}").header("etag")
            assert stored == (won[0].header("etag") or _text(won[0], "ETag").replace("&quot;", '"')), f"round {number}"


# -- one upload --------------------------------------------------------------------------------------------


Fire = Callable[[list[Request], list[Request]], list[Answer]]  # sends Completes and Aborts


def check_upload_ends_once(server: RunningServer, client: Any, rounds: int) -> None:
    """Check that racing Aborts and Completes with two different part lists have a single, lasting outcome.

    A race may always end the same way, so the first two rounds force one outcome each. The other rounds send all
    requests at once.
    """
    arena, dice = Arena.fresh(server, client), random.Random(23)
    with volley(server.port, 8) as shots:

        def completes_first(completes: list[Request], aborts: list[Request]) -> list[Answer]:
            return shots.fire(completes) + shots.fire(aborts)

        def aborts_first(completes: list[Request], aborts: list[Request]) -> list[Answer]:
            return shots.fire(aborts) + shots.fire(completes)

        def at_once(completes: list[Request], aborts: list[Request]) -> list[Answer]:
            # An Abort is faster than a Complete, so it would always win unless the Completes had a head start.
            return shots.fire(completes, aborts, dice.choice(HEADWAYS_S))

        assert _one_upload(arena, "completes-first", completes_first) == "completed"
        assert _one_upload(arena, "aborts-first", aborts_first) == "aborted"
        for number in range(rounds):
            _one_upload(arena, f"key{number}", at_once)


def _one_upload(arena: Arena, key: str, fire: Fire) -> str:
    ((upload_id, etags),) = new_uploads(arena, key, 1, parts=2)
    target = f"/{key}?uploadId={upload_id}"
    lists = [completion({part: etags[part - 1]}) for part in (1, 2)]
    completes = [arena.request("POST", target, lists[at % 2]) for at in range(5)]
    aborts = [arena.request("DELETE", target)] * 3
    answers = fire(completes, aborts)
    made = {_text(answer, "ETag") for answer in answers if answer.status == 200 and not answer.code}
    aborted = [answer for answer in answers if answer.status == 204]
    refused = {answer.code for answer in answers if answer.status >= 400}
    assert (len(made), len(aborted)) in ((1, 0), (0, len(aborts))), f"{key}: {len(made)} objects, {len(aborted)} aborts"
    assert refused <= {"NoSuchUpload"}, refused
    again = [arena.one("POST", target, document) for document in lists]
    assert arena.one("DELETE", target).code == ("" if aborted else "NoSuchUpload")
    if aborted:
        assert {answer.code for answer in again} == {"NoSuchUpload"}
        assert arena.one("GET", f"/{key}").status == 404
        return "aborted"
    assert {_text(answer, "ETag") for answer in again if answer.status == 200} == made
    assert sorted(answer.status for answer in again) == [200, 404]
    assert arena.one("HEAD", f"/{key}").header("etag") == made.pop().replace("&quot;", '"')
    return "completed"


def new_uploads(arena: Arena, key: str, count: int, *, parts: int) -> list[tuple[str, list[str]]]:
    """Create uploads for a key, and return (upload id, part ETags) for each. Every part has different content."""
    created = arena.ask([arena.request("POST", f"/{key}?uploads")] * count)
    ids = [_text(answer, "UploadId") for answer in created]
    bodies = [f"{upload_id}, part {part}".encode() for upload_id in ids for part in range(1, parts + 1)]
    places = [(upload_id, part) for upload_id in ids for part in range(1, parts + 1)]
    answers = arena.ask([
        arena.request("PUT", f"/{key}?partNumber={part}&uploadId={upload_id}", body)
        for (upload_id, part), body in zip(places, bodies, strict=True)
    ])  # fmt: skip
    etags = [(answer.header("etag") or "").strip('"') for answer in answers]
    return [(upload_id, etags[at * parts : (at + 1) * parts]) for at, upload_id in enumerate(ids)]


def completion(etags: dict[int, str]) -> bytes:
    parts = "".join(f"<Part><PartNumber>{part}</PartNumber><ETag>{etag}</ETag></Part>" for part, etag in etags.items())
    return f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()


# -- listings ----------------------------------------------------------------------------------------------


def check_listings_are_fresh(server: RunningServer, client: Any, steps: int, *, threads: int = 4) -> None:
    """Check that every worker immediately lists a change that another has acknowledged, under concurrent writes."""
    arena = Arena.fresh(server, client)
    with ThreadPoolExecutor(threads) as pool:
        walks = [pool.submit(_walk, arena, number, steps // threads) for number in range(threads)]
        for walk in walks:
            walk.result()


def _walk(arena: Arena, number: int, steps: int) -> None:
    """Change keys under this thread's prefix through one worker, list them through another, and compare."""
    dice = random.Random(number)
    there: dict[str, str] = {}
    prefix = quote(f"walk {number}/", safe="")
    listings = [
        arena.request("GET", f"?list-type=2&prefix={prefix}"),
        arena.request("GET", f"?prefix={prefix}"),
        arena.request("GET", f"?versions&prefix={prefix}"),
    ]
    with wire_of_each_worker(arena.server) as wires:
        for step in range(steps):
            key = f"walk {number}/{dice.randrange(30)}"
            if key in there and dice.random() < 0.5:
                method, body = "DELETE", b""
                del there[key]
            else:
                method, body = "PUT", f"step {step}".encode()
                there[key] = f'"{hashlib.md5(body).hexdigest()}"'
            writer, reader = dice.sample(range(len(wires)), 2) if len(wires) > 1 else (0, 0)
            answer = _ask(wires[writer], arena.request(method, f"/{quote(key)}", body))
            assert answer.status in (200, 204), answer.code
            listed = _ask(wires[reader], dice.choice(listings))
            found = dict(zip(_texts(listed, "Key"), _texts(listed, "ETag"), strict=True))
            assert found == {key: etag.replace('"', "&quot;") for key, etag in there.items()}, (
                f"step {step}, {method} {key}"
            )


def _texts(answer: Answer, name: str) -> list[str]:
    return [piece.partition(f"</{name}>")[0] for piece in answer.body.decode().split(f"<{name}>")[1:]]


def _text(answer: Answer, name: str) -> str:
    return next(iter(_texts(answer, name)), "")
