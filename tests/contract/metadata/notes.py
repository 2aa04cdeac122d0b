"""Contract tests for system properties ("notes"), which change by compare-and-set, and for queries about blobs."""

from __future__ import annotations

from bleepstore.domain.types import BlobRef, Content
from tests.contract.metadata.base import Contract
from tests.contract.metadata.scene import Scene, race, task


class NotesContract(Contract):
    def test_a_note_is_replaced_only_by_who_knows_it(self, scene: Scene) -> None:
        store = scene.store
        assert store.note("place") is None
        assert not store.put_note("place", "b", "a")
        assert store.put_note("place", "a", None)
        assert not store.put_note("place", "b", None)
        assert store.note("place") == "a"
        assert store.put_note("place", "b", "a")
        assert (store.note("place"), store.note("other")) == ("b", None)

    def test_notes_are_listed_and_deleted(self, scene: Scene) -> None:
        store = scene.store
        for name in ("x_1:é", "x_1:b", "x_1:a", "x_10:a", "x_1;", "xy1:a"):
            assert store.put_note(name, "old", None)
        assert list(store.list_notes("x_1:", 2)) == [("x_1:a", "old"), ("x_1:b", "old")]
        assert not store.delete_note("x_1:a", "other")
        assert sorted(race([task(store.delete_note, "x_1:a", "old") for _ in range(3)])) == [False, False, True]
        assert list(store.list_notes("x_1:", 9)) == [("x_1:b", "old"), ("x_1:é", "old")]
        assert store.note("x_1:a") is None
        assert not store.put_note("x_1:a", "new", "old")
        assert store.put_note("x_1:a", "new", None)

    def test_a_store_has_an_id_of_its_own(self, scene: Scene) -> None:
        store_id = scene.store.note("store")
        assert store_id is not None
        assert len(bytes.fromhex(store_id)) == 16
        scene.store.close()
        scene.store.open()
        assert scene.store.note("store") == store_id

    def test_one_of_many_writers_wins(self, scene: Scene) -> None:
        outcomes = race([task(scene.store.put_note, "place", f"text {number}", None) for number in range(8)])
        assert sorted(outcomes) == [False] * 7 + [True]
        assert scene.store.note("place") == f"text {outcomes.index(True)}"

    def test_blobs_are_found_by_their_back_end(self, scene: Scene) -> None:
        store, bucket = scene.store, scene.bucket()
        assert list(store.some_blobs(None, 10)) == []
        main = {scene.put_blob(bucket, f"k{number}") for number in range(3)}
        upload = scene.upload(bucket, "parts")
        main.update(scene.put_parts(bucket, "parts", upload, [1]))
        cold = BlobRef(f"cold:{scene.blob()}")
        scene.put(bucket, "cold", Content(blob=cold))
        assert set(store.some_blobs(None, 10)) == main
        assert len(store.some_blobs(None, 2)) == 2
        assert list(store.some_blobs("cold", 10)) == [cold]
        assert list(store.some_blobs("col", 10)) == []
