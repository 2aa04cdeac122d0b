"""The consistency check of a key-value store, while another process writes."""

from itertools import count

import pytest

from bleepstore.domain.types import Content, Versioning
from bleepstore.metadata.kv import layout, verify
from bleepstore.metadata.kv.keyspace import Batch
from tests.unit.metadata.kv.interleaving import Case

pytestmark = pytest.mark.parametrize("versioning", [Versioning.UNVERSIONED, Versioning.ENABLED])


def verify_while_writing(case, bucket, every):
    """Verify the store, and change its bucket once in `every` reads."""
    scene, keyspace, numbers = case.scene, case.keyspace, count()

    def write():
        number = next(numbers)
        if number % 3 == 2:
            scene.delete(bucket, "busy")
        else:
            scene.put(bucket, "busy", Content(blob=scene.blob()))
        keyspace.at = keyspace.calls + every

    write()
    keyspace.interrupt = write
    return scene.store.verify()


@pytest.mark.parametrize("every", range(3, 12))
def test_writes_are_not_taken_for_damage(versioning, every):
    case = Case(0)
    assert verify_while_writing(case, case.scene.bucket(versioning), every) == []


@pytest.mark.parametrize(
    ("lost", "message"),
    [
        (layout.CURRENT, "'quiet' is the newest of its key"),
        (layout.BY_ID, "'quiet' is not found by its id"),
        (layout.BY_SEQUENCE, "'quiet' is not found by its sequence"),
        (layout.VERSION, "'quiet' has a current version that is not among"),
        (layout.REF_COUNT, "which has no reference count"),
        (layout.USED, "the usage counters of the bucket are wrong"),
    ],
)
def test_writes_do_not_hide_damage_to_another_key(versioning, lost, message, monkeypatch):
    monkeypatch.setattr(verify, "PROBLEMS_MAX", 1)  # passing inconsistencies must not use up the limit
    case, scope = Case(0), layout.bucket_scope(1)
    bucket = case.scene.bucket(versioning)
    case.scene.put(bucket, "quiet", Content(blob=case.scene.blob()))
    (row_key, _), *_ = case.keyspace.scan(scope, lost, layout.prefix_end(lost), 1)
    case.keyspace.commit(scope, Batch(writes={row_key: None}))
    assert message in verify_while_writing(case, bucket, 3)[0]
