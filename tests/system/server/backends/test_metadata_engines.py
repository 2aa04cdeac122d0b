"""Tests for servers with other metadata engines: database outages, several servers, and the commands."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator
from pathlib import Path

import boto3
import pytest
from botocore.exceptions import ClientError

from tests.conftest import StartServer
from tests.support import engines
from tests.support.databases import Database, Postgres, Redis, Rqlite
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, answer
from tests.support.gateways import BUCKET, aws_environment
from tests.support.plain_http import status_of, wait_for_status
from tests.support.ports import free_port
from tests.support.servers import ACCESS_KEY, SECRET_KEY, RunningServer, boto_client
from tests.support.waiting import eventually
from tests.system.reliability.aftermath import run

DATABASES = {Redis: "Redis", Postgres: "PostgreSQL", Rqlite: "rqlite"}  # with their names in the log


@pytest.fixture(params=DATABASES)
def database(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Database]:
    (tmp_path / "database").mkdir()
    with request.param.running(tmp_path / "database") as server:
        yield server


def replace_worker_without_metadata(server: RunningServer) -> int:
    """Kill the only worker, and return the pid of its replacement once that responds."""
    (killed,) = server.worker_pids()
    os.kill(killed, signal.SIGKILL)

    def has_started() -> bool:
        log = server.log()
        assert "Worker failed to boot" not in log
        return "worker.started_without_metadata" in log

    assert eventually(has_started)
    assert status_of(server, "/healthz")[0] == 200
    (worker,) = server.worker_pids()
    return worker


@pytest.mark.full
def test_server_waits_for_its_database_and_survives_an_outage(start_server: StartServer, database: Database) -> None:
    database.kill9()
    server = start_server(environ=database.environ, workers=2, wait=False)
    assert eventually(lambda: f"waiting for the metadata: {DATABASES[type(database)]}" in server.log())
    database.start()
    server.wait_until_ready()
    s3 = server.client()
    s3.create_bucket(Bucket="bucket")
    s3.put_object(Bucket="bucket", Key="k", Body=b"before")

    database.kill9()
    health = wait_for_status(server, "/health", 503)
    assert health["checks"]["metadata"]["status"] == "error"
    assert status_of(server, "/healthz")[0] == 200
    with pytest.raises(ClientError) as refused:
        s3.get_object(Bucket="bucket", Key="k")
    assert refused.value.response["Error"]["Code"] == "ServiceUnavailable"
    assert "127.0.0.1" not in refused.value.response["Error"]["Message"]

    database.start()
    wait_for_status(server, "/readyz", 200)
    assert s3.get_object(Bucket="bucket", Key="k")["Body"].read() == b"before"


@pytest.mark.full
def test_stopping_the_server_ends_the_wait_for_the_database(start_server: StartServer) -> None:
    """A leftover process would lock the next server out of the data directory."""
    away = {"BLEEPSTORE_METADATA_ENGINE": "raft", "BLEEPSTORE_METADATA_RAFT_URLS": f"http://127.0.0.1:{free_port()}"}
    server = start_server(environ=away, workers=1, wait=False)
    assert eventually(lambda: "waiting for the metadata" in server.log())
    server.terminate()
    assert eventually(lambda: "cannot start: the server was stopped" in server.log())


@pytest.mark.full
def test_worker_starts_while_the_database_is_unavailable(start_server: StartServer, database: Database) -> None:
    """Gunicorn would stop the whole server if the worker failed to boot.

    The object is too large to be stored inline, so it needs the backend.
    """
    server = start_server(environ=database.environ)
    s3, large = server.client(), os.urandom(1_000_000)
    s3.create_bucket(Bucket="bucket")
    s3.put_object(Bucket="bucket", Key="before", Body=large)

    database.kill9()
    worker = replace_worker_without_metadata(server)
    assert status_of(server, "/readyz")[0] == 503

    database.start()
    wait_for_status(server, "/readyz", 200)
    assert s3.get_object(Bucket="bucket", Key="before")["Body"].read() == large
    s3.put_object(Bucket="bucket", Key="after", Body=large)
    assert server.worker_pids() == [worker]


@pytest.mark.full
def test_worker_starts_while_dynamodb_throttles_requests(start_server: StartServer, tmp_path: Path) -> None:
    variable = "BLEEPSTORE_METADATA_DYNAMODB_ENDPOINT_URL"
    with engines.running("dynamodb", tmp_path) as variables, FaultProxy(variables[variable]) as proxy:
        server = start_server(environ={**variables, variable: proxy.url})
        s3, large = server.client(), os.urandom(1_000_000)
        s3.create_bucket(Bucket="bucket")

        throttled = answer(400, b'{"__type": "ThrottlingException"}', "application/json")
        proxy.add(Fault(throttled, method="POST", times=ALWAYS))
        worker = replace_worker_without_metadata(server)

        proxy.clear()
        s3.put_object(Bucket="bucket", Key="k", Body=large)
        assert s3.get_object(Bucket="bucket", Key="k")["Body"].read() == large
        assert server.worker_pids() == [worker]


@pytest.mark.full
def test_two_servers_share_metadata(start_server: StartServer, database: Database, moto: str) -> None:
    """Each server immediately sees what the other has acknowledged: object writes and the deletion of an access key."""
    upstream = boto_client(moto, ACCESS_KEY, SECRET_KEY)
    upstream.create_bucket(Bucket=BUCKET)
    objects = aws_environment(moto, RunningServer(Path()), prefix=f"{type(database).__name__}/")
    one, other = [start_server(environ={**database.environ, **objects}, workers=2) for _ in range(2)]
    first, second = one.client(), other.client()
    first.create_bucket(Bucket="bucket")
    for number in range(20):
        writer, reader = (first, second) if number % 2 else (second, first)
        body = b"%d" % number * (100_000 if number > 15 else 1)
        writer.put_object(Bucket="bucket", Key="k", Body=body)
        assert reader.get_object(Bucket="bucket", Key="k")["Body"].read() == body

    iam = boto3.client(
        "iam", endpoint_url=one.endpoint, region_name="us-east-1", aws_access_key_id=one.access_key,
        aws_secret_access_key=one.secret_key,
    )  # fmt: skip
    iam.create_user(UserName="ann")
    iam.attach_user_policy(UserName="ann", PolicyArn="arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess")
    key = iam.create_access_key(UserName="ann")["AccessKey"]
    ann = boto_client(other.endpoint, key["AccessKeyId"], key["SecretAccessKey"])
    for _ in range(10):
        assert ann.get_object(Bucket="bucket", Key="k")["ContentLength"]
    iam.delete_access_key(UserName="ann", AccessKeyId=key["AccessKeyId"])
    for _ in range(10):
        with pytest.raises(ClientError, match="InvalidAccessKeyId"):
            ann.get_object(Bucket="bucket", Key="k")
    run(one, "fsck", "--quick")


@pytest.mark.parametrize(
    ("database", "engine", "advice"),
    [
        (Redis, "local", "copy the metadata directory"),
        (Redis, "redis", "files of Redis"),
    ],
    indirect=["database"],
)
@pytest.mark.full
def test_backup_of_an_unsupported_engine_fails_with_advice(
    start_server: StartServer, database: Database, tmp_path: Path, engine: str, advice: str
) -> None:
    server = start_server(environ={**database.environ, "BLEEPSTORE_METADATA_ENGINE": engine})
    server.client().create_bucket(Bucket="bucket")
    server.kill9()
    with pytest.raises(AssertionError, match=f"{engine} cannot be copied.*{advice}"):
        run(server, "backup", str(tmp_path / "backup"))


@pytest.mark.full
def test_fsck_is_rejected_while_a_server_uses_the_local_engine(start_server: StartServer) -> None:
    server = start_server(environ={"BLEEPSTORE_METADATA_ENGINE": "local"})
    with pytest.raises(AssertionError, match=r"another process uses the metadata in .*Stop the server first"):
        run(server, "fsck")
    server.client().create_bucket(Bucket="bucket")
