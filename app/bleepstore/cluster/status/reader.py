"""Caches the status of the cluster in a worker, so that frequent requests cannot overload the nodes."""

from __future__ import annotations

import math
import time
from collections.abc import Mapping
from functools import cache
from typing import Any, Final

from bleepstore import runtime
from bleepstore.config import Config
from bleepstore.metadata.base import MetadataStore
from bleepstore.observe.singleflight import SingleFlight

KEEP_S: Final = 1.0


class StatusReader:
    """Returns `ClusterStatus.to_json`, at most KEEP_S old. Call it in the hub's thread. Raises: ServiceUnavailable.

    The nodes are asked in a thread of their own, so that a hung node cannot block the threads that listings use.
    """

    def __init__(self, config: Config, metadata: MetadataStore) -> None:
        from bleepstore.storage.erasure.pool import Pool  # the administration API imports this module on any store

        self._config = config
        self._pool = cache(lambda: Pool.from_config(config))  # built after the fork
        self._metadata = metadata
        self._thread = runtime.Threads(1)
        self._shared: SingleFlight[Mapping[str, Any]] = SingleFlight()
        self._status: Mapping[str, Any] = {}
        self._until_s = -math.inf

    def __call__(self) -> Mapping[str, Any]:
        if time.monotonic() >= self._until_s:
            self._status = self._shared.get("", lambda: self._thread.offload(self._read))
            self._until_s = time.monotonic() + KEEP_S
        return self._status

    def _read(self) -> Mapping[str, Any]:
        from bleepstore.cluster.status.report import cluster_status  # most workers are never asked

        return cluster_status(self._config, self._pool(), self._metadata).to_json()
