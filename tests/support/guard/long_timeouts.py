"""Lengthens the fixed timeouts in every server and command that a test starts, so that stalls do not fail tests.

These timeouts have no settings. They are replaced while their module is being imported, so default arguments and other
modules get the long value too, and nothing is imported earlier than in production.

A test of a timeout keeps the real value with `start_server(environ=real_timeouts(…))`. Tests without a server use
tests/contract/patience.py.
"""

import os
import sys
from collections import ChainMap
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import ModuleType

VARIABLE = "TEST_REAL_TIMEOUTS"
NEVER_S = 3_600  # duplicates tests/support/waiting.py, which not every server can import

# The keys are modules below `bleepstore`. Retry deadlines are not listed, because they matter only after a failure.
TIMEOUTS = {
    "auth.minio_messages": ("KEY_WAIT_MAX_S",),
    "cli.healthcheck": ("TIMEOUT_S",),
    "cluster.voters.hung_disk": ("HUNG_S",),
    "cluster.greetings.hello": ("HELLO_MAX_S", "PREPARE_MAX_S"),
    "cluster.greetings.links": ("TEST_MAX_S",),
    "cluster.machine.disk_voters": ("DISK_MAX_S",),
    "cluster.voters.rqlited": ("VERSION_MAX_S", "SILENCE_MAX_S"),
    "cluster.voters.voter": ("DISK_MAX_S", "SINGLE_START_MAX_S"),
    "console.objects.sorting": ("SCAN_MAX_S",),
    "core.leases": ("HEARTBEAT_TTL_S",),
    "core.feed.supervisor": ("STOP_MAX_S",),
    "core.ownership.monitor": ("FIRST_CONTACT_MAX_S",),
    "core.identities.issuers": ("SILENCE_MAX_S", "FETCH_MAX_S"),
    "replication.watcher": ("CHECK_EVERY_S",),
    "select.processes": ("IDLE_MAX_S",),
    "select.runner": ("SLOT_WAIT_MAX_S", "STATUS_WAIT_MAX_S"),
    "core.encryption.data_keys": ("THREAD_WAIT_MAX_S",),
    "healing.fenced_disks": ("SILENCE_MAX_S",),
    "healing.layout_changes": ("ANSWER_MAX_S",),
    "iceberg.memory": ("WAIT_MAX_S",),
    "keys.aws": ("TIMEOUT_S",),
    "keys.vault": ("TIMEOUT_S",),
    "metadata.engines.group_commit": ("CHECK_MAX_S",),
    "metadata.engines.postgres": ("FREE_MAX_S", "CHECK_MAX_S"),
    "metadata.engines.postgres_pool": ("CONNECT_MAX_S", "REPLY_MAX_S"),
    "metadata.engines.redis": ("REPLY_MAX_S", "CHECK_MAX_S"),
    "metadata.engines.rocksdb": ("WAIT_MAX_S",),
    "metadata.sqlite.connections": ("OPEN_WAIT_MS",),
    "metadata.sqlite.open_files": ("ENTER_MAX_S",),
    "metadata.rqlite.client": ("REPLY_MAX_S", "CHECK_MAX_S", "NEARBY_MAX_S"),
    "metadata.rqlite.admin": ("STATUS_MAX_S", "CHANGE_MAX_S"),
    "metadata.sqlite.store": ("CHECK_WAIT_MAX_S",),
    "metadata.threads": ("WAIT_MAX_S",),
    "minio.take_over.attempt": ("LOCK_WAIT_MS",),
    "observe.health": ("CHECK_MAX_S",),
    "observe.singleflight": ("WAIT_MAX_S", "CHEAP_S"),  # a reading that took longer than CHEAP_S would be cached
    "observe.traces": ("SEND_TIMEOUT_S",),
    "origins.key_locks": ("LOCK_WAIT_MAX_S",),
    "runtime": ("QUEUE_WAIT_MAX_S",),
    "storage.aws.credentials": ("METADATA_TIMEOUT_S",),
    "storage.directory.backend": ("CHECK_MAX_S",),
    "storage.directory.upstream": ("CALL_MAX_S",),
    "storage.erasure.backend": ("CHECK_WAIT_MAX_S",),
    "storage.erasure.calls": ("HUNG_S", "NEEDED_HUNG_S", "WAIT_MAX_S"),
    "storage.erasure.disks.local": ("HUNG_S",),
    "storage.erasure.pool": ("REFRESH_WAIT_MAX_S", "WAIT_MAX_S"),
    "storage.erasure.disks.remote": ("READ_MAX_S", "WORK_MAX_S"),
    "storage.local.backend": ("PROBE_SLOW_S",),
    "storage.peers.client": ("SILENCE_MAX_S", "CALL_MAX_S"),
    "storage.peers.server": ("HANDSHAKE_MAX_S", "TRANSFER_MAX_S"),
    "storage.remote.backend": ("THREAD_WAIT_MAX_S",),
    "storage.remote.retry": ("CONNECT_TIMEOUT_S", "READ_TIMEOUT_S"),
    "storage.remote.part_memory": ("WAIT_MAX_S",),
    "storage.probe": ("SLOW_S", "WAIT_MAX_S"),
    "storage.sqlite.database": ("BUSY_WAIT_MS",),
}


def real_timeouts(*modules: str) -> dict[str, str]:
    """Return the variables that keep the real timeouts in these modules of TIMEOUTS and lengthen all others."""
    assert TIMEOUTS.keys() >= set(modules), modules
    return {VARIABLE: " ".join(modules)}


def install() -> None:
    sys.meta_path.insert(0, _Finder())


class _Finder:
    def __init__(self) -> None:
        self._modules = {f"bleepstore.{module}" for module in TIMEOUTS.keys() - os.environ[VARIABLE].split()}

    def find_spec(self, name: str, path: Sequence[str] | None, target: object = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path) if name in self._modules else None
        if spec is not None and spec.origin is not None:
            spec.loader = _Loader(name, spec.origin)
        return spec


class _Loader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        code = self.get_code(self.name)
        assert code is not None
        exec(code, vars(module), _Namespace(vars(module)))  # as every import does


class _Namespace(ChainMap[str, object]):
    """Forwards a module's assignments to its globals, substituting the long value for each timeout."""

    def __setitem__(self, name: str, value: object) -> None:
        if name in TIMEOUTS[str(self["__name__"]).removeprefix("bleepstore.")]:
            value = NEVER_S * 1_000 if name.endswith("_MS") else NEVER_S
        super().__setitem__(name, value)
