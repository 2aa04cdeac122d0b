"""Key-value engines written for release 0.1.0. Never adapt them to a later release."""

import secrets
import threading
from collections import defaultdict

from bleepstore.metadata.kv.keyspace import Conflict, Entry, Keyspace
from bleepstore.metadata.kv.store import KeyValueStore, ServerStore
from bleepstore.metadata.threads import in_threads


class Dictionaries(Keyspace):
    name, shared, value_max_bytes = "dictionaries", False, 1 << 20

    def __init__(self, is_remote):
        self.is_remote, self.scopes, self.lock = is_remote, defaultdict(dict), threading.Lock()

    def open(self): ...
    def close(self): ...

    def get(self, scope, key):
        with self.lock:
            return self.scopes[scope].get(key)

    def scan(self, scope, start, end, limit):
        with self.lock:
            return sorted(item for item in self.scopes[scope].items() if start <= item[0] < end)[:limit]

    def commit(self, scope, batch):
        with self.lock:
            entries = self.scopes[scope]
            if any((entries[key].token if key in entries else None) != token for key, token in batch.checks.items()):
                raise Conflict
            for key, value in batch.writes.items():
                if value is None:
                    entries.pop(key, None)
                else:
                    entries[key] = Entry(value, secrets.token_hex(8))


class Embedded(KeyValueStore):
    is_volatile = True

    @classmethod
    def from_config(cls, config):
        return cls(Dictionaries(False), inline_max_bytes=1_024)


@in_threads()
class OnServer(ServerStore):
    is_volatile = True

    @classmethod
    def from_config(cls, config):
        return cls(Dictionaries(True), inline_max_bytes=1_024)
