"""What a state file may not do, or not yet."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from bleepstore.admin.state_file.workspace import unrecorded
from bleepstore.bootstrap import state_file
from bleepstore.config import load_config
from bleepstore.config.state_file.file import StateFile
from bleepstore.config.state_file.schema import BUCKET_MAX_CHARS, ENTRY_MAX_CHARS, Invalid, conformed
from bleepstore.core import task_runner
from bleepstore.core.feature import Worker
from bleepstore.domain.types import Versioning
from bleepstore.metadata import properties
from tests.support.stores import mode_in
from tests.support.waiting import POLL_S, wait_until
from tests.support.workspaces import declare_bucket, in_memory


def test_a_bucket_has_a_larger_limit_of_characters_than_other_entries():
    def state(chars):
        return {"buckets": [{"name": "abc", "policy": {"Statement": ["a" * 1_024] * (chars // 1_024)}}]}

    conformed(state(2 * ENTRY_MAX_CHARS))
    with pytest.raises(Invalid, match=f"more than {BUCKET_MAX_CHARS} characters"):
        conformed(state(BUCKET_MAX_CHARS))


@pytest.mark.full
@pytest.mark.parametrize("versioning", [False, "Suspended"])
def test_versioning_is_suspended_only_once_the_remote_target_answers(server, s3, bucket, tmp_path, versioning):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    keys = {"access_key": server.access_key, "secret_key": server.secret_key}
    target = {"endpoint": server.endpoint, "bucket": bucket, **keys}
    entry = {"name": "abc", "versioning": versioning, "remote_targets": [target]}
    (file := tmp_path / "state.json").write_text(json.dumps({"buckets": [entry]}))
    with in_memory({}) as space:
        declare_bucket(space, "abc", versioning=True)
        apply_local, apply_remote = state_file.stages(StateFile(str(file)), space.store)
        apply_local()
        assert space.store.metadata.bucket("abc").versioning is Versioning.ENABLED
        apply_remote()
        assert space.store.metadata.bucket("abc").versioning is Versioning.SUSPENDED


@pytest.mark.full
def test_a_read_only_server_does_not_apply_its_file(start_server, tmp_path):
    """An ordinary start waits for the first attempt, so the server's readiness shows that there is none."""
    (file := tmp_path / "state.yaml").write_text("users: [{name: ann}]\nbuckets: [{name: abc}]")
    server = start_server("--server.state_file", str(file), environ={"BLEEPSTORE_SERVER_READ_ONLY": "true"})
    assert server.client().list_buckets()["Buckets"] == []
    assert "state.not_applied" not in server.log()


@pytest.mark.full
def test_the_file_is_applied_once_a_fence_is_lifted(tmp_path, monkeypatch):
    (file := tmp_path / "state.yaml").write_text("buckets: [{name: abc}]")
    monkeypatch.setattr(task_runner, "MODE_POLL_S", POLL_S)
    fence = "fenced"
    with in_memory({}, mode=mode_in(test=lambda: fence)) as space:
        store = replace(space.store, tasks=task_runner.TaskRunner(space.store.mode))
        feature = state_file.StateFileFeature(load_config({"server.state_file": str(file)}, {}))
        feature.before_fork(store, unrecorded)
        feature.start(Worker(store, "test", None, unrecorded, is_reload=False))
        assert not store.metadata.note(properties.STATE_FILE.name)
        fence = ""
        wait_until(lambda: space.store.metadata.note(properties.STATE_FILE.name), "the state file")
        assert space.store.metadata.bucket("abc")
