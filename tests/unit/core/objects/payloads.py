"""Request bodies that arrive in chosen pieces, and the blobs that they leave in a store."""

from __future__ import annotations

from collections.abc import Mapping

from bleepstore.domain.errors import IncompleteBody
from bleepstore.domain.payload import Expected
from tests.contract.storage_contract import FAR_FUTURE_MS
from tests.unit.core.world import World


class Arriving:
    """A payload that delivers one chunk of the given sizes at each wait. The connection may end early."""

    def __init__(self, data: bytes, pieces: list[int], expected: Expected, *, declares: bool = True) -> None:
        self.size_bytes = len(data) if declares else None
        self.expected = expected
        self.is_held_back = self.is_whole = False
        self.waits = 0
        self._data = memoryview(data)
        self._pieces = pieces
        self._at = self._arrived = 0

    def receive(self, max_bytes: int) -> bytes:
        if self._at == self._arrived:
            self.wait()
        count = min(max_bytes, self._arrived - self._at)
        self._at += count
        return bytes(self._data[self._at - count : self._at])

    def decode(self, received: bytes) -> bytes:
        return received

    def wait(self) -> bool:
        self.waits += 1
        if self._pieces and self._at == self._arrived:
            self._arrived = min(len(self._data), self._arrived + self._pieces.pop(0))
        return self._at < self._arrived

    def read_into(self, room: memoryview) -> int | None:
        piece = self._data[self._at : self._arrived][: len(room)]
        room[: len(piece)] = piece
        self._at += len(piece)
        return len(piece) or None

    @property
    def is_ended(self) -> bool:
        return self._at == len(self._data)

    def finish(self) -> Mapping[str, str]:
        if not self.is_ended:
            raise IncompleteBody
        return {}


def arriving(data: bytes, pieces: list[int], *, declares: bool = True, **said: str) -> Arriving:
    expected = Expected(
        payload_sha256=said.get("sha256"), checksum_algorithm="CRC32C", checksum_value=said.get("crc32c")
    )
    return Arriving(data, pieces, expected, declares=declares)


def blobs(world: World) -> list[str]:
    return [each.ref for each in world.storage.scan(FAR_FUTURE_MS)]
