"""A data loader that shuffles, shards over ranks, prefetches, and resumes where it stopped.

Every rank derives the same order from the seed and the epoch, and takes its own batches from it. The ranks therefore
need not talk to each other, and the number of steps taken is all that a checkpoint needs to resume.
"""

from __future__ import annotations

import hashlib
import json
import random
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import count, islice
from typing import TypedDict


class State(TypedDict):
    step: int
    fingerprint: str  # of everything else that determines the order


class Loader:
    """Yields batches of (key, bytes), epoch after epoch, while `prefetch` further batches are being read.

    An epoch omits the last samples of its order if they do not fill a batch on every rank, so that all ranks take the
    same number of steps.
    """

    def __init__(
        self,
        read_batch: Callable[[Sequence[str]], list[bytes]],
        keys: Sequence[str],
        batch_size: int,
        *,
        seed: int = 0,
        rank: int = 0,
        world_size: int = 1,
        prefetch: int = 4,
    ) -> None:
        if not 0 <= rank < world_size:
            raise ValueError(f"rank {rank} does not exist in a job of {world_size} ranks")
        if batch_size < 1 or prefetch < 1:
            raise ValueError("batch_size and prefetch must be at least 1")
        self.steps_per_epoch = len(keys) // (batch_size * world_size)
        if not self.steps_per_epoch:
            raise ValueError(f"one step needs {batch_size * world_size} samples, but there are only {len(keys)}")
        self.step = 0  # batches yielded so far, not counting prefetched ones
        self._read_batch, self._keys, self._batch_size = read_batch, sorted(keys), batch_size
        self._seed, self._rank, self._world_size, self._prefetch = seed, rank, world_size, prefetch
        self._fingerprint = hashlib.sha256(json.dumps([seed, batch_size, world_size, self._keys]).encode()).hexdigest()

    def __iter__(self) -> Iterator[list[tuple[str, bytes]]]:
        with ThreadPoolExecutor(self._prefetch) as pool:
            reads = (pool.submit(self._read, keys) for keys in self._batches_from(self.step))
            pending = deque(islice(reads, self._prefetch))
            for read in reads:
                pending.append(read)
                batch = pending.popleft().result()
                self.step += 1
                yield batch

    def state_dict(self) -> State:
        """Return the position after the last batch that was yielded. It is valid for every rank."""
        return {"step": self.step, "fingerprint": self._fingerprint}

    def load_state_dict(self, state: State) -> None:
        """Make the next iteration start at a saved position."""
        if state["fingerprint"] != self._fingerprint:
            raise ValueError("the keys, the seed, the batch size or the number of ranks differ from the checkpoint's")
        self.step = state["step"]

    def _batches_from(self, step: int) -> Iterator[list[str]]:
        first_epoch, first_step = divmod(step, self.steps_per_epoch)
        for epoch in count(first_epoch):
            order = random.Random(f"{self._seed}/{epoch}").sample(self._keys, len(self._keys))
            for number in range(first_step if epoch == first_epoch else 0, self.steps_per_epoch):
                start = (number * self._world_size + self._rank) * self._batch_size
                yield order[start : start + self._batch_size]

    def _read(self, keys: list[str]) -> list[tuple[str, bytes]]:
        return list(zip(keys, self._read_batch(keys), strict=True))
