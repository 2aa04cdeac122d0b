"""Walks the manual's feature table against the default image. Each row needs a test that is marked with `@row`.

The other suites test the behaviour. These tests show that the image has what each feature needs, in a container with a
read-only root file system, no capabilities, and a user that the image does not know.
"""

from __future__ import annotations

import io
import json
import re
import tarfile
import zipfile
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
import requests
from botocore.auth import S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ClientError
from minio import MinioAdmin
from minio.credentials import StaticProvider, WebIdentityProvider

from tests import ROOT
from tests.api.console.browser import Tab, launched
from tests.api.console.site import at, unique
from tests.api.iam.openid_provider import CLIENT, CLIENT_SECRET, CONFIGURATION, OpenIdProvider
from tests.api.s3 import notified, report_files
from tests.api.s3.report_files import keys_in, read
from tests.packaging.image.conftest import (
    ACCESS_KEY,
    BODY,
    SECRET_KEY,
    Container,
    Run,
    containers_of,
    docker,
    put_and_get,
    wait_until_answered,
    writable_by_all,
)
from tests.support import brokers, grpc_client, jobs
from tests.support.components import require_python
from tests.support.ports import free_port
from tests.support.select import records, select
from tests.support.servers import boto_client
from tests.support.waiting import LONG_PATIENCE_S, eventually, wait_until
from tests.support.webhooks import Receiver

pytestmark = pytest.mark.image

CONFINED = ("--read-only", "--user=4711:4711", "--cap-drop=ALL", "--security-opt=no-new-privileges")
ENABLED = {"Status": "Enabled"}
TAGS = [{"Key": "colour", "Value": "red"}]
SUM = "SELECT SUM(CAST(s.n AS INT)) FROM S3Object s"
CHECKED_ROWS: set[str] = set()


def row(area: str) -> Callable[[Any], Any]:
    CHECKED_ROWS.add(area)
    return lambda test: test


def test_every_row_of_the_table_has_a_test() -> None:
    section = (ROOT / "docs/start/features.md").read_text().partition("\n## Features\n")[2].partition("\n## ")[0]
    _heading, _rule, *areas = re.findall(r"^\| *(.*?) *\|", section, re.MULTILINE)
    assert set(areas) == CHECKED_ROWS


def start(run: Run, *options: str, **environ: str) -> Container:
    container = run(*CONFINED, *options, BLEEPSTORE_SERVER_WORKERS="1", **environ)
    wait_until_answered(container)
    return container


def new_bucket(s3: Any, **options: Any) -> str:
    s3.create_bucket(Bucket=(name := unique("bucket")), **options)
    return name


def publish(s3: Any, bucket: str) -> None:
    statement = jobs.allow("s3:GetObject", f"arn:aws:s3:::{bucket}/*", Principal="*")
    s3.put_bucket_policy(Bucket=bucket, Policy=jobs.policy(statement))


def parquet_of(**columns: list[int]) -> bytes:
    require_python("pyarrow.parquet").write_table(require_python("pyarrow").table(columns), file := io.BytesIO())
    return file.getvalue()


@pytest.fixture(scope="module")
def provider() -> Iterator[OpenIdProvider]:
    with closing(OpenIdProvider()) as running:
        running.claims = {"policy": "readwrite"}
        yield running


@pytest.fixture(scope="module")
def server(image: str, provider: OpenIdProvider) -> Iterator[Container]:
    """Run the container that most tests share. It has no master key, because only encryption may need one."""
    with containers_of(image) as run:
        yield start(
            run,
            BLEEPSTORE_SERVER_DOMAIN="s3.test",
            BLEEPSTORE_SERVER_WEBSITE_DOMAIN="web.test",
            BLEEPSTORE_AUTH_OPENID_CONFIG_URL=provider.url + CONFIGURATION,
            BLEEPSTORE_AUTH_OPENID_CLIENT_ID=CLIENT,
            BLEEPSTORE_AUTH_OPENID_CLIENT_SECRET=CLIENT_SECRET,
        )


