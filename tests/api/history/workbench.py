"""A real store without a server, whose clock and jobs move only when a test says so."""

import hashlib
import itertools
from collections import Counter
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from typing import NamedTuple

import pytest

from bleepstore.bootstrap.store_factory import build_store
from bleepstore.config import load_config
from bleepstore.core import iterate
from bleepstore.core.buckets.crud import BucketSpec, create_bucket, delete_bucket, put_versioning
from bleepstore.core.objects import annotations, multipart, read, write
from bleepstore.core.store import Limits
from bleepstore.domain.payload import BytesPayload
from bleepstore.domain.quotas import ROOT_ID
from bleepstore.domain.types import Versioning
from bleepstore.history import batches, commands, jobs, task
from bleepstore.history.callers import Caller
from bleepstore.history.jobs import Kind, Order, Outcome, State
from bleepstore.metadata.base import MetadataStore
from bleepstore.storage.memory.backend import MemoryStorage
from tests.support.databases import Redis, Rqlite
from tests.support.faulty import Countdown, faulty
from tests.support.stores import store_of
from tests.unit.core.world import OWNER, START_MS

INLINE_MAX_BYTES = 16
TICK_MS = 10
CALLS = {name for name in dir(MetadataStore) if name[0] != "_" and callable(getattr(MetadataStore, name))}
SERVERS = {"redis": Redis, "raft": Rqlite}


class Object(NamedTuple):
    body: bytes
    tags: tuple = ()
    notes: tuple = ()  # the names and payloads of its annotations


@contextmanager
def opened(engine, folder, page_rows):
    with ExitStack() as stack:
        stack.enter_context(pytest.MonkeyPatch.context()).setattr(batches, "PAGE_ROWS", page_rows)
        environ = {"BLEEPSTORE_METADATA_ENGINE": engine, "BLEEPSTORE_STORAGE_BACKEND": "memory"}
        if engine in SERVERS:
            environ |= stack.enter_context(SERVERS[engine].running(folder)).environ
        (folder / "store").mkdir()
        built = build_store(load_config({"data_dir": str(folder / "store")}, environ))
        metadata = built.metadata
        metadata.migrate()
        metadata.open()
        stack.callback(metadata.close)
        yield Workbench(metadata, built.identities)


