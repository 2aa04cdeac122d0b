"""BatchGet: asks a worker for a tar archive of the keys, and repacks its files as messages.

Source: specs/archives.md. `tarfile` cannot read asynchronously, and would take longer than everything else together.
"""

from __future__ import annotations

import json
import struct
from collections.abc import Sequence
from typing import Final

from bleepstore.domain.archives import BLOCK_BYTES, member_name
from bleepstore.domain.errors import InvalidArgument, OperationAborted
from bleepstore.domain.names import check_key
from bleepstore.domain.slashes import meaning
from bleepstore.grpc_api.call import Call
from bleepstore.grpc_api.fields import bucket_target
from bleepstore.grpc_api.relay import CHUNK_BYTES, BrokenOff
from bleepstore.grpc_api.v1 import object_store_pb2 as pb

KEYS_MAX: Final = 10_000

_INCOMPLETE: Final = b"ARCHIVE-IS-INCOMPLETE.txt\0"  # the truncated last file of a failed archive, which says why
_HEADER: Final = struct.Struct("100s24x11s21xc")  # a file's name, its size in octal, and its type


async def batch_get(call: Call, request: pb.BatchGetRequest) -> None:
    if not 1 <= len(request.keys) <= KEYS_MAX:
        raise InvalidArgument(f"A batch has 1 to {KEYS_MAX} keys, not {len(request.keys)}.")
    query = {"bleepstore-archive": "tar", "unreadable": "skip" if request.skip_unreadable else ""}
    target = bucket_target(request.bucket, query)
    for keys in _unambiguous_runs(request.keys) if request.skip_unreadable else [list(request.keys)]:
        archive = await call.forward("POST", target, body=json.dumps(keys, ensure_ascii=False).encode())
        repacker = Repacker(keys)
        try:
            while data := await archive.read(CHUNK_BYTES):
                if (message := repacker.feed(data)).chunks:
                    await call.send(message)
        except BrokenOff as error:
            repacker.feed(error.received)
            if repacker.failure:
                raise OperationAborted(repacker.failure) from None
            raise


def _unambiguous_runs(keys: Sequence[str]) -> list[list[str]]:
    """Split the keys so that, within a run, each file name stands for one key. Nearly every batch is a single run.

    The keys "/a" and "%2Fa" have the same name in an archive. If one were skipped, nothing would show which. In a
    bucket that treats slashes as MinIO does, the same goes for "/a" and "a".
    """
    runs: list[list[str]] = [[]]
    owners: dict[str, str] = {}
    for key in keys:
        check_key(key)
        names = _names_of(key, size_bytes=1)
        if any(owners.get(name, key) != key for name in names):
            runs.append([])
            owners = {}
        owners |= dict.fromkeys(names, key)
        runs[-1].append(key)
    return runs


def _names_of(key: str, size_bytes: int) -> list[str]:
    """Return the names that a key's file can have, depending on the bucket's rule for slashes."""
    return [member_name(each, size_bytes) for each in {key, meaning(key) or key}]


class Repacker:
    """Turns the pieces of a tar archive into messages. The files must be among `keys`, and in the same order."""

    def __init__(self, keys: Sequence[str]) -> None:
        self._keys = iter(keys)
        self._rest = b""  # begins with the headers of the current file, followed by its bytes from `_offset` on
        self._key, self._offset = "", 0

    @property
    def failure(self) -> str:
        """The reason that a truncated archive gives, or "" if it gives none."""
        is_explained = self._rest.startswith(_INCOMPLETE)
        return self._rest[BLOCK_BYTES:].decode(errors="replace").strip() if is_explained else ""

    def feed(self, piece: bytes) -> pb.BatchGetResponse:
        """Return a message with the chunks that this piece completes."""
        message, data, at = pb.BatchGetResponse(), self._rest + piece, 0
        add = message.chunks.add
        while member := _member_at(data, at):
            name, size_bytes, start = member
            offset = self._offset
            is_last = size_bytes - offset <= CHUNK_BYTES
            end = start + (size_bytes - offset if is_last else CHUNK_BYTES)
            padded = end + -end % BLOCK_BYTES
            if padded > len(data):
                break
            if not offset:
                self._key = self._key_of(name, size_bytes)
            add(key=self._key, size_bytes=size_bytes, offset=offset, data=data[start:end])
            if is_last:
                at, self._offset = padded, 0
            else:
                data, at, self._offset = data[at:start] + data[end:], 0, offset + CHUNK_BYTES
        self._rest = data[at:]
        return message

    def _key_of(self, name: str, size_bytes: int) -> str:
        """Return the key of the next file, passing over the keys that the worker has skipped."""
        for key in self._keys:
            if key == name or name in _names_of(key, size_bytes):
                return key
        raise AssertionError("the archive has a file that was not requested")


def _member_at(data: bytes, at: int) -> tuple[str, int, int] | None:
    """Return a file's name, its size and the position of its bytes, or None if no complete headers begin at `at`."""
    start = at + BLOCK_BYTES
    if start > len(data):
        return None
    name, size, kind = _HEADER.unpack_from(data, at)
    if kind == b"\0":  # the end of the archive
        return None
    size_bytes = int(size, 8)
    if kind != b"x":
        return name.rstrip(b"\0").decode(), size_bytes, start
    # A pax header overrides fields of the next header. Each record is "LENGTH FIELD=VALUE\n", of LENGTH bytes.
    if (member := _member_at(data, start + size_bytes + -size_bytes % BLOCK_BYTES)) is None:
        return None
    fields, records = {}, data[start : start + size_bytes]
    while records:
        digits = records.partition(b" ")[0]
        field, _, value = records[len(digits) + 1 : int(digits) - 1].decode().partition("=")
        fields[field], records = value, records[int(digits) :]
    return fields.get("path", member[0]), int(fields.get("size", member[1])), member[2]
