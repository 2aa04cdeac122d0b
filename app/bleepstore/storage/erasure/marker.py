"""Keeps the ownership marker on every disk of a pool, as the document `marker`:

    1 1798347600000 5f3a09c2\\n{"place": …}
    | |             |         the marker
    | |             CRC-32 of the sequence number and the marker, in hexadecimal
    | sequence number
    format

A disk that was away has an older marker, so the highest sequence number applies. A write needs a majority, which
guarantees that it has seen the last successful write. A read needs only one disk, so that a server can start and serve
reads with most disks missing.
"""

from __future__ import annotations

import re
import zlib
from collections import defaultdict
from collections.abc import Collection, Iterable
from typing import Final

from bleepstore import runtime
from bleepstore.domain.errors import ServiceUnavailable
from bleepstore.storage.erasure.calls import DiskCalls, successes
from bleepstore.storage.erasure.disk import MARKER
from bleepstore.storage.erasure.layout import Layout, Member

FORMAT: Final = 1

_DOCUMENT = re.compile(rb"(\d{1,4}) (\d{1,20}) ([0-9a-f]{8})\n(.*)", re.DOTALL)


def read(calls: DiskCalls, layout: Layout) -> bytes | None:
    """Return the newest marker on the disks that answer, or None if none of them has one."""
    return _newest(_documents(calls, layout).values())[1]


def write(calls: DiskCalls, layout: Layout, marker: bytes) -> None:
    """Replace the marker on the disks that answer. Raises: ServiceUnavailable unless they are a majority."""
    documents = _documents(calls, layout)
    if _is_majority(layout, documents):
        # The clock is not needed for correctness. It lets this write outrank one that reached only a minority.
        sequence = max(_newest(documents.values())[0] + 1, runtime.now_ms())
        document = b"%d %d %s\n%s" % (FORMAT, sequence, _checksum(sequence, marker), marker)
        if _is_majority(layout, successes(calls.each(documents, lambda disk: disk.write_document(MARKER, document)))):
            return
    raise ServiceUnavailable("The ownership marker cannot be written, because too few disks are available.")


def _documents(calls: DiskCalls, layout: Layout) -> dict[Member, bytes | None]:
    return successes(calls.each(layout.disks, lambda disk: disk.read_document(MARKER)))


def _newest(documents: Iterable[bytes | None]) -> tuple[int, bytes | None]:
    """Return the highest sequence number and its marker. Damaged documents are ignored; the next write repairs them."""
    found: list[tuple[int, bytes]] = []
    for document in filter(None, documents):
        if re.match(rb"\d{1,4} ", document) and int(document.split()[0]) > FORMAT:
            raise ServiceUnavailable(
                "The ownership marker was written by a newer version of BleepStore: run that version."
            )
        if (match := _DOCUMENT.fullmatch(document)) and match[3] == _checksum(int(match[2]), match[4]):
            found.append((int(match[2]), match[4]))
    return max(found, default=(0, None))


def _checksum(sequence: int, marker: bytes) -> bytes:
    return b"%08x" % zlib.crc32(b"%d %s" % (sequence, marker))


def _is_majority(layout: Layout, members: Collection[Member]) -> bool:
    """Return whether `members` include most disks of most failure domains. Disks that are in no set do not count."""
    domains = defaultdict[str, list[bool]](list)
    for index in set().union(*layout.sets):
        domains[layout.domain(layout.disks[index])].append(layout.disks[index] in members)
    return _most([_most(disks) for disks in domains.values()])


def _most(votes: Collection[bool]) -> bool:
    return 2 * sum(votes) > len(votes)