class Workbench:
    """The methods act on `bucket`. Jobs get `rows_only`, a store without storage, so they cannot touch a blob."""

    def __init__(self, metadata, identities):
        self.metadata, self.now_ms, self._numbers = metadata, START_MS, itertools.count()
        self.store = store_of(metadata, MemoryStorage(), lambda: self.now_ms, Limits(inline_max_bytes=INLINE_MAX_BYTES))
        self.store.storage.open()
        self.rows_only = replace(self.store, storage=None, identities=identities)
        self.bucket, self.owner_id = "", OWNER

    def tick(self):
        self.now_ms += TICK_MS
        return self.now_ms

    def name(self):
        return f"bucket-{next(self._numbers)}"

    def create(self, name=None, is_versioned=True):
        self.bucket = name or self.name()
        create_bucket(self.store, BucketSpec(self.bucket, self.owner_id))
        if is_versioned:
            self.set_versioning(Versioning.ENABLED)

    def set_versioning(self, state):
        put_versioning(self.store, self.metadata.bucket(self.bucket), state)

    def destroy(self):
        for row in self.rows():
            self.delete(row.key, row.version_id)
        delete_bucket(self.store, self.bucket)

    def put(self, key, body):
        self.tick()
        new = write.NewObject(self.bucket, key, self.owner_id)
        return write.put_object(self.store, new, BytesPayload(body), None).published.version_id

    def upload(self, key, body):
        upload = multipart.create_upload(self.store, write.NewObject(self.bucket, key, OWNER), OWNER, None, None)
        multipart.upload_part(self.store, upload, 1, BytesPayload(body))
        self.tick()
        parts, claimed = [multipart.ListedPart(1, hashlib.md5(body).hexdigest())], multipart.ExpectedObject()
        done = multipart.complete_upload(self.store, self.bucket, key, upload.upload_id, parts, claimed, None)
        return done.published.version_id

    def delete(self, key, version_id=None):
        self.tick()
        return write.delete_object(self.store, self.bucket, key, version_id, OWNER, None).version_id

    def annotate(self, key, name, payload, version_id=None):
        annotations.put(self.store, self.version(key, version_id), name, payload, None, None)

    def version(self, key, version_id=None):
        return self.metadata.look_up(self.bucket, key, version_id, inline=True).version

    def rows(self, bucket=None):
        return list(iterate.versions_of(self.metadata, bucket or self.bucket))

    def depths(self):
        return Counter(row.key for row in self.rows())

    def objects(self, bucket=None):
        return {row.key: self._read(row) for row in self.rows(bucket) if row.is_current and not row.is_delete_marker}

    def _read(self, row):
        if row.content.is_inline:
            row = self.metadata.look_up(row.bucket, row.key, row.version_id, inline=True).version
        body = b"".join(read.chunks(read.open_content(self.store, row, 0, row.size_bytes)))
        names = [each.name for each in annotations.page(self.store, row, "", "", 10)[0]]
        return Object(body, row.tags, tuple((name, annotations.get(self.store, row, name, None)[1]) for name in names))

    def through(self, countdown, methods=CALLS):
        """Return the jobs' store, with calls to its engine that pass through `countdown`."""
        return replace(self.rows_only, metadata=faulty(self.metadata, countdown, methods))

    def submit(self, kind, store=None, **fields):
        if kind is Kind.FORK:
            fields.setdefault("target", self.name())
        self.tick()
        request = Caller("root", ROOT_ID if kind is Kind.RESTORE else self.owner_id).request(
            store or self.rows_only, "request"
        )
        return commands.submit(request, Order(kind, **{"bucket": self.bucket} | fields))

    def finish(self, job, store=None):
        task.HistoryJob(store or self.rows_only, job.id).work()
        assert job.id not in jobs.running_ids(self.store)
        return jobs.read(self.store, job.id)

    def run(self, kind, **fields):
        job = self.finish(self.submit(kind, **fields))
        assert (job.state, job.error) == (State.DONE, ""), job.error
        return job


def outcomes(job):
    return +Counter({each.value: job.progress.of(each) for each in Outcome})


class BadDay:
    """A new bucket with every kind of damage, and a job that goes back to the time before it."""

    def __init__(self, bench, kind):
        self.bench, self.kind = bench, kind
        bench.create()
        for key in ("annotated", "inline", "same"):
            bench.put(key, key.encode())
        bench.put("blob", b"blob" * INLINE_MAX_BYTES)
        bench.upload("parts", b"parts")
        for name in ("first", "second"):
            bench.annotate("annotated", name, name.encode())
        self.good, self.at_ms = bench.objects(), bench.now_ms
        for key in ("annotated", "blob", "inline", "new"):
            bench.put(key, b"bad")
        bench.delete("parts")
        self.depths = bench.depths()
        self.job = bench.submit(kind, at_ms=self.at_ms, deletes=kind is Kind.REWIND)
        self.target = self.job.order.target or bench.bucket

    def assert_undone(self):
        job = self.bench.finish(self.job)
        assert (job.state, job.error) == (State.DONE, "")
        assert self.bench.objects(self.target) == self.good, "wrong objects"
        assert job.progress.of("size_bytes") == sum(
            len(each.body) for key, each in self.good.items() if key != "same" or self.kind is Kind.FORK
        ), "wrong counts"
        if self.kind is Kind.FORK:
            assert outcomes(job) == {"copied": 5, "unchanged": 1}, "wrong counts"
            assert "read_only" not in self.bench.metadata.bucket(self.target).documents
        else:
            assert outcomes(job) == {"restored": 3, "undeleted": 1, "deleted": 1, "unchanged": 1}, "wrong counts"
            assert self.bench.depths() == self.depths + Counter(self.depths.keys() - {"same"}), "wrong versions"


class Meanwhile(Countdown):
    """Runs `action` just before the call with this number, or before every call."""

    def __init__(self, number, action):
        super().__init__(number or 0)
        self._number, self._action = number, action

    def run(self, call, *args, **options):
        self.calls += 1
        if self._number in (None, self.calls):
            self._action()
        return call(*args, **options)