@pytest.fixture
def s3(server: Container) -> Any:
    return server.client()


@pytest.fixture
def bucket(s3: Any) -> str:
    """Return a new bucket that has BODY under the key "k"."""
    s3.put_object(Bucket=(name := new_bucket(s3)), Key="k", Body=BODY)
    return name


@row("Buckets")
def test_buckets(s3: Any) -> None:
    bucket = new_bucket(s3)
    s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": TAGS})
    assert s3.get_bucket_tagging(Bucket=bucket)["TagSet"] == TAGS
    assert s3.get_bucket_acl(Bucket=bucket)["Grants"][0]["Permission"] == "FULL_CONTROL"
    s3.delete_bucket(Bucket=bucket)
    assert bucket not in [each["Name"] for each in s3.list_buckets()["Buckets"]]


@row("Objects")
def test_objects(s3: Any, bucket: str) -> None:
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=f"{bucket}/k")
    s3.rename_object(Bucket=bucket, Key="renamed", RenameSource="copy")
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "k"}]})
    assert (keys_in(s3, bucket), read(s3, bucket, "renamed")) == (["renamed"], BODY)


@row("Many objects at once")
def test_archives(server: Container, s3: Any, bucket: str) -> None:
    with tarfile.open(fileobj=(packed := io.BytesIO()), mode="w:gz") as archive:
        archive.addfile(tarfile.TarInfo("unpacked"))
    s3.put_object(Bucket=bucket, Key="all.tgz", Body=packed.getvalue(), Metadata={"snowball-auto-extract": "true"})
    request = AWSRequest("GET", f"{server.endpoint}/{bucket}?bleepstore-archive=zip")
    S3SigV4QueryAuth(Credentials(ACCESS_KEY, SECRET_KEY), "s3", "us-east-1").add_auth(request)
    assert zipfile.ZipFile(io.BytesIO(requests.get(request.url).content)).namelist() == ["k", "unpacked"]


@row("Versions")
def test_versions(s3: Any, bucket: str) -> None:
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration=ENABLED)
    assert s3.delete_object(Bucket=bucket, Key="k")["DeleteMarker"]
    (version,) = s3.list_object_versions(Bucket=bucket)["Versions"]
    assert s3.get_object(Bucket=bucket, Key="k", VersionId=version["VersionId"])["Body"].read() == BODY


@row("Multipart uploads")
def test_multipart_uploads(s3: Any, bucket: str) -> None:
    s3.upload_fileobj(io.BytesIO(BODY * 40), bucket, "large")
    assert s3.head_object(Bucket=bucket, Key="large", PartNumber=1)["PartsCount"] == 2
    assert read(s3, bucket, "large") == BODY * 40


@row("Requests")
def test_conditions_ranges_and_checksums(s3: Any, bucket: str) -> None:
    with pytest.raises(ClientError, match="PreconditionFailed"):
        s3.put_object(Bucket=bucket, Key="k", IfNoneMatch="*")
    assert s3.get_object(Bucket=bucket, Key="k", Range="bytes=1-2")["Body"].read() == BODY[1:3]
    for name in set(s3.meta.service_model.shape_for("ChecksumAlgorithm").enum) - {"MD5"}:  # boto3 cannot send MD5
        assert s3.put_object(Bucket=bucket, Key="k", Body=BODY, ChecksumAlgorithm=name)[f"Checksum{name}"]


@row("Access")
def test_signed_urls_and_policies(server: Container, s3: Any, bucket: str) -> None:
    for version in ("s3v4", "s3"):
        signer = boto_client(server.endpoint, ACCESS_KEY, SECRET_KEY, signature_version=version)
        assert requests.get(signer.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "k"})).content == BODY
    assert requests.get(f"{server.endpoint}/{bucket}/k").status_code == 403
    publish(s3, bucket)
    assert requests.get(f"{server.endpoint}/{bucket}/k").content == BODY


