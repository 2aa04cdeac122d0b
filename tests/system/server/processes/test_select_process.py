"""The process of an S3 Select query: what it can reach, its limits, and its end."""

from __future__ import annotations

import bz2
import os
import signal
from pathlib import Path
from typing import Any

import boto3
import pytest
import urllib3
from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ClientError, EventStreamError

from tests.conftest import StartServer
from tests.support.guard.long_timeouts import real_timeouts
from tests.support.process_tree import open_files, tree
from tests.support.select import records, require_select, select
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import NEVER_S, PATIENCE_S, eventually, takes_at_least

pytestmark = pytest.mark.full

BUCKET = "queries"
BZIP2 = {"CSV": {}, "CompressionType": "BZIP2"}
COUNT = "SELECT COUNT(*) FROM S3Object"
COUNT_DOCUMENT = f"""<SelectObjectContentRequest><Expression>{COUNT}</Expression><ExpressionType>SQL</ExpressionType>
<InputSerialization><CSV/></InputSerialization><OutputSerialization><CSV/></OutputSerialization>
</SelectObjectContentRequest>"""


def started(start: StartServer, *flags: str, **fields: Any) -> tuple[RunningServer, Any]:
    require_select()
    server = start("--select.timeout_s", str(NEVER_S), "--select.queries_max", "1", *flags, workers=1, **fields)
    s3 = server.client()
    s3.create_bucket(Bucket=BUCKET)
    s3.put_object(Bucket=BUCKET, Key="k", Body=b"a\n")
    s3.put_object(Bucket=BUCKET, Key="100 GB", Body=bz2.compress(b"a,b\n" * 250_000) * 100_000)
    return server, s3


def long_query(server: RunningServer, s3: Any) -> tuple[Any, int]:
    """Return the stream and the process of a query that will not finish."""
    stream = select(s3, BUCKET, COUNT, Key="100 GB", InputSerialization=BZIP2)
    (pid,) = query_processes(server)
    return stream, pid


def query_processes(server: RunningServer) -> set[int]:
    (worker,) = server.worker_pids()
    return set(tree(worker)) - {worker}


def has_ended(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2].startswith("Z")
    except OSError:
        return True


@pytest.mark.ci
def test_a_query_is_isolated_and_ends_when_its_client_leaves(start_server: StartServer) -> None:
    server, s3 = started(start_server)
    stream, pid = long_query(server, s3)
    os.kill(pid, signal.SIGSTOP)
    assert s3.get_object(Bucket=BUCKET, Key="k")["Body"].read() == b"a\n"
    assert next(iter(stream)) == {"Cont": {}}
    assert "duckdb" in Path(f"/proc/{pid}/maps").read_text()
    assert "duckdb" not in Path(f"/proc/{server.worker_pids()[0]}/maps").read_text()
    assert b"BLEEPSTORE_" not in Path(f"/proc/{pid}/environ").read_bytes()
    files = {target for fd, target in open_files(pid) if int(fd) > 2 and not target.startswith(("/proc/", "/sys/"))}
    assert files == {"/memfd:select (deleted)"}
    stream.close()
    assert eventually(lambda: has_ended(pid))
    assert records(select(s3, BUCKET)) == b"a\n"


def test_a_query_ends_with_its_worker(start_server: StartServer) -> None:
    server, s3 = started(start_server)
    stream, pid = long_query(server, s3)
    os.kill(server.worker_pids()[0], signal.SIGKILL)
    assert eventually(lambda: has_ended(pid))
    stream.close()


@pytest.mark.ci
def test_a_process_serves_the_queries_of_only_one_access_key(start_server: StartServer) -> None:
    server, s3 = started(start_server)
    assert not query_processes(server)
    assert records(select(s3, BUCKET)) == b"a\n"
    (pid,) = query_processes(server)
    files = [fd for fd, target in open_files(pid) if target.startswith("/memfd:")]
    assert {os.stat(f"/proc/{pid}/fd/{fd}").st_size for fd in files} == {0}
    s3.put_object(Bucket=BUCKET, Key="k", Body=b"b\n")
    assert records(select(s3, BUCKET)) == b"b\n"
    assert query_processes(server) == {pid}

    sts = boto3.client(
        "sts", "us-east-1", endpoint_url=server.endpoint, aws_access_key_id=server.access_key,
        aws_secret_access_key=server.secret_key,
    )  # fmt: skip
    keys = sts.get_session_token()["Credentials"]
    other = boto_client(server.endpoint, keys["AccessKeyId"], keys["SecretAccessKey"], token=keys["SessionToken"])
    assert records(select(other, BUCKET)) == b"b\n"
    (replacement,) = query_processes(server)
    assert replacement != pid


