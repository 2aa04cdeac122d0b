"""I9: a commit counts as rejected only for errors on the engine's list, because a rejected write's blob is deleted.

test_lost_replies.py covers the cloud services, and tests/unit/metadata/sqlite/test_group_commit.py covers SQLite.
"""

from __future__ import annotations

import errno
import json
import os
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from bleepstore.metadata.base import MetadataUnavailable, OutcomeUnknown
from bleepstore.metadata.features.identities import IdentityEdit
from bleepstore.metadata.kv.keyspace import Batch
from bleepstore.metadata.rqlite import client as rqlite_client
from bleepstore.metadata.rqlite.client import RqliteClient
from bleepstore.metadata.rqlite.store import RqliteStore
from tests.contract.metadata.scene import Scene
from tests.contract.patience import lift, set_default
from tests.support.components import require, require_python
from tests.support.databases import Database, Postgres, Redis, Rqlite
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer
from tests.support.waiting import NEVER_S
from tests.unit.metadata.engines.keyspaces import S, keyspace_of, opened_files, patient, server

__all__ = ["patient", "server"]  # fixtures

ONE = Batch({}, {b"key": b"value"})


@pytest.mark.usefixtures("patient")
@pytest.mark.full
@pytest.mark.parametrize("server", [Postgres], indirect=True)
class TestPostgres:
    @pytest.mark.parametrize("error", ["EIO", "ENOSPC"])
    def test_a_commit_replayed_by_crash_recovery_is_not_reported_as_rejected(
        self,
        server: Database,
        error: str,
    ) -> None:
        """A failed fsync of the log causes a PANIC with code 58030 or 53100, after the commit was written to the log.

        Fails if every error other than a lost connection counts as a rejection. The ENOSPC case also fails if the
        severity is ignored.
        """
        with closing(keyspace_of(server)) as keyspace, require_python(Postgres.package).connect(server.url) as admin:
            keyspace.prepare()
            keyspace.commit(S, Batch({}, {b"first": b""}))
            (pid,) = admin.execute("SELECT pid FROM pg_stat_activity WHERE query ~ '[.]change_and_add'").fetchone()
            admin.close()
            command = [require("strace"), "-e", "trace=fdatasync", "-e", f"inject=fdatasync:error={error}", f"-p{pid}"]
            with subprocess.Popen(command, stderr=subprocess.PIPE) as tracer:
                try:
                    assert tracer.stderr is not None
                    assert b"attached" in tracer.stderr.readline()
                    keyspace.commit(S, ONE)
                finally:
                    tracer.terminate()
            assert keyspace.get(S, b"key") is not None

    @pytest.mark.parametrize("code", ["53100", "XX001"], ids=["listed", "not listed"])
    def test_a_commit_that_failed_is_reported_with_its_cause(self, server: Database, code: str) -> None:
        with closing(keyspace_of(server)) as keyspace, require_python(Postgres.package).connect(server.url) as admin:
            keyspace.prepare()
            admin.execute(
                f"CREATE FUNCTION fail() RETURNS trigger AS $$ BEGIN RAISE 'the cause' USING ERRCODE = '{code}'; END $$ "
                "LANGUAGE plpgsql; CREATE TRIGGER fail BEFORE INSERT ON bleepstore.rows EXECUTE FUNCTION fail()"
            )
            admin.commit()
            with pytest.raises(MetadataUnavailable) as refused:
                keyspace.commit(S, ONE)
            assert "the cause" in refused.value.advice


@pytest.mark.usefixtures("patient")
@pytest.mark.full
@pytest.mark.parametrize("server", [Redis], indirect=True)
class TestRedis:
    def test_a_script_that_fails_after_a_write_has_an_unknown_outcome(self, server: Database) -> None:
        """Redis does not roll back the script's earlier writes.

        Fails if every error from Redis counts as a rejection, or if the "begun" marker is removed.
        """
        with closing(keyspace_of(server)) as keyspace, require_python(Redis.package).from_url(server.url) as admin:
            admin.execute_command("ACL", "SETUSER", "default", "-hdel")
            with pytest.raises(OutcomeUnknown):
                keyspace.commit(S, Batch({}, {b"written": b"1", b"deleted": None}))
            assert keyspace.get(S, b"written") is not None

    @pytest.mark.parametrize("setting", ["maxmemory", "min-replicas-to-write"])
    def test_commits_are_rejected_when_redis_accepts_no_writes(self, server: Database, setting: str) -> None:
        with closing(keyspace_of(server)) as keyspace, require_python(Redis.package).from_url(server.url) as admin:
            admin.config_set(setting, 1)
            with pytest.raises(MetadataUnavailable):
                keyspace.commit(S, ONE)
            assert keyspace.get(S, b"key") is None


@pytest.mark.ci
class TestRqlite:
    @pytest.fixture
    def behind(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[tuple[Scene, FaultProxy]]:
        lift(monkeypatch, rqlite_client, "DEADLINE_S")
        set_default(monkeypatch, RqliteClient._send, "wait_max_s", NEVER_S)
        with Rqlite.running(tmp_path) as node, FaultProxy(node.url) as proxy:
            # Node discovery would let the client bypass the proxy.
            proxy.add(Fault(answer(503), contains=("/nodes",), times=ALWAYS))
            with closing(RqliteStore(RqliteClient([proxy.url]))) as store:
                store.migrate()
                yield Scene(store), proxy

    def test_a_rejection_after_a_timed_out_attempt_has_an_unknown_outcome(
        self, behind: tuple[Scene, FaultProxy]
    ) -> None:
        """The first attempt may arrive later, when its condition is true. Fails if `is_in_doubt` is ignored."""
        scene, proxy = behind
        edits = [IdentityEdit("user", "ann", "other", None)]  # these are committed outside a group
        proxy.add(Fault(answer(504), contains=("/db/execute",)))
        with pytest.raises(OutcomeUnknown):
            scene.store.change_identities(edits)
        assert not scene.store.change_identities(edits)

    def test_an_error_that_does_not_prove_a_rollback_has_an_unknown_outcome(
        self, behind: tuple[Scene, FaultProxy]
    ) -> None:
        """Fails if every error from a statement counts as a rejection."""
        scene, proxy = behind
        bucket = scene.bucket()
        only_on_this_node = [{}, {"error": "database or disk is full"}]
        gone_on = [{"error": "CHECK constraint failed: precondition_failed"}, {}]
        for results in (only_on_this_node, gone_on):
            proxy.add(Fault(answer(200, json.dumps({"results": results}).encode()), contains=("/db/execute",)))
            with pytest.raises(OutcomeUnknown):
                scene.put(bucket, "k")


def test_a_failed_jsonl_append_has_an_unknown_outcome_if_its_rollback_cannot_be_synced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Fails if the file is truncated without a sync."""

    def fail(*_: object) -> None:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    with closing(opened_files(tmp_path)) as keyspace, monkeypatch.context() as patch:
        patch.setattr(os, "write", fail)
        with pytest.raises(MetadataUnavailable):
            keyspace.commit(S, ONE)
        patch.setattr(os, "fdatasync", fail)
        with pytest.raises(OutcomeUnknown):
            keyspace.commit(S, ONE)
