"""Tests that the current server can serve everything that a released version stored."""

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from bleepstore.domain.names import canonical_id
from bleepstore.domain.quotas import Quota
from bleepstore.metadata.sqlite.store import SqliteStore
from tests.support.databases import Redis
from tests.support.waiting import PATIENCE_S, wait_until
from tests.system.released.dump import differences, dump
from tests.system.released.identities import dump_identities, outcomes
from tests.system.released.stores import NAMES, WITHOUT_IDENTITIES, StoreServer, database_of, restored, unpack
from tests.system.released.sweeping import sweep_garbage

IN_MEMORY = "are in the memory of the server process"  # why commands refuse a store with the memory backend
SINGLE_PROCESS = ("schema5-memory", "lines1-local", "rocksdb1-local")  # no command can run beside their server
QUICK = "schema8-v0.4-local"  # the store that `make test` opens
READ_WHOLE = ("schema5-local", QUICK)  # in the other stores, only the scrub reads all of the similar objects
# CI opens these stores in other tests, or other stores of their formats.
SIMILAR = (
    "schema5-local", "schema5-memory", "schema8-local", "schema8-v0.3-local", "schema8-v0.6-erasure", "schema8-v0.28-local",
    "schema8-v0.36-erasure",
)  # fmt: skip
# CI checks the identities of the oldest and the newest SQLite store, and of one key-value store.
IDENTITIES_IN_CI = ("schema8-local", "schema8-v0.40-erasure", "rocksdb1-local")
ERASURE = "schema8-v0.6-erasure"  # three disks with the code 2+1; the third was away when the last blob was written
PACKED = "schema8-v0.36-erasure"  # the same, with small fragments in packs


def _marks(name: str) -> list[pytest.MarkDecorator]:
    """Leave all but the QUICK store to CI, and SIMILAR and the one that needs Redis to `make test-full`."""
    if name == QUICK:
        return []
    return [pytest.mark.full if name in SIMILAR or database_of(name) is Redis else pytest.mark.ci]


def _is_sampled(key: str) -> bool:
    """Select every hundredth of the 1,200 similar objects that exist to make a listing long, and all other keys."""
    return not key.startswith("public/") or key.endswith("00")


@pytest.mark.ci
@pytest.mark.parametrize(
    ("name", "is_read"),
    [
        *(pytest.param(name, _is_sampled, id=f"{name}-sample", marks=_marks(name)) for name in NAMES),
        *(pytest.param(name, bool, id=f"{name}-all", marks=pytest.mark.full) for name in READ_WHOLE),
    ],
)
def test_data_stored_by_a_released_version_is_served_unchanged(
    name: str, is_read: Callable[[str], bool], tmp_path: Path
) -> None:
    """R-31: two starts lose and change nothing. Responses may have gained fields.

    `test_dump_comparison_detects_a_missing_blob` shows that this comparison can fail.
    """
    with restored(name, tmp_path) as server:
        before = _dumped(tmp_path, is_read)
        server.start().kill9()
        now = dump(server.start().client(), is_read=is_read)  # the second start reads what the first one converted
        server.kill9()
        assert list(now) == list(before)
        assert differences(before, now) == []
        _command(server, "fsck")
        _command(server, "scrub")


@pytest.mark.full
@pytest.mark.parametrize("name", [name for name in NAMES if name not in SINGLE_PROCESS])
def test_a_sweep_deletes_nothing_that_a_released_store_needs(name: str, tmp_path: Path) -> None:
    with restored(name, tmp_path) as server:
        before, s3 = _dumped(tmp_path, _is_sampled), server.start().client()
        s3.create_bucket(Bucket="garbage")
        s3.put_object(Bucket="garbage", Key="deleted", Body=bytes(1 << 20))
        s3.delete_object(Bucket="garbage", Key="deleted")
        sweep_garbage(server)
        assert differences(before, dump(s3, *before, is_read=_is_sampled)) == []
        server.kill9()
        _command(server, "fsck")


@pytest.mark.parametrize(
    "name",
    [
        name
        if name == QUICK
        else pytest.param(name, marks=pytest.mark.ci if name in IDENTITIES_IN_CI else pytest.mark.full)
        for name in NAMES
        if name not in WITHOUT_IDENTITIES
    ],
)
def test_keys_policies_and_quotas_of_a_released_store_still_apply(name: str, tmp_path: Path) -> None:
    with restored(name, tmp_path) as server:
        before = json.loads((tmp_path / "identities.json").read_text())
        assert differences(before["dump"], dump_identities(server.start())) == []
        assert outcomes(server, before["keys"]) == {
            "reads": "ok",
            "reads with the inactive key": "InvalidAccessKeyId",
            "writes": "AccessDenied",
            "passes the quota in the role": "QuotaExceeded",
            "writes in the role": "ok",
        }