def test_presigned_and_sse_c_queries_leave_no_process(start_server: StartServer) -> None:
    server, s3 = started(start_server)
    presigned = AWSRequest("POST", f"{server.endpoint}/{BUCKET}/k?select&select-type=2")
    S3SigV4QueryAuth(Credentials(server.access_key, server.secret_key), "s3", "us-east-1").add_auth(presigned)
    assert b"<Stats>" in urllib3.request("POST", presigned.url, body=COUNT_DOCUMENT).data
    assert not query_processes(server)
    key = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    s3.put_object(Bucket=BUCKET, Key="k", Body=b"c\n", **key)
    assert records(select(s3, BUCKET, **key)) == b"c\n"
    assert not query_processes(server)


def test_a_process_is_not_reused_once_it_has_died_failed_or_grown(start_server: StartServer) -> None:
    server, s3 = started(start_server)
    records(select(s3, BUCKET))
    (pid,) = query_processes(server)
    os.kill(pid, signal.SIGKILL)
    assert eventually(lambda: has_ended(pid) and len(os.listdir(f"/proc/{pid}/task")) == 1)
    with pytest.raises(ClientError, match="CastFailed"):
        select(s3, BUCKET, "SELECT CAST(_1 AS INT) FROM S3Object")
    assert not query_processes(server)
    s3.put_object(Bucket=BUCKET, Key="k", Body=(b"x" * 9_999 + b"\n") * 1_600)
    assert len(records(select(s3, BUCKET, "SELECT _1, _1 FROM S3Object"))) == 32_000_000
    assert not query_processes(server)


def test_an_idle_process_ends_with_its_worker(start_server: StartServer) -> None:
    server, s3 = started(start_server)
    records(select(s3, BUCKET))
    (pid,) = query_processes(server)
    os.kill(server.worker_pids()[0], signal.SIGKILL)
    assert eventually(lambda: has_ended(pid))


@pytest.mark.nightly
def test_an_idle_process_ends_after_a_minute_whatever_the_time_limit(start_server: StartServer) -> None:
    server, s3 = started(start_server, "--select.timeout_s", "45", environ=real_timeouts("select.processes"))
    with takes_at_least(60):
        records(select(s3, BUCKET))
        (pid,) = query_processes(server)
        assert eventually(lambda: has_ended(pid), 60 + PATIENCE_S)


def test_queries_wait_for_a_slot_which_a_killed_query_frees(start_server: StartServer) -> None:
    server, s3 = started(start_server, environ=real_timeouts("select.runner"))
    stream, pid = long_query(server, s3)
    os.kill(pid, signal.SIGSTOP)
    with takes_at_least(10), pytest.raises(ClientError, match="SlowDown.*select.queries_max"):
        select(s3, BUCKET)
    os.kill(pid, signal.SIGKILL)
    with pytest.raises(EventStreamError, match="InternalError"):
        records(stream)
    assert "select.failed" in server.log()
    assert records(select(s3, BUCKET)) == b"a\n"


def test_time_limit(start_server: StartServer) -> None:
    _, s3 = started(start_server, "--select.timeout_s", "2")
    with takes_at_least(2), pytest.raises(ClientError, match="QueryLimitExceeded.*select.timeout_s"):
        records(select(s3, BUCKET, COUNT, Key="100 GB", InputSerialization=BZIP2))


def test_the_smallest_memory_limit_stops_a_greedy_query_but_not_a_scan(start_server: StartServer) -> None:
    _, s3 = started(start_server, "--select.memory_bytes", "512MiB")
    s3.put_object(Bucket=BUCKET, Key="k", Body=b"7\n")
    chain = " OR ".join(f"_1 = {number}" for number in range(2_000))
    assert records(select(s3, BUCKET, f"{COUNT} WHERE {chain}")) == b"1\n"
    s3.put_object(Bucket=BUCKET, Key="k", Body=(body := (b"x" * 9_999 + b"\n") * 4_000))
    assert records(select(s3, BUCKET)) == body
    with pytest.raises(ClientError, match="select.memory_bytes"):
        records(select(s3, BUCKET, f"SELECT {', '.join(['_1'] * 100)} FROM S3Object"))
