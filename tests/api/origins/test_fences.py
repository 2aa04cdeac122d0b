"""The interleavings of a scan with other work, forced one step at a time on a real store without a server."""

import pytest

from bleepstore.bootstrap.store_factory import build_store
from bleepstore.config import load_config
from bleepstore.core import iterate
from bleepstore.core.buckets.crud import BucketSpec
from bleepstore.core.durable_jobs.rounds import Refused, Superseded
from bleepstore.core.objects.write import delete_object
from bleepstore.domain.errors import PreconditionFailed
from bleepstore.origins import actions, commands, fill, status
from bleepstore.origins.access import origins_of
from bleepstore.origins.rounds import OriginRound
from bleepstore.origins.rows import Rows
from bleepstore.origins.status import Action, Request
from bleepstore.origins.task import OriginJob
from tests.support.origins import with_origins, write_files


@pytest.fixture(params=["sqlite", "memory"])
def store(request, tmp_path):
    environ = with_origins(nas=write_files(tmp_path / "origin", {"kept": b"kept"}))
    environ |= {"BLEEPSTORE_METADATA_ENGINE": request.param, "BLEEPSTORE_STORAGE_BACKEND": "memory"}
    (tmp_path / "data").mkdir()
    store = build_store(load_config({"data_dir": str(tmp_path / "data")}, environ))
    store.metadata.migrate()
    store.metadata.open()
    store.storage.open()
    commands.attach(store, BucketSpec("photos", "owner"), "nas")
    run(store, Action.SCAN)
    yield store
    store.metadata.close()


def run(store, action):
    bucket = store.metadata.bucket("photos")
    commands.submit(store, bucket, Request(action))
    OriginJob(store, bucket).step()
    assert status.read(store, bucket)[1:3] == (None, "")


def keys(store):
    return [each.key for each in iterate.versions_of(store.metadata, "photos")]


def test_a_scanner_that_wakes_after_the_take_over_brings_no_key_back(store, tmp_path):
    write_files(tmp_path / "origin", {"deleted": b"deleted"})
    asleep = OriginRound(store, store.metadata.bucket("photos"))
    source = origins_of(store).source(store, "nas")
    batch = [Rows(store, asleep.confirm(), asleep.attachment).publication(source.describe("deleted"), None, source)]

    run(store, Action.TAKE_OVER)
    assert keys(store) == ["deleted", "kept"]
    delete_object(store, "photos", "deleted", None, "owner", None)

    assert isinstance(store.metadata.publish_each(batch)[0], PreconditionFailed)
    with pytest.raises(Superseded):
        actions.scan(asleep, Request(Action.SCAN))
    assert keys(store) == ["kept"]


def test_a_copy_that_ends_after_its_object_was_deleted_leaves_nothing(store):
    run(store, Action.TAKE_OVER)
    version = store.metadata.look_up("photos", "kept").version
    delete_object(store, "photos", "kept", None, "owner", None)

    fill.copy_in(store, version)

    assert (keys(store), list(store.storage.scan(2**62))) == ([], [])


def test_a_doubtful_scan_adds_new_keys_and_removes_none(store, tmp_path):
    (tmp_path / "origin/kept").rename(tmp_path / "origin/renamed")
    with pytest.raises(Refused, match="--accept-deletions"):
        actions.scan(OriginRound(store, store.metadata.bucket("photos")), Request(Action.SCAN))
    assert keys(store) == ["kept", "renamed"]


def test_a_retired_worker_leaves_its_round_to_another(store):
    round_ = OriginRound(store, store.metadata.bucket("photos"))
    store.mode.retire()
    with pytest.raises(Superseded):
        actions.scan(round_, Request(Action.SCAN))
    assert status.read(store, round_.bucket).activity, "the next worker would not resume at once"
