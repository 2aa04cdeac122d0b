"""BatchGet: asks a worker for a tar archive of the keys, and repacks its files as messages.

Source: specs/archives.md. `tarfile` cannot read asynchronously, and would take longer than everything else together.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from typing import Final

from bleepstore.domain.archives import BLOCK_BYTES, member_name
from bleepstore.domain.errors import InvalidArgument, OperationAborted
from bleepstore.domain.names import check_key
from bleepstore.grpc_api.call import Call
from bleepstore.grpc_api.fields import bucket_target
from bleepstore.grpc_api.relay import CHUNK_BYTES, BrokenOff, Exchange
from bleepstore.grpc_api.v1 import object_store_pb2 as pb

KEYS_MAX: Final = 10_000
MESSAGE_BYTES: Final = 1 << 19  # a message ends with the chunk that reaches this size

_INCOMPLETE: Final = "ARCHIVE-IS-INCOMPLETE.txt"  # the truncated last file of a failed archive, which says why
_NAME, _SIZE, _TYPE = slice(0, 100), slice(124, 135), slice(156, 157)  # in a tar header


async def batch_get(call: Call, request: pb.BatchGetRequest) -> None:
    if not 1 <= len(request.keys) <= KEYS_MAX:
        raise InvalidArgument(f"A batch has 1 to {KEYS_MAX} keys, not {len(request.keys)}.")
    query = {"bleepstore-archive": "tar", "unreadable": "skip" if request.skip_unreadable else ""}
    target = bucket_target(request.bucket, query)
    for keys in _unambiguous_runs(request.keys) if request.skip_unreadable else [list(request.keys)]:
        archive = await call.forward("POST", target, body=json.dumps(keys, ensure_ascii=False).encode())
        await _repack(call, archive, iter(keys))


def _unambiguous_runs(keys: Sequence[str]) -> list[list[str]]:
    """Split the keys so that, within a run, each file name stands for one key. Nearly every batch is a single run.

    The keys "/a" and "%2Fa" have the same name in an archive. If one were skipped, nothing would show which.
    """
    runs: list[list[str]] = [[]]
    owners: dict[str, str] = {}
    for key in keys:
        check_key(key)
        name = member_name(key, size_bytes=1).rstrip("\0")
        if owners.setdefault(name, key) != key:
            runs.append([])
            owners = {name: key}
        runs[-1].append(key)
    return runs


async def _repack(call: Call, archive: Exchange, keys: Iterator[str]) -> None:
    message, message_bytes = pb.BatchGetResponse(), 0
    while member := await _next_member(archive):
        name, size_bytes = member
        key = _key_of(name, size_bytes, keys)
        for offset in range(0, size_bytes or 1, CHUNK_BYTES):
            try:
                data = await archive.read(min(size_bytes - offset, CHUNK_BYTES))
            except BrokenOff as error:
                if name == _INCOMPLETE:
                    raise OperationAborted(error.received.decode(errors="replace").strip()) from None
                raise
            assert key is not None, "the archive has a file that was not requested"
            message.chunks.add(key=key, size_bytes=size_bytes, offset=offset, data=data)
            message_bytes += len(key) + len(data)
            if message_bytes >= MESSAGE_BYTES:
                await call.send(message)
                message, message_bytes = pb.BatchGetResponse(), 0
        await archive.read(-size_bytes % BLOCK_BYTES)
    await archive.read(CHUNK_BYTES)  # to the end, so that the worker does not log a lost client
    if message_bytes:
        await call.send(message)


def _key_of(name: str, size_bytes: int, keys: Iterator[str]) -> str | None:
    """Return the key of an archive's next file, passing over the keys that the worker has skipped."""
    for key in keys:
        if member_name(key, size_bytes).rstrip("\0") == name:  # tar pads names with NUL
            return key
    return None


async def _next_member(archive: Exchange) -> tuple[str, int] | None:
    """Read the headers of the next file. Return its name and size, or None at the end of the archive."""
    header = await archive.read(BLOCK_BYTES)
    if header[_TYPE] == b"\0":
        return None
    extended = {}
    if header[_TYPE] == b"x":
        size_bytes = int(header[_SIZE], 8)
        records = (await archive.read(size_bytes + -size_bytes % BLOCK_BYTES))[:size_bytes]
        while records:  # each is "LENGTH NAME=VALUE\n", and LENGTH covers all of it
            digits = records.partition(b" ")[0]
            field, _, value = records[len(digits) + 1 : int(digits) - 1].partition(b"=")
            extended[field], records = value, records[int(digits) :]
        header = await archive.read(BLOCK_BYTES)
    name = extended.get(b"path", header[_NAME]).rstrip(b"\0")
    return name.decode(), int(extended.get(b"size", 0)) or int(header[_SIZE], 8)
