"""How a feature above `core` joins a store. CONTRIBUTING.md shows how to add one."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from bleepstore.config.model import Config
from bleepstore.core.feature_states import FeatureStates
from bleepstore.core.mode import Effect, Mode
from bleepstore.core.store import Store
from bleepstore.domain.types import Health
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.base import ObjectStorage

if TYPE_CHECKING:
    from prometheus_client import Metric

    from bleepstore.core.background import StepObserver
    from bleepstore.observe.metrics.registry import Metrics

Gauges = Mapping[str, Callable[[], "list[Metric]"]]  # each function is called at every scrape
Recorder = Callable[[Any, float], None]  # logs and counts an S3 request's outcome and duration


class Parts(NamedTuple):
    """What exists of a store while it is being built. Nothing is open yet."""

    metadata: MetadataStore
    mode: Mode
    features: FeatureStates
    metrics: Metrics | None
    is_command: bool


class Start(NamedTuple):
    """A start of the store, in the one process that prepares it for all workers.

    `is_whole` is False for a restore and a reload, which must succeed without the services that the server will need.
    """

    store: Store
    warn: Callable[[str], None]
    is_whole: bool
    checks_cold_tier: bool = True


class Probe(NamedTuple):
    """A health check. If one that `is_optional` fails, the server is still ready."""

    name: str
    check: Callable[[], Health]
    is_optional: bool = False


class Worker(NamedTuple):
    """A worker process whose store is open. It holds leases under the name `holder`."""

    store: Store
    holder: str
    metrics: Metrics | None
    record: Recorder
    is_reload: bool  # if so, clients are waiting

    def run(self, name: str, effect: Effect, work: Callable[[], object]) -> None:
        self.store.tasks.run(name, effect, work)

    def watch(self, name: str) -> StepObserver | None:
        """Return what records the metrics of a `Background` task."""
        return None if self.metrics is None else self.metrics.background(name)


class Feature:
    """The base class of what a feature's `feature.py` declares. The methods are listed in the order of their calls.

    Each stage has its own instance, so keep state in `store.features`. A feature that is announced while the server
    runs gets only `gauges` and `start`.
    """

    def __init__(self, config: Config) -> None:
        self.config = config

    def build(self, parts: Parts) -> ObjectStorage | None:
        """Provide hooks and report states, in every process. Return the main backend if this feature builds it."""
        return None

    def create_metadata(self, start: Start) -> None:
        """Bring back metadata that is missing, before it is migrated."""

    def prepare(self, start: Start) -> None:
        """Update the open metadata, before the store claims its storage locations."""

    def check(self, start: Start) -> None:
        """Check that a server can start, and change nothing. `config check` calls this too.

        Raises: ConfigError, S3Error.
        """

    def create_buckets(self, store: Store) -> None:
        """Create the configured buckets that are missing. The store is writable. Raises: S3Error."""

    def before_fork(self, store: Store, record: Recorder) -> None:
        """Create what all workers share. Raises: ConfigError."""

    def gauges(self, store: Store) -> Gauges:
        return {}

    def health(self, store: Store) -> Iterable[Probe]:
        return ()

    def obstacles(self, store: Store) -> Sequence[str]:
        """Return the reasons why this server should not be stopped now."""
        return ()

    def start(self, worker: Worker) -> None:
        """Hand the background tasks to `worker.run`. The worker serves no request until this returns."""
