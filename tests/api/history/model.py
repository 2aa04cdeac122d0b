"""Writes random histories to a bucket, and predicts what docs/tasks/rewind.md promises for them."""

import hashlib
import random
from collections import Counter
from dataclasses import dataclass

from bleepstore.core.objects import appends, renames, replicas, versions
from bleepstore.core.objects.write import NewObject
from bleepstore.domain.names import new_version_id
from bleepstore.domain.payload import BytesPayload
from bleepstore.domain.types import Versioning
from tests.api.history.workbench import INLINE_MAX_BYTES, TICK_MS, Object
from tests.unit.core.world import OWNER

# Many keys are prefixes of others. The last two endings sort differently in UTF-8 and UTF-16.
ENDINGS = ("", "/", "//", " ", "\x01", "%2F_'\"", "/../é", "x" * 900, "\uff5a", "\U0010ffff")


@dataclass
class Entry:
    id: str
    dated_ms: int
    arrived_ms: int
    object: Object | None


class Model:
    def __init__(self, bench, seed, keys_count):
        self.bench, self.random = bench, random.Random(seed)
        self.keys = [f"{'ab'[n // 10 % 2]}/{n // 10}{ENDINGS[n % 10]}" for n in range(keys_count)]
        self.entries = {key: [] for key in self.keys}  # oldest first

    def write_history(self, deepest):
        """Return a time in the middle of the history. One key gets `deepest` versions on each side of it."""
        self.bench.create(is_versioned=False)
        self._write(0.4, self.put, self.upload)
        self.bench.set_versioning(Versioning.ENABLED)
        basic = (self.put, self.put, self.upload, self.append, self.delete, self.purge, self.tag, self.annotate)
        self._write(1, *basic, self.rename, self.replicate)
        self.bench.set_versioning(Versioning.SUSPENDED)
        self._write(0.5, *basic)
        self.bench.set_versioning(Versioning.ENABLED)
        self._write(1, *basic, self.rename, self.replicate)
        for _ in range(deepest):
            self.put(self.keys[0])
        middle_ms = self.bench.now_ms
        self._write(2.5, *basic, self.rename, self.replicate)
        for _ in range(deepest):
            self.put(self.keys[0])
        return middle_ms

    def _write(self, per_key, *operations):
        for _ in range(int(per_key * len(self.keys))):
            self.random.choice(operations)(self.random.choice(self.keys))

    def put(self, key):
        self._add(key, self.bench.put(key, body := self._body()), Object(body))

    def upload(self, key):
        self._add(key, self.bench.upload(key, body := self._body()), Object(body))

    def delete(self, key):
        self._add(key, self.bench.delete(key), None)

    def append(self, key):
        if old := self._current(key):
            more = BytesPayload(self._body())
            done = appends.append_object(*self._request(), self.bench.version(key), more, None, None)
            self._add(key, done.published.version_id, old._replace(body=old.body + more.data))

    def rename(self, key):
        if (old := self._current(key)) and (new := self.random.choice(self.keys)) != key:
            unconditional = dict.fromkeys(("condition", "source_condition", "token"))
            done = renames.rename_object(
                *self._request(), key, new, OWNER, seen=self.bench.version(key), **unconditional
            )
            self._add(new, done.version_id, old)
            self._add(key, self.bench.version(key).version_id, None)

    def replicate(self, key):
        body, dated_ms = self._body(), self.bench.now_ms - self.random.randrange(3 * len(self.keys)) * TICK_MS - 1
        origin = replicas.Origin(new_version_id(), dated_ms, hashlib.md5(body).hexdigest())
        replicas.put_object(*self._request(), NewObject(self.bench.bucket, key, OWNER), origin, BytesPayload(body))
        self.entries[key].append(Entry(origin.version_id, dated_ms, self.bench.now_ms, Object(body)))
        self.entries[key].sort(key=lambda each: each.dated_ms)

    def purge(self, key):
        if entries := self.entries[key]:
            self.bench.delete(key, entries.pop(self.random.randrange(len(entries))).id)

    def tag(self, key):
        if entry := self._any_object(key):
            entry.object = entry.object._replace(tags=(("colour", self._body().hex()),))
            versions.put_tags(self.bench.store, self.bench.version(key, entry.id), entry.object.tags)

    def annotate(self, key):
        if entry := self._any_object(key):
            name, payload = self.random.choice("xy"), self._body().hex().encode()
            self.bench.annotate(key, name, payload, entry.id)
            notes = dict(entry.object.notes) | {name: payload}
            entry.object = entry.object._replace(notes=tuple(sorted(notes.items())))

    def objects(self, at_ms=None, prefix="", trusts_replicas=False):
        found = {}
        for key, entries in self.entries.items():
            for each in entries if key.startswith(prefix) else ():
                if at_ms is None or (each.dated_ms if trusts_replicas else each.arrived_ms) <= at_ms:
                    found[key] = each.object
        return {key: each for key, each in found.items() if each}

    def rewind(self, began_ms, at_ms, prefix="", deletes=False, trusts_replicas=False):
        """Rewind only the model, and return the number of keys with each outcome."""
        then, counts = self.objects(at_ms, prefix, trusts_replicas), Counter()
        for key in (key for key in self.keys if key.startswith(prefix) and self.entries[key]):
            if then.get(key) == self._current(key):
                outcome = "unchanged"
            elif key in then:
                outcome = "restored" if self._current(key) else "undeleted"
            else:
                dated = [each for each in self.entries[key] if each.dated_ms <= at_ms]
                is_spared = not trusts_replicas and dated and dated[-1].arrived_ms > at_ms
                outcome = "deleted" if deletes and not is_spared else "kept"
            counts[outcome] += 1
            if outcome not in ("unchanged", "kept"):
                self.entries[key].append(Entry("", began_ms + 1, began_ms + 1, then.get(key)))
        return counts

    def depths(self):
        return Counter({key: len(entries) for key, entries in self.entries.items()})

    def _add(self, key, version_id, new):
        others = [each for each in self.entries[key] if each.id != version_id]
        self.entries[key] = [*others, Entry(version_id, self.bench.now_ms, self.bench.now_ms, new)]

    def _request(self):
        self.bench.tick()
        return self.bench.store, self.bench.metadata.bucket(self.bench.bucket)

    def _body(self):
        return self.random.randbytes(self.random.choice((8, INLINE_MAX_BYTES + 1)))

    def _current(self, key):
        return self.entries[key][-1].object if self.entries[key] else None

    def _any_object(self, key):
        return self.random.choice([each for each in self.entries[key] if each.object and each.id] or [None])
