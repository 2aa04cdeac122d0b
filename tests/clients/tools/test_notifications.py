"""Tests bucket notifications and listeners with `mc` and minio-py, on a server that has MinIO's variables."""

from __future__ import annotations

import itertools
import json
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from tests.api.s3.notified import messages
from tests.clients.tools.mc import Mc
from tests.conftest import StartServer
from tests.support.components import require_mc, require_python
from tests.support.servers import RunningServer
from tests.support.waiting import attempts, wait_until
from tests.support.webhooks import Receiver

ARN = "arn:minio:sqs::PRIMARY:webhook"


@pytest.fixture(scope="module")
def receiver() -> Iterator[Receiver]:
    with Receiver() as running:
        yield running


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory, receiver: Receiver) -> Iterator[RunningServer]:
    environ = {"MINIO_NOTIFY_WEBHOOK_ENABLE_PRIMARY": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_PRIMARY": receiver.url}
    running = RunningServer(tmp_path_factory.mktemp("notifying") / "data", environ=environ, workers=2)
    try:
        yield running.start()
    finally:
        running.kill9()


@pytest.fixture
def mc(service: RunningServer, tmp_path: Path) -> Mc:
    client = Mc([require_mc(), "--config-dir", str(tmp_path / "config"), "--no-color"], tmp_path, service)
    return client.by(service.access_key, service.secret_key)


@pytest.fixture(scope="module")
def s3(service: RunningServer) -> Any:
    return service.client()


@contextmanager
def in_background(mc: Mc, *arguments: str) -> Iterator[Path]:
    """Run a command that never ends, and yield the file that has its output."""
    path, environ = mc.home / "output", {"HOME": str(mc.home), "MC_UPDATE": "off", **mc.environ}
    with (
        path.open("wb") as output,
        subprocess.Popen([*mc.command, *arguments], stdout=output, stderr=output, env=environ) as process,
    ):
        try:
            yield path
        finally:
            process.kill()


def test_mc_adds_lists_and_removes_rules(mc: Mc, s3: Any, receiver: Receiver) -> None:
    bucket = mc.bucket()
    mc("event", "add", f"b/{bucket}", ARN, "--suffix", ".jpg")
    mc("event", "add", f"b/{bucket}", ARN, "--event", "put,ilm,replica,scanner", "--prefix", "logs/")
    mc("event", "add", f"b/{bucket}", ARN, "--suffix", ".jpg")
    mc("event", "add", f"b/{bucket}", ARN, "--suffix", ".jpg", "--ignore-existing")
    listed = [json.loads(line) for line in mc("event", "ls", "--json", f"b/{bucket}").splitlines()]
    assert [(each["arn"], each["prefix"], each["suffix"]) for each in listed] == [(ARN, "", ".jpg"), (ARN, "logs/", "")]
    mc("event", "add", f"b/{bucket}", ARN.replace("PRIMARY", "OTHER"), "--event", "delete", expect=1)

    for key in ("a.txt", "logs/a.jpg", "b.jpg"):
        s3.put_object(Bucket=bucket, Key=key)
    assert [body["Key"] for body in messages(receiver, bucket, 2)] == [f"{bucket}/logs/a.jpg", f"{bucket}/b.jpg"]

    mc("event", "rm", f"b/{bucket}", ARN, "--event", "put,delete,get", "--suffix", ".jpg")
    assert len(mc("event", "ls", f"b/{bucket}").splitlines()) == 1
    mc("event", "rm", f"b/{bucket}", "--force")
    assert mc("event", "ls", f"b/{bucket}") == ""


@pytest.mark.parametrize("is_whole_server", [False, True])
def test_mc_watches(mc: Mc, s3: Any, *, is_whole_server: bool) -> None:
    bucket = mc.bucket()
    with in_background(mc, "watch", "--json", "b" if is_whole_server else f"b/{bucket}") as output:
        for _ in attempts():  # mc does not say when it has begun to listen
            s3.put_object(Bucket=bucket, Key="a b+ü", Body=b"abc")
            if output.read_text():
                break
        s3.delete_object(Bucket=bucket, Key="a b+ü")
        wait_until(lambda: "ObjectRemoved" in output.read_text(), "the delete")
    first = json.loads(output.read_text().splitlines()[0])["events"]
    assert (first["type"], first["size"]) == ("s3:ObjectCreated:Put", 3)
    assert first["path"] == f"{mc.server.endpoint}/{bucket}/a b+ü"


def test_mc_mirrors_changes_as_they_happen(mc: Mc, s3: Any) -> None:
    source, copy = mc.bucket(), mc.bucket()

    def copied() -> list[str]:
        return [each["Key"] for each in s3.list_objects_v2(Bucket=copy).get("Contents", ())]

    s3.put_object(Bucket=source, Key="old", Body=b"abc")
    with in_background(mc, "mirror", "--watch", "--remove", f"b/{source}", f"b/{copy}") as output:
        wait_until(copied, "the first pass")
        for _ in attempts(pause_s=0.2):
            s3.put_object(Bucket=source, Key="new/a b", Body=b"abc")
            if len(copied()) == 2:
                break
        s3.delete_object(Bucket=source, Key="old")
        wait_until(lambda: copied() == ["new/a b"], "the changes")
    assert output.read_text().count("ERROR") == 0  # after an error, mc would compare the buckets again


def test_mirrors_in_both_directions_come_to_rest(mc: Mc, start_server: StartServer) -> None:
    server = start_server()
    alias = replace(mc, server=server).by(server.access_key, server.secret_key).environ["MC_HOST_b"]
    mc, s3 = replace(mc, environ={"MC_HOST_x": alias, "MC_HOST_y": alias}), server.client()
    mc("mb", "--with-versioning", "x/one", "y/two")

    def round_trip(name: str) -> None:
        for source, copy in (("one", "two"), ("two", "one")):
            for _ in attempts(pause_s=0.2):
                s3.put_object(Bucket=source, Key=f"{name}-{source}")
                if s3.list_objects_v2(Bucket=copy, Prefix=f"{name}-{source}")["KeyCount"]:
                    break

    def markers() -> list[int]:
        return [len(s3.list_object_versions(Bucket=each).get("DeleteMarkers", ())) for each in ("one", "two")]

    mirror = ("mirror", "--active-active")
    with in_background(mc, *mirror, "x/one", "y/two"), in_background(mc, *mirror, "y/two", "x/one"):
        round_trip("listed")
        round_trip("heard")
        s3.delete_object(Bucket="one", Key="listed-one")
        wait_until(lambda: all(markers()), "the delete")
        round_trip("later")  # an echo of the delete would come before this
        assert markers() == [1, 1]


def test_a_script_sets_up_and_changes_a_target(mc: Mc, start_server: StartServer) -> None:
    server = start_server(workers=2)
    mc, s3 = replace(mc, server=server).by(server.access_key, server.secret_key), server.client()
    bucket, target = mc.bucket(), ("b", "notify_webhook:Hook")
    with Receiver() as first, Receiver() as second:
        first.answer = 503
        keys = (f"endpoint={first.url}", 'queue_dir=""', "comment='a b=c'", "auth_token=Basic s3cret==", "enable=on")
        assert "restart" not in mc("admin", "config", "set", *target, *keys)
        mc("admin", "service", "restart", "b", "--wait", "--json")
        (arn,) = json.loads(mc("admin", "info", "--json", "b"))["info"]["sqsARN"]
        mc("event", "add", f"b/{bucket}", arn)
        s3.put_object(Bucket=bucket, Key="waits")
        server.kill9()
        first.requests.clear()
        server.start()
        wait_until(lambda: first.requests, "an attempt")
        assert first.requests[0].headers["authorization"] == "Basic s3cret=="
        (shown,) = json.loads(mc("admin", "config", "get", "--json", *target))["config"]
        assert shown["kv"] == [{"key": key, "value": "********"} for key in ("endpoint", "auth_token")]

        mc("admin", "config", "set", *target, f"endpoint={second.url}", "auth_token=")
        assert messages(second, bucket, 1)[0]["Key"] == f"{bucket}/waits"
        assert "authorization" not in second.accepted[0].headers
        for _ in range(2):
            mc("admin", "config", "reset", *target)
        mc("admin", "config", "get", *target, expect=1)
    assert "s3cret" not in server.log()


def test_mc_cannot_change_a_target_of_the_configuration(mc: Mc, receiver: Receiver) -> None:
    target = ("b", "notify_webhook:primary")
    mc("admin", "config", "set", *target, f"endpoint={receiver.url}")
    for command in (("set", *target, f"endpoint={receiver.url}/other"), ("reset", *target)):
        assert "configuration defines" in mc("--json", "admin", "config", *command, expect=1)


def test_setting_a_target_needs_the_permission_to_name_addresses(mc: Mc, receiver: Receiver) -> None:
    """S-20."""
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": ["admin:ConfigUpdate"]}]}
    (mc.home / "policy").write_text(json.dumps(policy))
    mc("admin", "policy", "create", "b", "settings", "policy")
    mc("admin", "user", "add", "b", "ann", "ann-secret")
    for name, status in (("settings", 1), ("consoleAdmin", 0)):
        mc("admin", "policy", "attach", "b", name, "--user", "ann")
        ann = mc.by("ann", "ann-secret")
        ann("admin", "config", "set", "b", "notify_webhook", f"endpoint={receiver.url}", expect=status)


def test_minio_py_listens(service: RunningServer, s3: Any) -> None:
    client = require_python("minio").Minio(
        endpoint=f"{service.host}:{service.port}", access_key=service.access_key, secret_key=service.secret_key,
        secure=False,
    )  # fmt: skip
    s3.create_bucket(Bucket="listened")
    with (
        client.listen_bucket_notification(bucket_name="listened", prefix="in/") as events,
        ThreadPoolExecutor() as pool,
    ):
        first = pool.submit(next, events)
        for key, _ in zip(itertools.cycle(("out/a", "in/a")), attempts()):
            s3.put_object(Bucket="listened", Key=key)
            if first.done():
                break
        assert first.result()["Records"][0]["s3"]["object"]["key"] == "in/a"
