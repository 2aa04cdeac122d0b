"""A scenario that trains on many small samples: each epoch reads every sample once, in a new random order."""

from __future__ import annotations

from locust import task

from loadtests.scenarios.client import S3User, scenario


@scenario("ml-shuffle")
class MLShuffle(S3User):
    """A data loader's worker. The workers of a process share each epoch, whose duration is also reported."""

    @task
    def read(self) -> None:
        number, epoch_s = self.ground.epochs.next()
        settings = self.ground.settings
        if epoch_s is not None:
            self.report("EPOCH", f"of {settings.keys} samples", epoch_s)
        self.get("sample", self.ground.seeded_key(number), settings.object_bytes)