@row("Users")
def test_users_and_temporary_credentials(server: Container, provider: OpenIdProvider, bucket: str) -> None:
    root = StaticProvider(ACCESS_KEY, SECRET_KEY)
    MinioAdmin(endpoint=f"127.0.0.1:{server.port}", credentials=root, secure=False).user_add("ann", "secret-of-ann")
    document = jobs.policy(jobs.allow("s3:GetObject"))
    jobs.client(server, "iam").put_user_policy(UserName="ann", PolicyName="own", PolicyDocument=document)
    assert "ann" in docker("exec", server.id, "bleepstore", "admin", "users", "list")
    assert read(boto_client(server.endpoint, "ann", "secret-of-ann"), bucket, "k") == BODY

    token = {"id_token": provider.token(policy="readwrite")}
    keys = WebIdentityProvider(jwt_provider_func=lambda: token, sts_endpoint=server.endpoint).retrieve()
    assert read(boto_client(server.endpoint, keys.access_key, keys.secret_key, token=keys.session_token), bucket, "k")


@row("Object lock")
def test_object_lock(s3: Any) -> None:
    bucket = new_bucket(s3, ObjectLockEnabledForBucket=True)
    version = s3.put_object(Bucket=bucket, Key="k", ObjectLockLegalHoldStatus="ON")["VersionId"]
    with pytest.raises(ClientError, match="AccessDenied"):
        s3.delete_object(Bucket=bucket, Key="k", VersionId=version)


@row("Encryption")
def test_encryption_with_a_master_key(run: Run) -> None:
    s3 = start(run, BLEEPSTORE_ENCRYPTION_KEYS="main:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=").client()
    bucket = new_bucket(s3)
    for kind in ("AES256", "aws:kms"):
        stored = s3.put_object(Bucket=bucket, Key="k", Body=BODY, ServerSideEncryption=kind)
        assert (stored["ServerSideEncryption"], read(s3, bucket, "k")) == (kind, BODY)


@row("Encryption")
def test_encryption_with_a_customers_key(s3: Any, bucket: str) -> None:
    sealed = {"Bucket": bucket, "Key": "k", "SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    s3.put_object(**sealed, Body=b"secret")
    assert s3.get_object(**sealed)["Body"].read() == b"secret"


@row("Lifecycle rules")
def test_expiration_and_transition(run: Run) -> None:
    backends = {"cold": {"backend": "local", "storage_class": "GLACIER_IR", "local": {"root_dir": "/data/cold"}}}
    s3 = start(run, BLEEPSTORE_LIFECYCLE_DAY_SECONDS="1", BLEEPSTORE_STORAGE_BACKENDS=json.dumps(backends)).client()
    bucket = new_bucket(s3)
    actions = {"a": {"Expiration": {"Days": 1}}, "b": {"Transitions": [{"Days": 1, "StorageClass": "GLACIER_IR"}]}}
    for key in actions:
        s3.put_object(Bucket=bucket, Key=key, Body=BODY)
    rules = [{**ENABLED, "Filter": {"Prefix": key}, **action} for key, action in actions.items()]
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": rules})
    assert eventually(lambda: keys_in(s3, bucket) == ["b"])
    assert eventually(lambda: s3.head_object(Bucket=bucket, Key="b").get("StorageClass") == "GLACIER_IR")


@row("Browsers")
def test_forms_cors_and_websites(server: Container, s3: Any, bucket: str) -> None:
    rule = {"AllowedOrigins": ["*"], "AllowedMethods": ["POST"]}
    s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [rule]})
    form = s3.generate_presigned_post(bucket, "index.html")
    posted = requests.post(form["url"], form["fields"], files={"file": b"Hello"}, headers={"Origin": "http://a.test"})
    assert posted.headers["Access-Control-Allow-Origin"] == "*"
    s3.put_bucket_website(Bucket=bucket, WebsiteConfiguration={"IndexDocument": {"Suffix": "index.html"}})
    publish(s3, bucket)
    assert requests.get(server.endpoint, headers={"Host": f"{bucket}.web.test"}).content == b"Hello"


