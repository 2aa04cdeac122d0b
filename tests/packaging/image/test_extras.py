"""The large extras: the default image has them at no cost to an idle server, and `slim` gets them through EXTRAS."""

from __future__ import annotations

import json

import pytest
from botocore.exceptions import ClientError

from tests.api.s3 import report_files
from tests.packaging.image.conftest import TAG, Run, build, docker, put_and_get, wait_until_answered
from tests.support.select import select
from tests.support.waiting import eventually

pytestmark = pytest.mark.image

LARGE = {"arro3", "confluent_kafka", "duckdb", "grpc", "rocksdict", "sqlglot"}

# DuckDB can download its JSON, Parquet and time zone extensions, so only a container without a network shows that it
# does not need to. The client therefore runs inside the container.
OFFLINE_QUERIES = """
import io, os, boto3
from arro3.core import Array, DataType, Table
from arro3.io import write_parquet

s3 = boto3.client(
    "s3", "us-east-1", endpoint_url=f"http://127.0.0.1:{os.environ['BLEEPSTORE_SERVER_PORT']}",
    aws_access_key_id=os.environ["BLEEPSTORE_AUTH_ACCESS_KEY"],
    aws_secret_access_key=os.environ["BLEEPSTORE_AUTH_SECRET_KEY"],
)
times = Array([0], DataType.int64()).cast(DataType.timestamp("ms", tz="UTC"))
write_parquet(Table.from_pydict({"t": times}), parquet := io.BytesIO())
s3.create_bucket(Bucket="tables")
for body, form in (
    (b"t\\n1970-01-01T00:00:00Z\\n", {"CSV": {"FileHeaderInfo": "USE"}}),
    (b'{"t": "1970-01-01T00:00:00Z"}', {"JSON": {"Type": "LINES"}}),
    (parquet.getvalue(), {"Parquet": {}}),
):
    s3.put_object(Bucket="tables", Key="k", Body=body)
    events = s3.select_object_content(
        Bucket="tables", Key="k", ExpressionType="SQL", InputSerialization=form, OutputSerialization={"JSON": {}},
        Expression="SELECT EXTRACT(YEAR FROM CAST(s.t AS TIMESTAMP)) AS y FROM S3Object s",
    )["Payload"]
    print(*(event["Records"]["Payload"].decode() for event in events if "Records" in event), end="")
"""


def test_queries_need_no_network_and_no_home_directory(run: Run) -> None:
    container = run("--read-only", "--user=4711:4711", network="none")
    check = ("exec", container.id, "sh", "-c", "bleepstore healthcheck && echo ready")
    assert eventually(lambda: docker(*check, check=False) == "ready")
    results = docker("exec", container.id, "python", "-c", OFFLINE_QUERIES).splitlines()
    assert list(map(json.loads, results)) == [{"y": 1970}] * 3


def test_a_server_imports_no_large_extra_until_it_is_used(run: Run) -> None:
    container = run(PYTHONPROFILEIMPORTTIME="1")
    wait_until_answered(container)
    put_and_get(container)
    imported = {line.rpartition("|")[2].strip() for line in container.logs().splitlines()}
    assert imported & {"gevent", *LARGE} == {"gevent"}


def test_no_client_of_a_cloud_service_imports_a_large_extra(image: str) -> None:
    code = (
        "import sys, opentelemetry.exporter.otlp.proto.http.trace_exporter;"
        "import bleepstore.storage.aws.backend, bleepstore.storage.azure.backend, bleepstore.storage.gcp.backend;"
        "from bleepstore.metadata.engines import cosmos, dynamodb, firestore, postgres, redis;"
        "print(*sys.modules); import grpc"
    )
    assert not LARGE & set(docker("run", "--rm", "--network=none", "--entrypoint=python", image, "-c", code).split())


def test_slim_says_how_to_get_a_missing_extra(run: Run, slim_image: str) -> None:
    container = run(tag=slim_image)
    wait_until_answered(container)
    put_and_get(container)
    with pytest.raises(ClientError, match="NotImplemented"):
        select(container.client(), "in-a-container")
    assert eventually(lambda: "--build-arg EXTRAS=select" in container.logs())
    for extra, setting in (("rocksdb", "--metadata.engine=rocksdb"), ("grpc", "--server.grpc_bind=127.0.0.1:9003")):
        refused = run(tag=slim_image, command=("serve", setting), network="none")
        assert docker("wait", refused.id) != "0"
        assert f"--build-arg EXTRAS={extra}" in refused.logs()


def test_slim_has_the_extras_that_its_build_names(run: Run) -> None:
    tag = build("slim", f"{TAG}-extras", "--build-arg", "EXTRAS=parquet,rocksdb")
    container = run(tag=tag, BLEEPSTORE_METADATA_ENGINE="rocksdb")
    wait_until_answered(container)
    put_and_get(container)
    s3 = container.client()
    s3.create_bucket(Bucket="reports")
    report_files.put_inventory(s3, "in-a-container", "reports", "Parquet", IsEnabled=False)
    docker("exec", container.id, "bleepstore", "admin", "reports", "run", "in-a-container", "all")
    assert [row["key"] for row in report_files.rows_of(s3, report_files.wait_for_manifest(s3, "reports"))] == ["k"]
