"""The work of a commit does not grow with the rows that share a blob (I5). It is counted in steps of SQLite's VM."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import apsw
import pytest

from bleepstore.domain.types import Content, Garbage, GarbageKind
from tests.contract.metadata.scene import Scene
from tests.unit.metadata.sqlite.stores import opened

FEW, MANY = 20, 200


class Steps:
    count = 0

    def watch(self, connection: apsw.Connection) -> None:
        connection.set_progress_handler(self._step, 1, id=self)

    def of(self, action: Callable[..., object], *args: object) -> int:
        before = self.count
        action(*args)
        return self.count - before

    def _step(self) -> bool:
        self.count += 1
        return False


def work(path: Path, kind: GarbageKind, copies: int) -> dict[str, int]:
    """Return the steps of each operation on content with so many live copies, deleted copies and part rows."""
    path.mkdir()
    steps = Steps()
    # Only the writer and the reader are watched. Later connections check the files at moments of their own.
    apsw.connection_hooks.append(steps.watch)
    try:
        scene = Scene(opened(path / "metadata.db"))
    finally:
        apsw.connection_hooks.remove(steps.watch)
    store, bucket = scene.store, scene.bucket()
    manifest, blobs = scene.multipart(bucket, "template")
    content, ref = Content(manifest=manifest), manifest.upload_id
    if kind is GarbageKind.BLOB:
        content, ref = Content(blobs[0]), blobs[0]
    for number in range(2 * copies):
        scene.put(bucket, f"copy{number}", content)
    for number in range(copies):
        scene.later(1)
        scene.delete(bucket, f"copy{number}")
        upload_id = scene.upload(bucket, "appended")
        store.put_part(bucket, "appended", upload_id, scene.part(1, blob=blobs[0]), scene.op())
    store.abort_upload(bucket, "appended", upload_id, scene.op(), scene.later())
    *queue, aborted = store.garbage(scene.later(), 2 * copies)

    def condemn(entry: Garbage) -> None:
        assert not store.spare(entry)
        assert not store.condemn(entry.id, scene.now_ms)

    try:
        return {
            "copy": steps.of(scene.put, bucket, "another", content),
            "delete": steps.of(scene.delete, bucket, "another"),
            "postpone": steps.of(store.postpone_garbage, [(kind, ref)], scene.later()),
            "condemn a late entry": steps.of(condemn, queue.pop()),
            "condemn a shared part": steps.of(condemn, aborted),
            "find orphans": steps.of(store.condemn_orphans, blobs, scene.now_ms),
            "condemn each entry": steps.of(store.condemn_each, queue, scene.now_ms) // len(queue),
        }
    finally:
        store.close()


@pytest.mark.parametrize("kind", [GarbageKind.BLOB, GarbageKind.MANIFEST])
def test_ten_times_as_many_copies_make_no_commit_longer(tmp_path: Path, kind: GarbageKind) -> None:
    few, many = (work(tmp_path / str(copies), kind, copies) for copies in (FEW, MANY))
    assert all(few.values())
    assert {name: (few[name], many[name]) for name in few if many[name] > few[name] + MANY} == {}
