"""State that the Locust users of one process share: settings, the presigner, and the keys and content of objects."""

from __future__ import annotations

import hashlib
import itertools
import random
import secrets
import time
import zlib

from loadtests.presigner import Presigner
from loadtests.scenarios.options import Settings

# locust-load-test/<seed>-<keys>-<bytes>/<folder>/<number>   written before users start and never changed; read by all
# locust-load-test/<run>/<user>/…                            written, changed and deleted by one user
PREFIX = "locust-load-test/"
FOLDER_KEYS = 100
OFFSETS = 64 << 10
SHORT_BYTES = 1 << 10  # `body` can always return this many bytes, even if the configured sizes are smaller


class Ground:
    """The state that the users of one run share. Each process has its own, which differs only in `run`."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.presigner = Presigner(settings.endpoint, settings.access_key, settings.secret_key, settings.region)
        self.seeded = f"{PREFIX}{settings.seed}-{settings.keys}-{settings.object_bytes}/"
        self.run = f"{PREFIX}{secrets.token_hex(4)}/"
        self.users = itertools.count()
        self.epochs = Epochs(settings.keys, settings.seed)
        longest = max(SHORT_BYTES, settings.object_bytes, settings.medium_bytes, settings.part_bytes)
        self._noise = hashlib.shake_128(str(settings.seed).encode()).digest(OFFSETS + longest)

    def seeded_key(self, number: int) -> str:
        """Return the key of an object that is written during setup. These keys sort by number."""
        return f"{self.seeded}{number // FOLDER_KEYS:06d}/{number:08d}"

    def body(self, name: str, size: int) -> bytes:
        """Return the content of an object or a part. It is deterministic, so that reads can be checked."""
        begin = zlib.crc32(name.encode()) % OFFSETS
        return self._noise[begin : begin + size]


class Epochs:
    """Returns the numbers below `count` in random order, and reshuffles them after each pass (an epoch).

    All users of a process share one instance, like the workers of a data loader.
    """

    def __init__(self, count: int, seed: int) -> None:
        self._dice = random.Random(seed)
        self._count = count
        self._left: list[int] = []
        self._began_s: float | None = None

    def next(self) -> tuple[int, float | None]:
        """Return the next number, and the previous epoch's duration in seconds if a new epoch starts."""
        taken_s = None
        if not self._left:
            now_s = time.perf_counter()
            taken_s = None if self._began_s is None else now_s - self._began_s
            self._began_s = now_s
            self._left = self._dice.sample(range(self._count), self._count)
        return self._left.pop(), taken_s
