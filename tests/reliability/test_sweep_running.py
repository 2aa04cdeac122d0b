"""A running server sweeps by itself, and a restart cleans up the files that a kill left behind."""

from __future__ import annotations

import http.client
import os

from tests.conftest import StartServer
from tests.support.data_files import blob_files, temporary_files
from tests.support.waiting import PATIENCE_S, eventually

LARGE = os.urandom(300_000)  # above any inline limit


def test_server_sweeps_overwritten_deleted_and_aborted_blobs_and_keeps_the_rest(start_server: StartServer) -> None:
    server = start_server("--storage.garbage_grace_s", "1", workers=2)
    client = server.client()
    client.create_bucket(Bucket="bucket")
    for key in ("kept", "overwritten", "deleted"):
        client.put_object(Bucket="bucket", Key=key, Body=LARGE)
    client.put_object(Bucket="bucket", Key="overwritten", Body=LARGE[::-1])
    client.delete_object(Bucket="bucket", Key="deleted")
    upload = client.create_multipart_upload(Bucket="bucket", Key="aborted")
    where = {"Bucket": "bucket", "Key": "aborted", "UploadId": upload["UploadId"]}
    for number in (1, 2, 3):
        client.upload_part(**where, PartNumber=number, Body=LARGE)
    client.abort_multipart_upload(**where)
    assert eventually(lambda: len(blob_files(server.data_dir)) == 2)
    assert client.get_object(Bucket="bucket", Key="kept")["Body"].read() == LARGE
    assert client.get_object(Bucket="bucket", Key="overwritten")["Body"].read() == LARGE[::-1]


def test_restart_removes_temporary_files_of_killed_uploads(start_server: StartServer) -> None:
    server = start_server()
    client = server.client(signature_version="s3v4")
    client.create_bucket(Bucket="bucket")
    client.put_object(Bucket="bucket", Key="kept", Body=LARGE)
    url = client.generate_presigned_url("put_object", Params={"Bucket": "bucket", "Key": "lost"})
    connection = http.client.HTTPConnection(server.host, server.port, timeout=PATIENCE_S)
    connection.putrequest("PUT", url.removeprefix(server.endpoint))
    connection.putheader("Content-Length", str(64 << 20))
    connection.endheaders(bytes(32 << 20))
    assert eventually(lambda: any(path.stat().st_size > 1 << 20 for path in temporary_files(server.data_dir)))
    server.kill9()
    connection.close()
    assert temporary_files(server.data_dir)
    server.start()
    assert eventually(lambda: not temporary_files(server.data_dir))
    assert [each["Key"] for each in server.client().list_objects_v2(Bucket="bucket")["Contents"]] == ["kept"]
    assert len(blob_files(server.data_dir)) == 1
