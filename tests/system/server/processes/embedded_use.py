"""Ordinary use of an embedded server, for the tests of its memory and of the modules that it loads."""

from __future__ import annotations

from tests.support.servers import RunningServer

BODY = bytes(range(256)) * 4


def use(server: RunningServer, rounds: int = 1) -> None:
    """Create a bucket with boto3. Then write an object, read it and list the bucket, `rounds` times."""
    client = server.client()
    client.create_bucket(Bucket="bucket")
    client.head_bucket(Bucket="bucket")
    client.get_bucket_location(Bucket="bucket")
    assert len(client.list_buckets()["Buckets"]) == 1
    for number in range(rounds):
        client.put_object(Bucket="bucket", Key=str(number), Body=BODY)
        assert client.get_object(Bucket="bucket", Key=str(number))["Body"].read() == BODY
        assert client.list_objects_v2(Bucket="bucket")["KeyCount"] == number + 1
    client.delete_object(Bucket="bucket", Key="0")
