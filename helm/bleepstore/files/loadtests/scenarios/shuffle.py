"""Scenarios that train on many small samples: each epoch reads every sample once, in a new random order."""

from __future__ import annotations

import io
import json
import tarfile

from locust import task

from loadtests.scenarios.client import S3User, scenario
from loadtests.scenarios.options import size_text

BATCH_KEYS = 64


class Loader(S3User):
    """A data loader's worker. The workers of a process share each epoch, whose duration is also reported."""

    abstract = True

    def next_key(self) -> str:
        number, epoch_s = self.ground.epochs.next()
        if epoch_s is not None:
            self.report("EPOCH", f"of {self.ground.settings.keys} samples", epoch_s)
        return self.ground.seeded_key(number)


@scenario("ml-shuffle")
class MLShuffle(Loader):
    """Reads each sample with its own GET."""

    @task
    def read(self) -> None:
        self.get("sample", self.next_key(), self.ground.settings.object_bytes)


@scenario("ml-batches")
class MLBatches(Loader):
    """Reads a batch of samples as one archive. Other servers have no such request, and get a GET for each sample."""

    has_archives = False  # until a response shows that the server is BleepStore

    @task
    def read(self) -> None:
        size = self.ground.settings.object_bytes
        if not self.has_archives:
            self.has_archives = self.get("sample", self.next_key(), size).headers.get("server") == "BleepStore"
            return
        keys = [self.next_key() for _ in range(BATCH_KEYS)]
        expected = [self.ground.body(key, size) for key in keys]
        self.ask(
            "POST", f"batch of {BATCH_KEYS} samples {size_text(size)}", query=[("bleepstore-archive", "tar")],
            body=json.dumps(keys).encode(), check=lambda answer: _files(answer.content) == expected,
        )  # fmt: skip


def _files(content: bytes) -> list[bytes] | None:
    """Return the contents of a tar archive's files, or None if it is damaged."""
    try:
        with tarfile.open(fileobj=io.BytesIO(content), mode="r:") as archive:
            return [content[each.offset_data : each.offset_data + each.size] for each in archive]
    except tarfile.TarError:
        return None
