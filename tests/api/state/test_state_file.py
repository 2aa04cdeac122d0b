"""`server.state_file`, at the start and on SIGHUP."""

from __future__ import annotations

import json
import os
import signal

import pytest
from botocore.exceptions import ClientError

from tests import ROOT
from tests.support.cluster import Cluster
from tests.support.commands import command
from tests.support.ports import free_port
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer, boto_client
from tests.support.waiting import wait_until
from tests.system.cluster.operating import fails, succeeds

EXAMPLE = ROOT / "examples/compose/state.yaml"
WRONG = (
    "buckets:\n  - name: early\n  - name: late\n    logging: {LoggingEnabled: {TargetBucket: absent, TargetPrefix: a}}"
)


def buckets(server):
    return [each["Name"] for each in server.client().list_buckets()["Buckets"]]


def flags_for(file, engine):
    return "--server.state_file", str(file), "--metadata.engine", engine, "--storage.backend", engine


def logged(server, event, count=1):
    wait_until(lambda: server.log().count(event) >= count, event)


@pytest.mark.ci
@pytest.mark.parametrize(("engine", "workers"), [("sqlite", 2), pytest.param("memory", 1, marks=pytest.mark.full)])
def test_the_example_is_applied_once(start_server, engine, workers):
    server = start_server(*flags_for(EXAMPLE, engine), workers=workers, environ={"APP_SECRET_KEY": "secret-of-the-app"})
    logged(server, "state.applied")
    app = boto_client(server.endpoint, "app", "secret-of-the-app")
    app.put_object(Bucket="uploads", Key="k")
    assert app.head_object(Bucket="site", Key="index.html")["ContentType"] == "text/html"
    assert server.log().count("state.applied") == 1


@pytest.mark.full
@pytest.mark.parametrize(("engine", "workers"), [("sqlite", 2), ("sqlite", 0), ("memory", 1), ("local", 1)])
def test_sighup_applies_a_new_file_without_pruning_and_refuses_a_wrong_one(start_server, tmp_path, engine, workers):
    (file := tmp_path / "state.yaml").write_text("buckets: [{name: first}]")
    server = start_server(*flags_for(file, engine), workers=workers)
    logged(server, "state.applied")
    file.write_text(WRONG)
    os.kill(server.pid, signal.SIGHUP)
    logged(server, "line 4: buckets[1].logging")
    file.write_text("buckets: [{name: second}]")
    os.kill(server.pid, signal.SIGHUP)
    logged(server, "state.applied", 2)
    assert buckets(server) == ["first", "second"]


@pytest.mark.full
def test_a_new_worker_of_a_store_in_memory_gets_the_file_of_the_last_sighup(start_server, tmp_path):
    (file := tmp_path / "state.yaml").write_text("buckets: [{name: first}]")
    server = start_server(*flags_for(file, "memory"), workers=1)
    logged(server, "state.applied")
    file.write_text("buckets: [{name: second}]")
    os.kill(server.pid, signal.SIGHUP)
    logged(server, "state.applied", 2)
    os.kill(*server.worker_pids(), signal.SIGKILL)
    logged(server, "state.applied", 3)
    assert buckets(server) == ["second"]
    file.unlink()
    os.kill(*server.worker_pids(), signal.SIGKILL)
    logged(server, 'in_force="no declared state"')


@pytest.mark.full
def test_a_value_that_s3_calls_malformed_is_named(tmp_path):
    rules = [f"\n{{Status: {each}, Filter: {{}}, Expiration: {{Days: 1}}}}" for each in ("Enabled", "enabled")]
    (file := tmp_path / "state.yaml").write_text(f"buckets: [{{name: abc, lifecycle: {{Rules: [{','.join(rules)}]}}}}]")
    _, err = command(RunningServer(tmp_path / "data"), "config", "check", "--server.state_file", file, status=2)
    assert "line 3: buckets[0].lifecycle.Rules[1].Status: expected one of Enabled, Disabled" in err


@pytest.mark.full
def test_a_wrong_file_stops_the_start_and_changes_nothing(start_server, tmp_path):
    (file := tmp_path / "state.yaml").write_text(WRONG)
    stopped = RunningServer(tmp_path / "data")
    for words, status in ((["serve"], 1), (["config", "check"], 2)):
        assert "line 4: buckets[1].logging" in command(stopped, *words, "--server.state_file", file, status=status)[1]
    assert buckets(start_server(data_dir=stopped.data_dir)) == []


@pytest.mark.full
def test_the_server_starts_before_its_remote_target_and_tries_again(start_server, tmp_path):
    port = free_port()
    target = {
        "endpoint": f"http://127.0.0.1:{port}",
        "bucket": "copy",
        "access_key": ACCESS_KEY,
        "secret_key": SECRET_KEY,
    }
    expiry = {"Rules": [{"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}]}
    entry = {"name": "abc", "remote_targets": [target], "lifecycle": expiry}
    (file := tmp_path / "state.json").write_text(json.dumps({"buckets": [entry]}))
    server = start_server("--server.state_file", str(file))
    logged(server, "state.not_applied")
    assert buckets(server) == ["abc"]
    with pytest.raises(ClientError, match="NoSuchLifecycleConfiguration"):
        server.client().get_bucket_lifecycle_configuration(Bucket="abc")
    start_server("--server.default_buckets", "copy:versioned", port=port)
    logged(server, "state.applied")
    assert server.client().get_bucket_lifecycle_configuration(Bucket="abc")["Rules"]


@pytest.mark.full
def test_all_nodes_of_a_new_cluster_apply_the_same_file(tmp_path):
    (tmp_path / "seed").mkdir()
    (tmp_path / "seed/large").write_bytes(bytes(300_000))
    (file := tmp_path / "state.yaml").write_text(
        "{users: [{name: app}], buckets: [{name: abc, versioning: true, seed: seed}]}"
    )
    with Cluster(tmp_path, args=("--server.state_file", str(file))).running() as cluster:
        for node in cluster.nodes:
            logged(node, "state.applied")
            assert "already exists" not in node.log()
        assert [each["Size"] for each in node.client().list_object_versions(Bucket="abc")["Versions"]] == [300_000]
        succeeds(node, "backup", str(tmp_path / "backup"))
        assert "without server.state_file" in fails(node, "restore", str(tmp_path / "backup"))


@pytest.mark.full
def test_what_a_client_has_changed_cannot_stop_the_next_start(start_server, tmp_path):
    (file := tmp_path / "state.yaml").write_text("buckets: [{name: abc, versioning: true, object_lock: false}]")
    server = start_server("--server.state_file", str(file))
    logged(server, "state.applied")
    server.client().put_object_lock_configuration(
        Bucket="abc", ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"}
    )
    logged(server.restart(), "state.not_applied")