@row("Access logs")
def test_access_logs(run: Run) -> None:
    container = start(run)
    s3 = container.client()
    bucket, logs = new_bucket(s3), new_bucket(s3)
    status = {"LoggingEnabled": {"TargetBucket": logs, "TargetPrefix": ""}}
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus=status)
    s3.put_object(Bucket=bucket, Key="cat.jpg")
    docker("restart", container.id)  # delivers the records now, instead of in five minutes
    wait_until_answered(container)
    record = b"REST.PUT.OBJECT cat.jpg"
    assert eventually(lambda: any(record in read(s3, logs, key) for key in keys_in(s3, logs)), LONG_PATIENCE_S)


@row("Events")
@pytest.mark.parametrize(
    "kind", [brokers.RedisStreams, brokers.RabbitMq, brokers.Kafka, brokers.Nats, brokers.Sqs, brokers.Sns]
)
def test_notifications_to_a_broker(run: Run, tmp_path: Path, kind: type[brokers.Broker]) -> None:
    with kind.running(tmp_path) as broker:
        s3 = start(run, BLEEPSTORE_NOTIFICATIONS_TARGETS=json.dumps([broker.target("primary")])).client()
        notified.configure(s3, bucket := new_bucket(s3), notified.rule())
        s3.put_object(Bucket=bucket, Key="cat.jpg")
        assert eventually(lambda: any(b"cat.jpg" in body for body in broker.received("primary")))


@row("Events")
def test_a_webhook_and_the_queue(run: Run, tmp_path: Path) -> None:
    with Receiver() as hook, brokers.RedisStreams.running(tmp_path) as redis, redis.client() as streams:
        queue = {"ENABLED": "true", "BACKEND": "redis", "REDIS_URL": redis.url}
        environ = {f"BLEEPSTORE_QUEUE_{name}": value for name, value in queue.items()}
        s3 = start(run, **environ, **notified.webhooks(primary=hook)).client()
        notified.configure(s3, bucket := new_bucket(s3), notified.rule())
        s3.put_object(Bucket=bucket, Key="cat.jpg")
        assert eventually(lambda: any(b"cat.jpg" in request.body for request in hook.requests))
        assert eventually(lambda: "cat.jpg" in str(streams.xrange("bleepstore:events")))


@row("Replication")
def test_replication(server: Container, s3: Any, bucket: str, run: Run) -> None:
    other = start(run)
    there = other.client()
    there.create_bucket(Bucket="copy")
    for client, name in ((s3, bucket), (there, "copy")):
        client.put_bucket_versioning(Bucket=name, VersioningConfiguration=ENABLED)
    add = f"bleepstore admin replication add-target {bucket} {other.endpoint}/copy --target-key {ACCESS_KEY}"
    docker("exec", server.id, "sh", "-c", f"echo {SECRET_KEY} | {add}")
    rule = {**ENABLED, "Prefix": "", "Destination": {"Bucket": "arn:aws:s3:::copy"}}
    s3.put_bucket_replication(Bucket=bucket, ReplicationConfiguration={"Role": "", "Rules": [rule]})
    version = s3.put_object(Bucket=bucket, Key="new", Body=BODY)["VersionId"]
    wait_until(lambda: "new" in keys_in(there, "copy"), "the replica")
    assert there.get_object(Bucket="copy", Key="new", VersionId=version)["Body"].read() == BODY


@row("Queries")
def test_select(s3: Any, bucket: str) -> None:
    for body, form in (
        (b"n\n40\n2\n", {"CSV": {"FileHeaderInfo": "USE"}}),
        (b'{"n": 40}\n{"n": 2}\n', {"JSON": {"Type": "LINES"}}),
        (parquet_of(n=[40, 2]), {"Parquet": {}}),
    ):
        s3.put_object(Bucket=bucket, Key="k", Body=body)
        assert records(select(s3, bucket, SUM, InputSerialization=form)) == b"42\n"


