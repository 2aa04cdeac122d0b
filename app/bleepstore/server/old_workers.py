"""Lets the workers that a reload has replaced finish their requests (decision 0078).

Gunicorn would stop them as surplus workers, and wait for them. They are therefore kept outside its table of workers,
except while it signals, watches or reaps its children.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from logging import getLogger
from time import monotonic
from typing import TYPE_CHECKING, Any, Final

from bleepstore.bootstrap.declared_state import declared_state_of
from bleepstore.config import Config
from bleepstore.config.kinds import walk

if TYPE_CHECKING:
    from bleepstore.server.worker import BleepWorker

OLD_PER_WORKER_MAX: Final = 3  # old workers for each configured worker
SETTLE_S: Final = 10.0  # an old worker counts after this time, in which an idle one exits by itself

# The prefixes of the settings that grant no access. A change of any other may have removed a key or a right.
_HARMLESS: Final = (
    "server.workers", "server.log_", "server.shutdown_timeout_s", "server.limits.", "server.short_way",
    "server.console_url", "server.public_url", "server.default_buckets", "server.tls.key_file",
    "auth.former_identity_key", "auth.users_file", "observability.bucket_labels_max", "observability.traces_",
    "observability.audit_file", "lifecycle.", "feed.", "notifications.", "queue.", "select.", "client.",
    "metadata.", "storage.", "cluster.", "backup.",
)  # fmt: skip

_log = getLogger("bleepstore.server")


class OldWorkers:
    """The master's list of old workers. `server` is Gunicorn's arbiter."""

    def __init__(self, server: Any, config: Config) -> None:
        self._server = server
        self._grants = _grants(server, config)
        self._workers: dict[int, BleepWorker] = {}  # by process id, oldest first
        self._retired_s: dict[int, float] = {}
        self._kept_max = 0
        for name in ("murder_workers", "reap_workers", "handle_usr1", "stop"):
            setattr(server, name, partial(self._call_with_all, getattr(server, name)))
        server.murder_workers = partial(self._stop_surplus, server.murder_workers)  # Gunicorn calls it every second

    def retire_all(self, config: Config, *, has_other_cas: bool) -> None:
        """Make the running workers old ones. Call this before the workers for `config` are forked."""
        table, before, self._grants = self._server.WORKERS, self._grants, _grants(self._server, config)
        for worker in table.values():
            worker.retire()
        revoked = sorted(name for name, grant in before.items() if not _keeps(grant, self._grants[name]))
        revoked += ["the clients' CAs"] * has_other_cas
        self._retired_s = {pid: self._retired_s[pid] for pid in self._workers} | dict.fromkeys(table, monotonic())
        self._kept_max = OLD_PER_WORKER_MAX * max(len(table), self._server.num_workers)
        self._workers |= table
        table.clear()
        if revoked:
            self._stop(list(self._workers), f"changed: {', '.join(revoked)}")

    def close_in_worker(self) -> None:
        """Close a new worker's copies of the heartbeat files, as Gunicorn does for the workers in its table."""
        for worker in self._workers.values():
            worker.tmp.close()

    def _stop_surplus(self, murder_workers: Callable[[], None]) -> None:
        murder_workers()
        settled = [pid for pid in self._workers if monotonic() - self._retired_s[pid] >= SETTLE_S]
        if surplus := settled[: -self._kept_max]:
            self._stop(surplus, f"there are more than {self._kept_max} old workers")

    def _stop(self, pids: list[int], reason: str) -> None:
        """Put workers back into Gunicorn's table, so that it stops them with SIGTERM."""
        self._server.WORKERS.update({pid: self._workers.pop(pid) for pid in pids})
        _log.info("reload.stopping_workers", extra={"workers": len(pids), "reason": reason})

    def _call_with_all(self, method: Callable[..., object], *args: Any, **named: Any) -> None:
        table, old, self._workers = self._server.WORKERS, self._workers, {}
        table.update(old)
        try:
            method(*args, **named)
        finally:
            self._workers = {pid: table.pop(pid) for pid in old if pid in table}


def _grants(server: Any, config: Config) -> dict[str, object]:
    """Return everything in the configuration that may grant access, by the name of its setting."""
    grants = {each.path: each.default for each in walk(config) if not each.path.startswith(_HARMLESS)}
    provisioner = declared_state_of(server.app.wsgi())
    return grants | {
        "auth.users": frozenset(config.auth.users),
        "server.tls.cert_file": bool(config.server.tls.cert_file),
        "server.state_file": None if provisioner is None else provisioner.state,
    }


def _keeps(before: object, after: object) -> bool:
    return before <= after if isinstance(before, frozenset) and isinstance(after, frozenset) else before == after
