"""S-03: Sends each hostile XML document to one operation and detects whether the parser follows external references."""

from __future__ import annotations

import base64
import hashlib
import os
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from tests.api.security.auth_matrix import MODES, RULES, Scene, draft_of
from tests.api.security.xml_attacks import ATTACKS, ROOTS
from tests.support.signing import sign
from tests.support.waiting import POLL_S
from tests.system.server.wire import Answer, Wire

CODES = frozenset(
    {"MalformedXML", "MalformedACLError", "MaxMessageLengthExceeded", "IllegalVersioningConfigurationException"}
)
HASHED = MODES[0]


@dataclass
class Bait:
    """A named pipe and a network address that both record any attempt to open them."""

    file: str
    url: str
    visitors: list[str] = field(default_factory=list)


@contextmanager
def bait(directory: Path) -> Iterator[Bait]:
    """Create the bait and watch it until the block ends."""
    pipe = directory / "secret"
    os.mkfifo(pipe)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        laid = Bait(str(pipe), f"http://127.0.0.1:{listener.getsockname()[1]}/x.dtd")
        listener.settimeout(POLL_S)
        is_over = threading.Event()
        watcher = threading.Thread(target=_watch, args=(laid, listener, is_over))
        watcher.start()
        try:
            yield laid
        finally:
            is_over.set()
            watcher.join()


def _watch(bait: Bait, listener: socket.socket, is_over: threading.Event) -> None:
    """Record each access before letting it continue, so that the record exists when the response arrives."""
    while not is_over.is_set():
        with suppress(TimeoutError), listener.accept()[0]:
            bait.visitors.append(bait.url)
        with suppress(OSError):
            # Opening the pipe for writing succeeds only while a reader has it open.
            pipe = os.open(bait.file, os.O_WRONLY | os.O_NONBLOCK)
            bait.visitors.append(bait.file)
            os.close(pipe)


def check_hostile_documents(scene: Scene, bait: Bait, operation: str) -> None:
    """Check that each document is rejected with 400, and that the server does not open the bait."""
    for name, attack in ATTACKS.items():
        answer = send_document(scene, operation, attack(ROOTS[operation], bait.file, bait.url))
        assert not bait.visitors, f"{name}: somebody opened {set(bait.visitors)}"
        assert answer.status == 400, f"{name}: {answer.status} {answer.code}"
        # That document is well-formed, and S3 Select has its own code for one without a query.
        lacks_query = (operation, name) == ("SelectObjectContent", "a long text")
        assert answer.code in ({"MissingRequiredParameter"} if lacks_query else CODES), f"{name}: {answer.code}"


def send_document(scene: Scene, operation: str, document: bytes) -> Answer:
    rule = next(rule for rule in RULES if rule.operation == operation)
    draft = draft_of(rule, scene, HASHED).copy(body=document)
    if operation == "DeleteObjects":
        draft.headers.append(("x-amz-checksum-sha256", base64.b64encode(hashlib.sha256(document).digest()).decode()))
    with Wire(scene.port) as wire:
        try:
            wire.send(sign(draft, scene.keys).wire())
        except ConnectionError:
            pass  # rejected because of its length; the response can still be read
        return wire.answer()