@pytest.mark.parametrize(
    "missing", [pytest.param(1, marks=pytest.mark.ci), *(pytest.param(each, marks=pytest.mark.full) for each in (2, 3))]
)
def test_a_released_pool_is_served_without_any_one_disk(missing: int, tmp_path: Path) -> None:
    """The disk is missing from the first start, so the server can only use the fragments that the release wrote."""
    with restored(ERASURE, tmp_path) as server:
        shutil.rmtree(tmp_path / f"data/disk{missing}")
        before = _dumped(tmp_path, _is_sampled)
        assert differences(before, dump(server.start().client(), is_read=_is_sampled)) == []


@pytest.mark.ci
def test_the_links_of_released_packs_are_restored_from_their_tags(tmp_path: Path) -> None:
    with restored(PACKED, tmp_path) as server:
        links = [path for path in tmp_path.glob("data/disk?/fragments/*/*/*/*") if path.is_symlink()]
        assert links
        for path in links:
            path.unlink()
        for pack in tmp_path.glob("data/disk?/fragments/packs/??/*"):
            (pack.parents[1] / "unsettled" / pack.name).touch()
        before = _dumped(tmp_path, _is_sampled)
        assert differences(before, dump(server.start().client(), is_read=_is_sampled)) == []


@pytest.mark.ci
def test_the_pending_blob_of_a_released_pool_is_encoded(tmp_path: Path) -> None:
    def holders(pattern: str) -> list[str]:
        return sorted(path.relative_to(tmp_path).parts[1] for path in tmp_path.glob(f"data/disk?/{pattern}"))

    with restored(ERASURE, tmp_path) as server:
        (ref,) = {path.name for path in tmp_path.glob("data/disk?/pending/*/*")}
        assert holders(f"fragments/copies/*/*/{ref}") == holders(f"pending/*/{ref}") == ["disk1", "disk2"]
        server.start()
        wait_until(lambda: not holders("pending/*/*") and not holders("fragments/copies/*/*/*"), "the healing")
        assert holders(f"fragments/2+1/*/*/{ref}") == ["disk1", "disk2", "disk3"]
        body = server.client().get_object(Bucket="plain", Key="degraded")["Body"].read()
        assert body == b"a degraded blob\n" * 10_000


@pytest.mark.ci
def test_migration_computes_user_quota_usage_of_a_released_store(tmp_path: Path) -> None:
    """The expected usage comes from the dump: ann has two versions in her own bucket and one object in another."""
    unpack("schema7-local", tmp_path)
    metadata = SqliteStore.from_path(tmp_path / "data/metadata.db")
    metadata.migrate()
    metadata.open()
    try:
        assert metadata.user_quota(canonical_id("ann")) == Quota(None, None, 500 + 70_000 + 900, 2)
        assert list(metadata.verify()) == []
    finally:
        metadata.close()


@pytest.mark.ci
def test_dump_comparison_detects_a_missing_blob(tmp_path: Path) -> None:
    with restored("schema5-local", tmp_path) as server:
        before = {"versioned": json.loads((tmp_path / "dump.json").read_text())["versioned"]}
        blobs = (tmp_path / "data/objects/blobs").rglob("*")
        max(blobs, key=lambda path: path.is_file() and path.stat().st_size).unlink()
        now = dump(server.start().client(), "versioned")
    assert any(each.endswith("/sha256: lost") for each in differences(before, now))


def test_dump_comparison_allows_new_fields_and_reports_lost_or_changed_fields() -> None:
    before = {"a": {"keys": ["x", "y"], "tags": {"k": "v"}}}
    assert differences(before, {"a": {"keys": ["x", "y"], "tags": {"k": "v"}, "new": 1}, "b": {}}) == []
    assert differences(before, {"a": {"keys": ["x"], "tags": {"k": "v"}}}) == ["/a/keys: 2 entries before, 1 now"]
    assert differences(before, {"a": {"keys": ["x", "z"], "tags": {}}}) == [
        "/a/keys/1: 'y' before, 'z' now",
        "/a/tags/k: lost",
    ]


def _dumped(folder: Path, is_read: Callable[[str], bool]) -> dict[str, Any]:
    """Return the dump of an unpacked store, with only the versions whose keys `is_read` selects."""
    buckets = json.loads((folder / "dump.json").read_text())
    for bucket in buckets.values():
        bucket["versions"] = [each for each in bucket["versions"] if is_read(each["key"])]
    return buckets


def _command(server: StoreServer, name: str) -> None:
    """Run a command on the store while its server is stopped."""
    command = [*server.command()[:3], name, "--config", "bleepstore.yaml"]
    done = subprocess.run(
        command, cwd=server.cwd, env=server.environment(), capture_output=True, text=True, timeout=2 * PATIENCE_S
    )
    assert done.returncode == 0 or IN_MEMORY in done.stderr, f"{done.stdout[-2000:]}{done.stderr}"
