"""Warns if MinIO runs on a volume that this server has taken over. Neither server would see the other's writes."""

from __future__ import annotations

from functools import partial
from logging import getLogger
from typing import Final, NoReturn

from bleepstore import runtime
from bleepstore.config.minio.take_over_record import has_minio_run
from bleepstore.core.feature import Feature, Worker
from bleepstore.core.mode import Effect

CHECK_INTERVAL_S: Final = 10.0
QUIET_S: Final = 600.0  # after a warning


class MinioWatch(Feature):
    def start(self, worker: Worker) -> None:
        worker.run("minio_watch", Effect.NONE, partial(watch_forever, self.config.minio_volume))


def watch_forever(volume: str) -> NoReturn:
    while True:
        runtime.sleep(CHECK_INTERVAL_S)
        if runtime.offload(has_minio_run, volume):
            advice = "stop MinIO: this server does not see its writes, and refuses the next start if there were any"
            getLogger("bleepstore.take_over").warning(
                "take_over.minio_runs", extra={"volume": volume, "advice": advice}
            )
            runtime.sleep(QUIET_S)