@row("Reports and jobs")
@pytest.mark.parametrize("format_", ["CSV", "Parquet"])
def test_an_inventory(server: Container, s3: Any, bucket: str, format_: str) -> None:
    report_files.put_inventory(s3, bucket, reports := new_bucket(s3), format_, IsEnabled=False)
    docker("exec", server.id, "bleepstore", "admin", "reports", "run", bucket, "all")
    assert [each["key"] for each in report_files.rows_of(s3, report_files.wait_for_manifest(s3, reports))] == ["k"]


@row("Reports and jobs")
def test_a_batch_job(server: Container, bucket: str) -> None:
    assert jobs.outcome(jobs.Jobs(server).run(jobs.TAG, jobs.rows(bucket, ["k"]))) == ("Complete", 1, 0)


@row("Redundancy")
def test_erasure_coding(run: Run, tmp_path: Path) -> None:
    """test_cluster.py tests redundant metadata and several machines, which need the target `cluster`."""
    container = start(
        run,
        *(f"--volume={writable_by_all(tmp_path / f'disk{number}')}:/disk{number}" for number in range(1, 5)),
        BLEEPSTORE_STORAGE_BACKEND="erasure",
        BLEEPSTORE_STORAGE_ERASURE_DISKS="/disk{1...4}",
        BLEEPSTORE_METADATA_ENGINE="sqlite",
    )
    wait_until(lambda: requests.get(f"{container.endpoint}/readyz").ok, "the disks")
    s3 = container.client()
    s3.put_object(Bucket=(bucket := new_bucket(s3)), Key="k", Body=BODY)
    wait_until(lambda: len(list(tmp_path.glob("disk?/fragments/2+2/*/*/*"))) == 4, "all fragments")
    docker("exec", container.id, "sh", "-c", "rm -r /disk[12]/fragments/*")
    assert read(s3, bucket, "k") == BODY


@row("Addressing")
def test_virtual_hosted_style(server: Container, s3: Any, bucket: str) -> None:
    publish(s3, bucket)
    assert requests.get(f"{server.endpoint}/k", headers={"Host": f"{bucket}.s3.test"}).content == BODY


@row("Web console")
def test_single_sign_on_previews_and_the_query_box(server: Container, s3: Any, bucket: str) -> None:
    s3.put_object(Bucket=bucket, Key="a.md", Body=b"# Hello")
    s3.put_object(Bucket=bucket, Key="a.parquet", Body=parquet_of(n=[40, 2]))
    with launched() as browser:
        tab = Tab(browser, f"http://127.0.0.1:{server.port + 1}")
        tab.go(at(bucket))
        tab.press("Use single sign-on", "link")
        tab.press("a.md", "link")
        tab.preview("Hello")
        tab.go(at(bucket))
        tab.press("a.parquet", "link")
        tab.preview("40")
        tab.fill({"S3 Select query": SUM})
        tab.press("Run")
        tab.preview("42")
        assert tab.faults == []


@row("gRPC")
def test_grpc(run: Run) -> None:
    port = free_port()
    container = start(run, BLEEPSTORE_SERVER_GRPC_BIND=f"127.0.0.1:{port}")
    with grpc_client.connect(port, ACCESS_KEY, SECRET_KEY) as client:
        grpc_client.grpc.channel_ready_future(client.channel).result(LONG_PATIENCE_S)
        client.call("CreateBucket", bucket="samples")
        client.put("samples", "k", BODY)
        assert client.batch("samples", ["k"]) == [("k", BODY)]
    assert read(container.client(), "samples", "k") == BODY


@row("Embedded metadata")
@pytest.mark.parametrize("engine", ["sqlite", "rocksdb", "local"])
def test_an_embedded_engine_survives_a_kill(run: Run, engine: str) -> None:
    container = start(run, BLEEPSTORE_METADATA_ENGINE=engine)
    put_and_get(container)
    docker("kill", container.id)
    docker("start", container.id)
    wait_until_answered(container)
    assert read(container.client(), "in-a-container", "k") == BODY
