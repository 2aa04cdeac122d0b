"""Encodes a blob and writes its fragments to several disks in parallel."""

from __future__ import annotations

import threading
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial

from bleepstore.domain.errors import ServiceUnavailable, SlowDown
from bleepstore.domain.types import BlobRef
from bleepstore.storage.erasure import codec
from bleepstore.storage.erasure.calls import Batch, DiskCalls, successes
from bleepstore.storage.erasure.code import BLOCK_BYTES, Code
from bleepstore.storage.erasure.disk import Disk, FragmentWriter
from bleepstore.storage.erasure.layout import Member

Targets = Mapping[Member, int]  # the position of the fragment that each disk gets


class FanOut:
    """Writes the fragments of one blob. Only one thread at a time may use it, and must call `discard` in the end.

    The disks write one piece while the caller produces the next, so at most two pieces are in memory. A disk that fails
    or hangs is left out. If `is_enough` rejects the remaining disks, the methods raise SlowDown (a disk is full) or
    ServiceUnavailable.
    """

    def __init__(
        self,
        calls: DiskCalls,
        ref: BlobRef,
        code: Code,
        targets: Targets,
        size_hint: int | None,
        is_enough: Callable[[Targets], bool] = bool,
    ) -> None:
        self.ref = ref
        self.code = code
        self.targets = dict(targets)  # the disks that have not failed
        self.failures: dict[Member, Exception] = {}
        self._calls = calls
        self._is_enough = is_enough
        self._batch = Batch[int](calls)
        self._blob_bytes = 0
        hint = None if size_hint is None else code.fragment_bytes(size_hint)
        self._streams = {member: _Stream(ref, code.stored, position, hint) for member, position in targets.items()}

    def write(self, data: bytes | memoryview) -> None:
        """Start to write whole stripes. The caller may reuse `data` when this method returns."""
        self._send(data, is_last=False)

    def commit(self, data: bytes | memoryview) -> dict[Member, int]:
        """Write the rest of the blob and commit it. Return the layout version of each disk that has a fragment."""
        self._send(data, is_last=True)
        return self.wait()

    def send_pieces(self, pieces: Mapping[int, Sequence[bytes | memoryview]], blob_bytes: int | None = None) -> None:
        """Start to append encoded blocks, given by position. If `blob_bytes` is given, also start to commit."""
        self.wait()
        for member, position in self.targets.items():
            self._batch.start(member, partial(self._streams[member].write, pieces[position], blob_bytes))

    def wait(self) -> dict[Member, int]:
        """Wait until the disks have written the last piece that they were given."""
        results = self._batch.results(self._suffice)
        for member, result in results.items():
            if isinstance(result, Exception):
                self.failures[member] = result
                del self.targets[member]
                self._drop(member)
        if (self.failures or not self.targets) and not self._is_enough(self.targets):
            raise too_few_disks(self.failures.values())
        return successes(results)

    def discard(self) -> None:
        """Release the disks' writers. Fragments that have been committed remain."""
        self._batch.give_up(())
        for member in list(self._streams):
            self._drop(member)

    def _send(self, data: bytes | memoryview, *, is_last: bool) -> None:
        pieces = {position: [piece] for position, piece in enumerate(codec.encode(self.code, data))}
        self._blob_bytes += len(data)
        self.send_pieces(pieces, self._blob_bytes if is_last else None)

    def _suffice(self, members: Collection[Member]) -> bool:
        return self._is_enough({member: self.targets[member] for member in members})

    def _drop(self, member: Member) -> None:
        stream = self._streams.pop(member)
        stream.is_dropped = True
        if stream.is_open:
            self._calls.post(member, lambda _: stream.close(), is_optional=False)


def write_fragments(
    calls: DiskCalls, ref: BlobRef, code: Code, targets: Targets, chunks: Iterable[bytes], blob_bytes: int
) -> dict[Member, int]:
    """Encode a blob of `blob_bytes`, given as `chunks` of any lengths, and write the chosen fragments to their disks.

    Nothing is committed before `chunks` is exhausted. Return the layout version of each disk that has committed.

    Raises: SlowDown or ServiceUnavailable if no disk has committed, and any error from `chunks`.
    """
    fan_out = FanOut(calls, ref, code, targets, blob_bytes)
    rest, count = b"", 0
    try:
        for chunk in chunks:
            data, count = rest + chunk, count + len(chunk)
            whole = len(data) - len(data) % (code.data * BLOCK_BYTES)
            if whole:
                fan_out.write(data[:whole])
            rest = data[whole:]
        if count != blob_bytes:
            raise ValueError(f"blob {ref} has {blob_bytes} bytes, but {count} were read")
        return fan_out.commit(rest)
    finally:
        fan_out.discard()


def too_few_disks(failures: Iterable[Exception] = ()) -> SlowDown | ServiceUnavailable:
    """Return the error for a write that too few disks accept. A full disk's own error says more than a general one."""
    full = next((error for error in failures if isinstance(error, SlowDown)), None)
    return full or ServiceUnavailable("Too few disks are available to store the data safely.")


class _Stream:
    """One fragment on its way to one disk. The methods run in that disk's threads."""

    def __init__(self, ref: BlobRef, code: Code, position: int, size_hint: int | None) -> None:
        self.is_dropped = False
        self._arguments = ref, code, position % code.width, size_hint
        self._writer: FragmentWriter | None = None
        self._lock = threading.RLock()  # a call that was given up may still be running when `close` is called

    @property
    def is_open(self) -> bool:
        return self._writer is not None

    def write(self, pieces: Sequence[bytes | memoryview], blob_bytes: int | None, disk: Disk) -> int:
        """Append to the fragment. If `blob_bytes` is given, also commit it and return the disk's layout version."""
        with self._lock:
            if self.is_dropped:
                return 0
            try:
                writer = self._writer = self._writer or disk.create(*self._arguments)
                for piece in pieces:
                    if piece:
                        writer.write(piece)
                if blob_bytes is None or self.is_dropped:
                    return 0
                writer.finish(blob_bytes)
                return writer.commit()
            finally:
                if blob_bytes is not None or self.is_dropped:
                    self.close()

    def close(self) -> None:
        with self._lock:
            writer, self._writer = self._writer, None
            if writer is not None:
                writer.discard()
