"""A versioned bucket in which every request writes other bytes, so that a lost or a repeated write cannot hide."""

from __future__ import annotations

import hashlib
import random
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import NamedTuple
from urllib.parse import quote

from tests.api.s3.raw import NAMESPACE, Reply
from tests.support.servers import RunningServer
from tests.support.waiting import attempts
from tests.system.reliability.caller import Caller, CutOff, NotSent
from tests.system.reliability.crashes.writers import Unexpected

BUCKET = "ledger"
KEYS = 500
INLINE_MAX_BYTES = 4_096
SIZES_BYTES = {(16, INLINE_MAX_BYTES): 75, (INLINE_MAX_BYTES + 1, 200_000): 24, (1 << 20, 3 << 20): 1}  # with shares
READERS = 6


class Entry(NamedTuple):
    key: str
    version_id: str
    md5: str
    size_bytes: int


class Ledger:
    """Records the writes to the bucket. Any number of threads may call `write`."""

    def __init__(self) -> None:
        self.acknowledged: list[Entry] = []
        self._sent: set[str] = set()

    def write(self, caller: Caller, dice: random.Random) -> None:
        """Add a version. Raises: NotSent, CutOff, TimeoutError; Unexpected for any response other than success."""
        (sizes,) = dice.choices(list(SIZES_BYTES), list(SIZES_BYTES.values()))
        key, body = str(dice.randrange(KEYS)), dice.randbytes(dice.randint(*sizes))
        md5 = hashlib.md5(body).hexdigest()
        self._sent.add(md5)
        reply = caller.call("PUT", f"/{BUCKET}/{key}", body)
        if reply.status != 200:
            raise Unexpected(repr(reply))
        self.acknowledged.append(Entry(key, reply.headers["x-amz-version-id"], md5, len(body)))

    def blobs(self) -> list[Entry]:
        """Return the acknowledged versions whose bytes are on the disks, and not in the metadata."""
        return [each for each in self.acknowledged if each.size_bytes > INLINE_MAX_BYTES]

    def blobs_bytes(self) -> int:
        return sum(each.size_bytes for each in self.blobs())

    def complaints_of_listing(self, node: RunningServer) -> list[str]:
        """Compare the bucket's versions with the writes. A write without a response may have been applied, or not."""
        listed = list(_versions(node))
        counts = Counter(each.md5 for each in listed)
        return [
            *(f"lost: {each} is not listed" for each in set(self.acknowledged).difference(listed)),
            *(f"twice: {each}" for each in listed if counts[each.md5] > 1),
            *(f"phantom: {each}" for each in listed if each.md5 not in self._sent),
        ]


def complaints_of_reading(nodes: Sequence[RunningServer], entries: Sequence[Entry]) -> list[str]:
    """Read each version through one of the nodes. A reader stops at its first complaint."""

    def read(number: int) -> str | None:
        node = nodes[number % len(nodes)]
        with Caller(node) as caller:
            for each in entries[number::READERS]:
                reply = get(caller, f"/{BUCKET}/{each.key}?versionId={each.version_id}")
                if reply.status != 200:
                    return f"lost: {each} through {node.data_dir.name}: {reply}"
                if hashlib.md5(reply.body).hexdigest() != each.md5:
                    return f"changed: {each} through {node.data_dir.name}"
        return None

    with ThreadPoolExecutor(READERS) as pool:
        return list(filter(None, pool.map(read, range(READERS))))


def get(caller: Caller, target: str) -> Reply:
    """Send a GET, and repeat it while the node is unavailable, as it may be during any election."""
    reply = Reply(0, {}, b"")
    for _ in attempts(pause_s=0.1):
        with suppress(NotSent, CutOff):
            reply = caller.call("GET", target)
            if reply.status != 503:
                break
    return reply


def _versions(node: RunningServer) -> Iterator[Entry]:
    markers = ""
    with Caller(node) as caller:
        while True:
            page = get(caller, f"/{BUCKET}?versions{markers}")
            assert page.status == 200, page
            document = page.xml
            for each in document.iter(f"{NAMESPACE}Version"):
                key, version_id, etag, size = (
                    each.findtext(f"{NAMESPACE}{name}") for name in ("Key", "VersionId", "ETag", "Size")
                )
                yield Entry(key, version_id, etag.strip('"'), int(size))
            if document.findtext(f"{NAMESPACE}IsTruncated") != "true":
                return
            markers = f"&key-marker={key}&version-id-marker={quote(version_id, safe='')}"
