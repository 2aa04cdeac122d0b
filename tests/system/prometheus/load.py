"""Sends every kind of request that the metrics distinguish to two servers: one with local storage, and a gateway."""

from __future__ import annotations

import contextlib
import http.client
import socket
import threading
from typing import Any, Self

from botocore.exceptions import ClientError

from tests.api.s3.report_files import put_inventory
from tests.support.fault_proxy import Fault, FaultProxy, answer
from tests.support.jobs import TAG, Jobs, rows
from tests.support.servers import RunningServer, boto_client
from tests.support.waiting import PATIENCE_S, let_pass

BUCKETS = ("photos", "films")
PAUSE_S = 0.01
CROWD_S = 0.2
LARGE = bytes(200_000)


class Load:
    """Generates load during a `with` block. Expected errors are ignored, and any other is raised when the block ends.

    The steps run sequentially in one thread, so that `_crowd` cannot prevent the others from connecting.
    """

    def __init__(self, embedded: RunningServer, gateway: RunningServer, proxy: FaultProxy) -> None:
        self._embedded, self._gateway, self._proxy = embedded, gateway, proxy
        # Create this client before the thread starts. boto3 reads the environment now, and pytest changes it for each
        # test.
        self._stranger = boto_client(embedded.endpoint, embedded.access_key, "wrong" * 5)
        self._is_over = threading.Event()
        self._errors: list[BaseException] = []
        self.rounds = 0
        self._thread = threading.Thread(target=self._repeat)

    def __enter__(self) -> Self:
        for bucket in BUCKETS:
            self._embedded.client().create_bucket(Bucket=bucket)
        films = {"Bucket": "films", "VersioningConfiguration": {"Status": "Enabled"}}
        self._embedded.client().put_bucket_versioning(**films)
        self._gateway.client().create_bucket(Bucket="through")
        self._start_background_work()
        self._thread.start()
        return self

    def __exit__(self, *error: object) -> None:
        self._is_over.set()
        self._thread.join(PATIENCE_S)
        self._stranger.close()
        if self._errors and error[0] is None:
            raise self._errors[0]

    def _start_background_work(self) -> None:
        """Use replication, reports and batch jobs, whose metrics do not exist until then."""
        s3, jobs = self._embedded.client(), Jobs(self._embedded)
        s3.create_bucket(Bucket="copies", ObjectLockEnabledForBucket=True)  # which enables versioning
        rule = {"Status": "Enabled", "Prefix": "", "Destination": {"Bucket": "arn:aws:s3:::copies"}}
        s3.put_bucket_replication(Bucket="films", ReplicationConfiguration={"Role": jobs.role_arn, "Rules": [rule]})
        put_inventory(s3, "photos", jobs.bucket)
        jobs.create(TAG, rows("photos", ["missing"]))

    def _repeat(self) -> None:
        # A worker at its connection limit closes idle connections, even if the next request is already on its way.
        embedded, gateway = (each.client(retries={"total_max_attempts": 4}) for each in (self._embedded, self._gateway))
        steps = (self._use_objects, self._use_versions_and_uploads, self._fail, self._use_the_gateway, self._crowd)
        count = 0
        try:
            while not self._is_over.is_set():
                for step in steps:
                    step(gateway if step == self._use_the_gateway else embedded, count)
                    self.rounds += 1
                count += 1
                let_pass(PAUSE_S)
        except BaseException as caught:
            self._errors.append(caught)
        finally:
            embedded.close()
            gateway.close()

    def _use_objects(self, s3: Any, count: int) -> None:
        key = f"folder/{count % 50}"
        s3.put_object(Bucket="photos", Key=key, Body=bytes(50_000))
        s3.head_object(Bucket="photos", Key=key)
        s3.get_object(Bucket="photos", Key=key)["Body"].read()
        s3.get_object(Bucket="photos", Key=key, Range="bytes=10-20")["Body"].read()
        if count % 5 == 0:
            s3.put_object(Bucket="photos", Key="large", Body=LARGE)
            s3.get_object(Bucket="photos", Key="large")["Body"].read()
            s3.copy_object(Bucket="photos", Key="copy", CopySource="photos/large")
            s3.list_objects_v2(Bucket="photos", Prefix="folder/")
            s3.list_buckets()
        if count % 3 == 0:
            s3.delete_object(Bucket="photos", Key=key)

    def _use_versions_and_uploads(self, s3: Any, count: int) -> None:
        s3.put_object(Bucket="films", Key="k", Body=b"x" * (count % 100))
        s3.list_object_versions(Bucket="films")
        upload = s3.create_multipart_upload(Bucket="films", Key="m")["UploadId"]
        named = {"Bucket": "films", "Key": "m", "UploadId": upload}
        part = s3.upload_part(**named, PartNumber=1, Body=b"part")
        if count % 4:
            s3.complete_multipart_upload(**named, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]})
        s3.put_object_tagging(Bucket="films", Key="k", Tagging={"TagSet": [{"Key": "n", "Value": str(count)}]})
        s3.delete_objects(Bucket="films", Delete={"Objects": [{"Key": "k"}]})

    def _fail(self, s3: Any, count: int) -> None:
        """Cause client errors: a missing object and bucket, wrong credentials, and a malformed request."""
        for attempt in (
            lambda: s3.get_object(Bucket="photos", Key="never"),
            lambda: s3.list_objects_v2(Bucket="no-such-bucket"),
            self._stranger.list_buckets,
        ):
            with contextlib.suppress(ClientError):
                attempt()
        with socket.create_connection((self._embedded.host, self._embedded.port), PATIENCE_S) as sock:
            sock.sendall(b"NONSENSE\r\n\r\n")
            sock.recv(1_000)

    def _use_the_gateway(self, s3: Any, count: int) -> None:
        """Use the gateway.

        Its upstream rejects an occasional request, which is retried, but too rarely for an alert.
        """
        if count % 16 == 15:
            self._proxy.add(Fault(answer(503, b"<Error><Code>SlowDown</Code></Error>")))
        s3.put_object(Bucket="through", Key="k", Body=LARGE)
        s3.get_object(Bucket="through", Key="k")["Body"].read()

    def _crowd(self, s3: Any, count: int) -> None:
        """Open more connections than the limit allows, each with an unfinished request."""
        if count % 50 == 10:
            with contextlib.ExitStack() as held:
                for _ in range(80):
                    connection = http.client.HTTPConnection(
                        self._embedded.host, self._embedded.port, timeout=PATIENCE_S
                    )
                    held.callback(connection.close)
                    connection.connect()
                    connection.send(b"GET / HTTP/1.1\r\n")
                let_pass(CROWD_S)
