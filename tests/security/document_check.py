"""S-03 as a function of a server: each hostile document at one operation, and bait for whoever follows a reference."""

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

from tests.security.auth_matrix import MODES, RULES, Scene, draft_of
from tests.security.xml_attacks import ATTACKS, ROOTS
from tests.server.wire import Answer, Wire
from tests.support.signing import sign
from tests.support.waiting import POLL_S

CODES = frozenset(
    {"MalformedXML", "MalformedACLError", "MaxMessageLengthExceeded", "IllegalVersioningConfigurationException"}
)
HASHED = MODES[0]


@dataclass
class Bait:
    """A file that keeps its reader waiting, and an address; both notice visitors."""

    file: str
    url: str
    visitors: list[str] = field(default_factory=list)


@contextmanager
def bait(directory: Path) -> Iterator[Bait]:
    """Watched until the end of the block."""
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
    """Note each visitor before letting it go on, so that the note is there when its request is answered."""
    while not is_over.is_set():
        with suppress(TimeoutError), listener.accept()[0]:
            bait.visitors.append(bait.url)
        with suppress(OSError):
            # Opening to write succeeds only while somebody has it open to read.
            pipe = os.open(bait.file, os.O_WRONLY | os.O_NONBLOCK)
            bait.visitors.append(bait.file)
            os.close(pipe)


def check_hostile_documents(scene: Scene, bait: Bait, operation: str) -> None:
    """Each is refused by 400, and nobody takes the bait."""
    for name, attack in ATTACKS.items():
        answer = send_document(scene, operation, attack(ROOTS[operation], bait.file, bait.url))
        assert not bait.visitors, f"{name}: somebody opened {set(bait.visitors)}"
        assert answer.status == 400, f"{name}: {answer.status} {answer.code}"
        assert answer.code in CODES, f"{name}: {answer.code}"


def send_document(scene: Scene, operation: str, document: bytes) -> Answer:
    rule = next(rule for rule in RULES if rule.operation == operation)
    draft = draft_of(rule, scene, HASHED).copy(body=document)
    if operation == "DeleteObjects":
        draft.headers.append(("x-amz-checksum-sha256", base64.b64encode(hashlib.sha256(document).digest()).decode()))
    with Wire(scene.port) as wire:
        try:
            wire.send(sign(draft, scene.keys).wire())
        except ConnectionError:
            pass  # refused by its length; the answer is there
        return wire.answer()
