"""System properties: their declarations, their fates in transfers, updates, and their end with a bucket."""

from __future__ import annotations

import json
import re

import pytest

from bleepstore.backup.restore import restored_notes
from bleepstore.core import replication_progress
from bleepstore.core.buckets import crud
from bleepstore.domain.errors import BucketNotEmpty, OperationAborted, SlowDown
from bleepstore.metadata import properties
from bleepstore.metadata.engines.memory import MemoryStore
from bleepstore.metadata.system_property import Transfer
from bleepstore.storage.base import MAIN
from tests.unit.core.world import BUCKET, World
from tests.unit.project.source import modules, relative

# Only these files can create a property without its declaration. properties.py declares what the engines write, too.
WRITERS = {
    "metadata/sql/upkeep_tables.py",
    "metadata/properties.py",
    "metadata/system_property.py",
    "metadata/rqlite/store.py",
    "metadata/kv/backup/from_sqlite.py",
    "metadata/kv/backup/to_sqlite.py",
    "metadata/kv/properties.py",
    "metadata/kv/store.py",
    "metadata/kv/usage.py",
    "metadata/sql/properties.py",
    "metadata/sql/remote.py",
    "metadata/sql/rename.py",
    "metadata/sql/store.py",
    "metadata/sqlite/migrate.py",
    "metadata/sqlite/rqlite_format.py",
    "metadata/sqlite/snapshot.py",
    "tiering/raft/startup.py",  # removes the log in the same transaction
    "cluster/voters/loading.py",
}
WRITE = re.compile(
    r"\.put_note\b(?!`)|\bProperty(\[\S+\])?\(|\b_declare\(\"|INTO (main\.)?notes|(KEEP|PUT)_NOTE|layout\.NOTE"
)
ONLY_CONVERTED = {"restored", "origins/bucket/x", "orphans.x", "history/jobs", "history/job/x"}
ONLY_CONVERTED |= {"last_use_since"}
NEVER_KEPT = {"schedule.safety_copy", "cold_tier", "tier_shipper", "backup", "restoring", "batch_epoch", "feed.lease.x"}
NEVER_KEPT |= {"removed_master_keys", "origins/lock/x"}


def test_a_property_can_be_written_only_through_its_declaration() -> None:
    assert {relative(path) for path in modules() if WRITE.search(path.read_text())} == WRITERS


def test_no_declaration_is_hidden_by_an_earlier_one() -> None:
    for number, each in enumerate(properties.DECLARED):
        assert not any(earlier.covers(each.name) for earlier in properties.DECLARED[:number]), each.name


@pytest.mark.parametrize(
    ("transfer", "dropped"),
    [
        (Transfer.FULL_RESTORE, {*ONLY_CONVERTED, "run", "place:x", f"place:{MAIN}"}),
        (Transfer.METADATA_RESTORE, ONLY_CONVERTED),
        (Transfer.REBUILD, {*ONLY_CONVERTED, f"place:{MAIN}"}),
        (Transfer.CONVERSION, {"run", "place:x", f"place:{MAIN}"}),
    ],
)
def test_a_copy_of_the_database_drops_only_these(transfer: Transfer, dropped: set[str]) -> None:
    names = {"unknown", *(each.name.replace("*", "x") for each in properties.DECLARED)}
    assert names - properties.kept(dict.fromkeys(names, ""), transfer).keys() == dropped | NEVER_KEPT


@pytest.mark.parametrize(
    ("transfer", "kept"),
    [
        (Transfer.EXPORT, "backup_runs master_keys store slashes origins/gateway"),
        (Transfer.SECRET_EXPORT, "identity_key configured_key_epochs console_logouts notification_targets"),
        (Transfer.REHEARSAL, "identity_key notification_targets policies_bound slashes"),
    ],
)
def test_other_transfers_keep_only_these(transfer: Transfer, kept: str) -> None:
    assert [each.name for each in properties.kept_by(transfer)] == kept.split()


def test_a_restore_records_its_time_and_forgets_who_used_the_storage() -> None:
    found = restored_notes(Transfer.REBUILD, {"restored": "1", "place:x": '{"place": "p", "session": "s"}'})
    assert int(found["restored"]) > 1
    assert int(found["event_epoch"]) > 1
    assert json.loads(found["place:x"]) == {"place": "p", "session": "", "previous": ""}


def test_an_update_begins_again_if_the_property_is_deleted_meanwhile() -> None:
    metadata = MemoryStore()
    properties.TASKS.offer(metadata, "old ")

    def edit(text: str) -> str:
        metadata.delete_note(properties.TASKS.name, "old ")
        return text + "new"

    assert properties.TASKS.update(metadata, edit) == properties.TASKS.read(metadata) == "new"


def test_an_update_that_changes_nothing_writes_nothing() -> None:
    metadata = MemoryStore()
    assert properties.TICKS.as_json().update(metadata, dict) == {}
    assert properties.TICKS.text(metadata) is None


def test_endless_conflicts_end_with_the_chosen_error() -> None:
    metadata = MemoryStore()

    def edit(text: str) -> str:
        properties.TASKS.offer(metadata, text + "x")
        return "mine"

    with pytest.raises(SlowDown, match="keep changing the list of background tasks"):
        properties.TASKS.update(metadata, edit)
    with pytest.raises(OperationAborted):
        properties.TASKS.update(metadata, edit, OperationAborted())


def test_the_properties_of_a_bucket_end_with_it() -> None:
    world = World()
    metadata, bucket = world.metadata, world.metadata.bucket(BUCKET)
    properties.REPORTS.of(f"{BUCKET}-2").offer(metadata, "{}")
    properties.REPLICATION.of(f"{bucket.id}0:there").offer(metadata, "{}")
    others = metadata.list_notes("rep", 10)
    properties.REPORTS.of(BUCKET).offer(metadata, "{}")
    replication_progress.start_scan(world.store, bucket, "there", replication_progress.Depth.WAITING)
    replication_progress.set_watch(metadata, bucket, "there", has_failures=True)
    world.put("k", b"data")
    with pytest.raises(BucketNotEmpty):
        crud.delete_bucket(world.store, BUCKET)
    assert len(metadata.list_notes("rep", 10)) == len(others) + 3
    world.delete("k")
    crud.delete_bucket(world.store, BUCKET)
    assert metadata.list_notes("rep", 10) == others
