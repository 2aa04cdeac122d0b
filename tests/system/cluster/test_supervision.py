"""The supervisor starts, restarts, signals and stops its children, and none of them outlives it."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from bleepstore.cluster.greetings import hello
from tests.support.cluster import Cluster, RunningNode, free_range, have_ended
from tests.support.components import require_database
from tests.support.guard.long_timeouts import TIMEOUTS, real_timeouts
from tests.support.process_tree import tree
from tests.support.servers import ACCESS_KEY, SECRET_KEY, STOP_TIMEOUT_S, boto_client
from tests.support.waiting import NEVER_S, PATIENCE_S, wait_until
from tests.system.cluster.hung_disks import frozen_disk, running_on_own_disks
from tests.system.server.wire import Wire


@pytest.fixture
def node(tmp_path: Path) -> Iterator[RunningNode]:
    """Provide the only node of a cluster."""
    with Cluster(tmp_path, 1).running() as cluster:
        cluster.nodes[0].store_sample()
        yield cluster.nodes[0]


@pytest.mark.ci
def test_the_children_end_when_only_the_supervisor_is_killed(node: RunningNode) -> None:
    pids = node.pids()
    assert node.process is not None
    node.process.kill()
    node.process.wait()
    wait_until(lambda: have_ended(pids), "the children to end")  # an old worker could answer the new server's probes
    node.start().assert_intact()


def test_rqlited_and_gunicorn_are_restarted(node: RunningNode) -> None:
    (rqlited,), master = node.rqlited_pids(), node.master_pid()
    os.kill(rqlited, signal.SIGKILL)
    wait_until(lambda: set(node.rqlited_pids()) - {rqlited}, "another rqlited")
    node.assert_intact()
    assert node.master_pid() == master
    assert "rqlited.exited" in node.log()
    assert 'reason="killed by signal 9"' in node.log()

    os.kill(master, signal.SIGKILL)
    wait_until(lambda: node.log().count("server.listening") == 2 and node.is_ready(), "another master")
    node.assert_intact()


def test_the_log_of_rqlited_is_shown_only_at_the_level_debug(node: RunningNode) -> None:
    assert "rqlited.log" not in node.log()
    node.args = ["--log-level", "debug"]
    assert "[store] opening store" in node.restart().log()


def test_the_supervisor_does_not_load_the_s3_server(node: RunningNode) -> None:
    maps = Path(f"/proc/{node.pid}/maps").read_text()
    assert [name for name in ("gevent", "markupsafe", "cryptography") if name in maps] == []


def test_signals_reach_gunicorn(node: RunningNode) -> None:
    os.kill(node.pid, signal.SIGTTIN)
    wait_until(lambda: len(node.worker_pids()) == 2, "a second worker")
    os.kill(node.pid, signal.SIGHUP)
    wait_until(lambda: "reload.done" in node.log(), "the reload")
    assert "reload.needs_restart" not in node.log()
    node.assert_intact()


def test_a_pause_stops_only_gunicorn_and_keeps_what_was_reloaded(node: RunningNode, tmp_path: Path) -> None:
    settings = tmp_path / "settings.yaml"
    settings.write_text("{}")
    node.args = ["--config", str(settings)]
    rqlited = node.restart().rqlited_pids()
    settings.write_text("auth: {users: [{name: ann, access_key: ann-key, secret_key: ann-secret-of-a-test}]}")
    os.kill(node.pid, signal.SIGHUP)
    wait_until(lambda: "reload.done" in node.log(), "the reload")

    master = node.master_pid()
    hello.pause(node.config(), node.address, NEVER_S)
    assert have_ended([master])
    node.wait_for("paused")
    wait_until(lambda: (node.probe("/healthz"), node.probe("/readyz")) == (200, 503), "the probes")
    hello.pause(node.config(), node.address, 0.1)  # a command that dies does not renew its pause
    node.wait_until_ready()
    assert node.rqlited_pids() == rqlited
    boto_client(node.endpoint, "ann-key", "ann-secret-of-a-test").list_buckets()


def test_sigterm_stops_gunicorn_first_and_hands_over_the_leadership(unformed: Cluster) -> None:
    for node in unformed.nodes:
        node.args = ["--log-level", "debug"]
    unformed.start().nodes[0].store_sample()
    leader = unformed.leader()
    pids = leader.pids()
    assert leader.terminate() == 0
    log = leader.log()
    assert log.index("Shutting down: Master") < log.index("stepping down as Leader") < log.index("rqlited.stopped")
    wait_until(lambda: have_ended(pids), "all processes to end")
    unformed.leader().assert_intact()


def test_a_leader_is_suspended_while_its_block_device_hangs(tmp_path: Path) -> None:
    """Nothing else ends the wait, because the other timeouts for disks are an hour."""
    with running_on_own_disks(
        Cluster(tmp_path, environ=real_timeouts(*TIMEOUTS.keys() & {"cluster.voters.hung_disk"}))
    ) as cluster:
        leader = cluster.leader()
        other = next(each for each in cluster.nodes if each is not leader)
        other.store_sample()
        counter = leader.state().counter
        wait_until(
            lambda: other.is_ready() and leader.state().counter > counter + 1, "the supervisor to see all voters"
        )
        rqlited = leader.rqlited_pids()
        with frozen_disk(leader):
            other.client().put_object(Bucket="sample", Key="inline", Body=b"small")
        wait_until(lambda: "rqlited.resumed" in leader.log(), "rqlited to continue")
        leader.assert_intact()
        assert leader.rqlited_pids() == rqlited


def test_a_leader_whose_disk_hangs_is_killed(formed: Cluster) -> None:
    """Opening a named pipe blocks, as a hung disk does. The supervisor reads `stamp` before it writes it."""
    for node in formed.nodes:
        node.environ = real_timeouts("cluster.voters.voter")
    formed.kill9()
    leader = formed.start().leader()
    (rqlited,), stamp = leader.rqlited_pids(), leader.directory / "raft/stamp"
    other = next(each for each in formed.nodes if each is not leader)

    def hangs() -> bool:
        if not stamp.is_fifo():
            os.mkfifo(pipe := stamp.with_name("pipe"))
            pipe.rename(stamp)
        other.probe("/healthz")  # without any request, it takes up to a minute
        return have_ended([rqlited])

    wait_until(hangs, "rqlited to be killed")
    assert "does not respond" in leader.log()
    formed.leader().assert_intact()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_waiting_node_stops_on_a_signal(unformed: Cluster, number: int) -> None:
    node = unformed.nodes[0].start(wait=False)
    node.wait_for("waiting", "to form a new cluster")
    assert node.process is not None
    os.killpg(node.pid, number)
    assert node.process.wait(STOP_TIMEOUT_S) == 0
    assert "Traceback" not in node.log()


@pytest.mark.parametrize("is_tiered", [False, True])
def test_the_launcher_runs_three_nodes_until_ctrl_c(tmp_path: Path, is_tiered: bool) -> None:
    port, cluster_port = free_range(31), free_range(23)
    nodes = [RunningNode(tmp_path / "unused", port=port + 10 * number) for number in range(3)]
    environ = {name: value for name, value in nodes[0].environment().items() if "_CLUSTER_" not in name}
    assert (environ["BLEEPSTORE_AUTH_ACCESS_KEY"], environ["BLEEPSTORE_AUTH_SECRET_KEY"]) == (ACCESS_KEY, SECRET_KEY)
    command = [sys.executable, "-m", "bleepstore.cli.local_cluster", "--rqlited", require_database("rqlited")]
    command += [
        "--port",
        str(port),
        "--cluster-port",
        str(cluster_port),
        *(["--tiered", "--zones"] if is_tiered else []),
    ]
    flush = [sys.executable, "-m", "bleepstore", "tier", "flush", "--config", "data/cluster/node2.yaml"]
    for is_first in (True, False):
        with subprocess.Popen(command, cwd=tmp_path, env=environ, start_new_session=True) as launcher:
            try:
                for node in nodes:
                    wait_until(node.is_ready, "the nodes", 3 * PATIENCE_S)
                if is_first:
                    nodes[0].store_sample()
                nodes[2].assert_intact()
                if is_tiered:
                    subprocess.run(flush, cwd=tmp_path, env=environ, check=True, timeout=3 * PATIENCE_S)
                pids = tree(launcher.pid)
                os.killpg(launcher.pid, signal.SIGINT)
                assert launcher.wait(STOP_TIMEOUT_S) == 0
            finally:
                launcher.kill()
        wait_until(lambda: have_ended(pids), "all processes to end")  # noqa: B023
    for name in ("secret", "node1.yaml"):
        assert (tmp_path / "data/cluster" / name).stat().st_mode & 0o077 == 0


def test_an_upload_outlasts_a_reload_and_the_old_worker_ends_after_it(node: RunningNode) -> None:
    s3, old = node.client(signature_version="s3v4"), node.worker_pids()
    s3.create_bucket(Bucket="slow")
    url, body = s3.generate_presigned_url("put_object", {"Bucket": "slow", "Key": "k"}), bytes(1 << 20)
    head = f"PUT {url.removeprefix(node.endpoint)} HTTP/1.1\r\nHost: {node.host}:{node.port}\r\n"
    with Wire(node.port) as wire:
        wire.send(f"{head}Content-Length: {len(body)}\r\nExpect: 100-continue\r\n\r\n".encode())
        assert wire.answer("PUT").status == 100
        os.kill(node.pid, signal.SIGHUP)
        wait_until(lambda: "reload.done" in node.log(), "the reload")
        wire.send(body)
        assert wire.answer("PUT").status == 200
    wait_until(lambda: have_ended(old), "the old worker to end")
    assert node.client().get_object(Bucket="slow", Key="k")["Body"].read() == body
    assert "reload.stopping_workers" not in node.log()
    assert "Traceback" not in node.log()
