"""I5: a change to a key takes as many steps of SQLite's virtual machine with 10,000 versions as with 10."""

from __future__ import annotations

import pkgutil
from collections.abc import Iterator
from contextlib import closing
from importlib import import_module

import pytest

from bleepstore.domain.config.lifecycle import DOCUMENT
from bleepstore.domain.quotas import Limits
from bleepstore.domain.renames import Rename
from bleepstore.domain.types import (
    Condition,
    Content,
    Premise,
    Replacement,
    ReplicationChange,
    VersionChange,
    Versioning,
)
from bleepstore.metadata import sql
from bleepstore.metadata.sql.mutation import Mutation
from bleepstore.metadata.sqlite import write_connection, writer
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.contract.metadata.annotations import annotate
from tests.contract.metadata.appending import appending
from tests.contract.metadata.scene import OWNER, Scene, inline

KEY = "key"
FEW, MANY = 10, 10_000


@pytest.fixture(scope="module", params=["versions", "markers"])
def histories(request, tmp_path_factory) -> Iterator[tuple[Scene, dict[int, str]]]:
    """Yield a bucket for each length of history. Both have lifecycle rules, and their owner has a quota."""
    with closing(SqliteStore(str(tmp_path_factory.mktemp("steps") / "metadata.db"))) as store:
        store.migrate()
        store.open()
        scene = Scene(store)
        buckets = {count: scene.bucket(Versioning.ENABLED) for count in (FEW, MANY)}
        for count, bucket in buckets.items():
            if request.param == "versions":
                store.publish_all([scene.new(bucket, KEY, Content(blob=f"shared-{count}")) for _ in range(count)])
            else:
                store.remove_all([(scene.removal(bucket, KEY), None, scene.op()) for _ in range(count)])
            store.put_document(bucket, DOCUMENT, "<LifecycleConfiguration/>", scene.op())
        store.limit_user(OWNER, Limits(10**12, 10**9))
        yield scene, buckets


def changes(scene: Scene, bucket: str) -> None:
    """Make every kind of change to the key, on top of an object, a delete marker and a null version."""
    store, op = scene.store, scene.op

    def put(content=None):
        scene.later()
        scene.put(bucket, KEY, content)
        return scene.current(bucket, KEY)

    def remove(version, condition=None, **options):
        store.remove(scene.removal(bucket, KEY, version.version_id)._replace(**options), condition, op())

    for is_named_if in (False, True):
        for has_premise in (False, True):
            old, _, newest = put(), put(), put(inline(b"x"))
            premise = Premise(store.bucket(bucket).generation, old.sequence, newer_min=2) if has_premise else None
            condition = Condition(if_match=(old.etag,)) if is_named_if else None
            remove(old, condition, newest=newest.sequence, premise=premise)
    old = put()
    marker = scene.delete(bucket, KEY)
    remove(old)
    scene.delete(bucket, KEY, marker.version_id)
    remove(put())

    old, newest = put(), put()
    for version in (old, newest):
        store.update_version(bucket, KEY, version.version_id, VersionChange(tags=(("a", "b"),)), op())
        change = VersionChange(replication=ReplicationChange("", "PENDING"))
        store.update_version(bucket, KEY, version.version_id, change, op())
        annotate(scene, version, "note")
        store.delete_annotation(version, "note", scene.now_ms, op())
        assert store.fill_blob(version, scene.blob(), None, scene.now_ms)
    store.publish_annotated(scene.new(bucket, KEY), None, op(), newest)

    manifest, _ = scene.multipart(bucket, KEY)
    version = put(Content(manifest=manifest))
    store.copy_parts(version, [1, 2, 3], copy := f"u{op()[1:]}", scene.now_ms)
    assert store.move_manifest(version, copy, scene.now_ms)
    store.append(appending(scene, bucket, KEY, copy, 4), op())

    for created_ms in (scene.later(), scene.now_ms - 500):  # the second replica goes below the first
        store.publish(scene.new(bucket, KEY)._replace(is_replica=True, created_ms=created_ms), None, op())
    for source, key in ((KEY, "other"), ("other", KEY)):
        store.rename([Rename(bucket, source, key, scene.version_id(), scene.version_id(), OWNER, scene.later())], op())

    scene.suspend(bucket)
    scene.delete(bucket, KEY)
    scene.multipart(bucket, KEY)
    null = put()
    scene.enable(bucket)
    put()
    replica = scene.new(bucket, KEY)._replace(version_id="null", is_replica=True, replaces=Replacement(1, 1))
    store.publish(replica, Condition(if_match=(null.etag,)), op())
    scene.delete(bucket, KEY, "null")


def steps_of(scene: Scene, bucket: str, monkeypatch) -> list[tuple[Mutation, int]]:
    """Return each mutation that `changes` has caused, with its steps."""
    found, steps, execute = [], [0], write_connection.WriteConnection.execute

    def count_step() -> bool:
        steps[0] += 1
        return False

    def counting(self, connection, simple_writer, request, now_ms):
        steps[0] = 0
        connection.set_progress_handler(count_step, 1)
        try:
            return execute(self, connection, simple_writer, request, now_ms)
        finally:
            connection.set_progress_handler(None)
            found.append((request.mutation, steps[0]))

    with monkeypatch.context() as patch:
        patch.setattr(write_connection.WriteConnection, "execute", counting)
        changes(scene, bucket)
    return found


def mutations_of_versions() -> dict[str, Mutation]:
    """Return the mutations that look for a key's rows."""
    modules = [import_module(f"{sql.__name__}.{each.name}") for each in pkgutil.iter_modules(sql.__path__)]
    return {
        name: each
        for module in modules
        for name, each in vars(module).items()
        if isinstance(each, Mutation) and "FROM versions WHERE bucket_id" in repr(each) and ":key" in repr(each)
    }


@pytest.mark.ci
@pytest.mark.parametrize("has_simple_writes", [True, False])
def test_no_change_costs_more_if_its_key_has_many_versions(histories, has_simple_writes, monkeypatch):
    scene, buckets = histories
    if not has_simple_writes:  # rqlite has only the general statements
        monkeypatch.setattr(writer, "SimpleWriter", lambda *_, **__: None)
    steps_of(scene, scene.bucket(Versioning.ENABLED), monkeypatch)  # preparing a statement also takes steps
    few, many = (steps_of(scene, buckets[count], monkeypatch) for count in (FEW, MANY))
    names = {id(each): name for name, each in mutations_of_versions().items()}
    assert len(names) > 10
    assert not [name for name, each in mutations_of_versions().items() if all(each is not ran for ran, _ in many)]
    costly = [
        (number, names.get(id(mutation), mutation.kind), few_steps, many_steps)
        for number, ((mutation, few_steps), (_, many_steps)) in enumerate(zip(few, many, strict=True))
        if many_steps > few_steps * 1.1
    ]
    assert not costly
