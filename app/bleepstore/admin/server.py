"""The parts of the running server that the admin API depends on."""

from __future__ import annotations

from dataclasses import dataclass

from bleepstore.auth.interface import Authenticates
from bleepstore.config import Config
from bleepstore.core.store import Store
from bleepstore.observe.health import HealthChecks
from bleepstore.observe.metrics.registry import Metrics
from bleepstore.s3.access.rate_limits import FailureLimit
from bleepstore.s3.outcome import Recorder
from bleepstore.s3.parsing.proxies import TrustedProxies


@dataclass(frozen=True, slots=True)
class Server:
    """The objects that the admin API needs in order to handle requests.

    * `record`: a callback that receives the outcome of each request.
    * `metrics`: the server's metrics, or None if they are disabled.
    * `failures`: a rate limit on failed authentication attempts, which slows down the guessing of tokens and keys.
    """

    config: Config
    store: Store
    authenticator: Authenticates
    record: Recorder
    health: HealthChecks
    proxies: TrustedProxies | None = None
    metrics: Metrics | None = None
    failures: FailureLimit | None = None
