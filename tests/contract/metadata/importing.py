"""Contract tests that an import loses neither shared parts nor, if it is rejected, the store's existing data."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

import pytest

from bleepstore.backup.export.file_reader import ImportRefused
from bleepstore.backup.export.importer import Importer, abandon
from bleepstore.core.import_state import is_unfinished
from bleepstore.domain.identities import Kind
from bleepstore.domain.multipart import runs_of
from bleepstore.domain.object_lock import LockChange
from bleepstore.domain.quotas import Limits
from bleepstore.domain.types import VersionChange
from bleepstore.metadata.base import MetadataStore
from tests.contract.metadata.base import Contract
from tests.contract.metadata.exchange import HELD, USER, export, load, whole, written
from tests.contract.metadata.scene import OWNER, START_MS, Scene


def appended(manifests: Sequence[Sequence[int]], versioning: str = "Enabled") -> list[str]:
    """Return an export with one version for each list of part numbers.

    All versions share one upload, and every version's line lists all five of its parts.
    """
    parts = [{"number": n, "size_bytes": 5, "etag": "e", "modified_ms": 1, "blob": f"blob{n}"} for n in range(1, 6)]
    bucket = {"name": "logs", "owner_id": OWNER, "region": "us-east-1", "created_ms": 1, "versioning": versioning}
    lines: list[dict[str, Any]] = [{"kind": "metadata", "format": 1}, {"kind": "bucket", **bucket}]
    for index, numbers in enumerate(manifests):
        runs = runs_of((number, 5) for number in numbers)
        listed = [{"first_number": run.first_number, "count": run.count, "size_bytes": 5} for run in runs]
        key, version_id = ("log", f"v{index}") if versioning else (f"copy{index}", "null")
        lines.append({
            "kind": "version", "bucket": "logs", "key": key, "version_id": version_id, "is_delete_marker": False,
            "owner_id": OWNER, "modified_ms": START_MS, "size_bytes": 5 * len(numbers), "etag": "e", "parts": parts,
            "content": {"manifest": {"upload_id": "shared", "runs": listed}},
        })  # fmt: skip
    return [f"{json.dumps(line)}\n" for line in (*lines, {"kind": "end", "lines": len(lines)})]


def blobs_of_versions(store: MetadataStore) -> list[list[str]]:
    manifests = [version.content.manifest for version in store.scan_versions(0, 100)]
    return [
        [part.blob for run in each.runs for part in store.parts(each.upload_id, run.first_number, 10_000, run.count)]
        for each in manifests
        if each is not None
    ]


def named(manifests: Sequence[Sequence[int]]) -> list[list[str]]:
    return [[f"blob{number}" for number in numbers] for numbers in manifests]


class CutOff:
    """Wraps a store, and interrupts the caller after a given number of changes to versions, uploads or buckets."""

    CHANGES = ("create_bucket", "delete_bucket", "create_upload", "put_stored_part", "publish", "remove")

    def __init__(self, store: MetadataStore, changes: int) -> None:
        self._store, self._left = store, changes

    def __getattr__(self, name: str) -> Any:
        if name in self.CHANGES:
            self._left -= 1
            if self._left < 0:
                raise KeyboardInterrupt
        return getattr(self._store, name)


BRANCHED = ([1], [1, 2], [1, 2, 3], [1, 4])  # part 5 is in no manifest


class ImportContract(Contract):
    @pytest.mark.parametrize("versioning", ["Enabled", ""])
    def test_all_parts_that_versions_share_outlive_the_sweep(self, scene: Scene, versioning: str) -> None:
        """This test fails if the importer completes the upload with the oldest version."""
        load(scene.store, appended(BRANCHED, versioning))
        assert scene.sweep() == []
        assert blobs_of_versions(scene.store) == named(BRANCHED)
        assert len(scene.store.scan_parts(("", 0), 100)) == 4
        assert list(scene.store.verify()) == []

    def test_an_import_of_shared_parts_may_be_cut_off_anywhere(self, scene: Scene) -> None:
        """This test fails if an import leaves behind the placeholder of an earlier run."""
        manifests = BRANCHED[:2]
        with written(appended(manifests)) as file:
            for changes in range(11):  # the number of changes that the import makes
                with pytest.raises(KeyboardInterrupt):
                    Importer(CutOff(scene.store, changes), file, replaces=True).run()  # type: ignore[arg-type]
                Importer(scene.store, file).run()
                assert scene.sweep() == []
                assert blobs_of_versions(scene.store) == named(manifests)

    def test_a_newer_file_replaces_an_upload_that_has_grown_since(self, scene: Scene) -> None:
        """This test fails if the new versions reuse the upload that is already in the store."""
        load(scene.store, appended(BRANCHED[:2]))
        load(scene.store, appended(BRANCHED), replaces=True)
        assert scene.sweep() == []
        assert blobs_of_versions(scene.store) == named(BRANCHED)

    def test_a_replacement_that_is_refused_changes_nothing(self, scene: Scene) -> None:
        """This test fails if the importer omits any of its checks: of the locks, of the lines, or of the blobs."""
        store = scene.store
        load(store, whole())

        def refused(lines: Sequence[str], why: str, **options: Any) -> None:
            before = export(store)
            with pytest.raises(ImportRefused, match=why):
                load(store, lines, replaces=True, **options)
            assert export(store) == before
            assert not is_unfinished(store)

        refused(whole(), "'held' is locked")
        store.update_version("versions", "held", None, VersionChange(lock=LockChange(HELD, None)), scene.op())
        refused([*whole()[:-2], '{"kind":"limits","user":7}\n', whole()[-1]], "'max_bytes' is missing")
        scene.delete("plain", "encrypted")
        scene.sweep()
        refused(whole(), "does not have the bytes of 'plain/encrypted'", has_blob=lambda _: False)

    def test_a_replacement_goes_on_as_one_and_quotas_do_not_stop_it(self, scene: Scene) -> None:
        """This test fails if the saved progress does not record the replace mode, or if quotas stay in force."""
        scene.put(scene.bucket(name="plain"), "mine")
        scene.store.limit_user(USER, Limits(1, None))
        scene.store.limit_user(OWNER, Limits(2, None))
        with written(whole()) as file, pytest.raises(KeyboardInterrupt):
            Importer(CutOff(scene.store, 1), file, replaces=True).run()  # type: ignore[arg-type]
        assert load(scene.store, whole()).kept == []
        assert scene.current("plain", "mine") is None
        assert scene.store.identity(Kind.USER, "ann") is not None
        assert [scene.store.user_quota(user).max_bytes for user in (USER, OWNER)] == [None, 2]

    def test_an_import_can_be_given_up(self, scene: Scene) -> None:
        scene.store.limit_user(OWNER, Limits(2, None))
        with written(whole()) as file, pytest.raises(KeyboardInterrupt):
            Importer(CutOff(scene.store, 1), file).run()  # type: ignore[arg-type]
        with pytest.raises(ImportRefused, match="import of another file"):
            load(scene.store, appended(BRANCHED))
        assert [abandon(scene.store), abandon(scene.store), is_unfinished(scene.store)] == [True, False, False]
        assert scene.store.user_quota(OWNER).max_bytes == 2

    def test_no_version_is_written_again_after_its_bucket_was_suspended(self, scene: Scene) -> None:
        """A version that is written again would replace the null version.

        This test fails if the importer does not save its progress before it applies the bucket's settings.
        """
        last = next(number for number, line in enumerate(whole(), 1) if '"settings","bucket":"old"' in line)

        def end(share: float) -> None:
            if share >= last / len(whole()):
                raise KeyboardInterrupt

        with pytest.raises(KeyboardInterrupt):
            load(scene.store, whole(), tell=end)
        load(scene.store, whole())
        assert export(scene.store) == list(whole())
