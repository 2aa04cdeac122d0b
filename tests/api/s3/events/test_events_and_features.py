"""Tests events where they meet other features: archives, narrow policies, encryption and deleted buckets."""

from __future__ import annotations

import io
import tarfile
from itertools import islice, takewhile
from typing import Any

import pytest

from tests.api.s3.events.listeners import LISTEN, policy, service, status, user
from tests.api.s3.naming import fresh_name
from tests.api.s3.notified import CREATED, REMOVED, heard, listening, summary
from tests.conftest import StartServer
from tests.support.servers import RunningServer

pytestmark = pytest.mark.full


@pytest.fixture(scope="module")
def server(shared_server: StartServer) -> RunningServer:
    return shared_server()


@pytest.fixture(scope="module")
def s3(server: RunningServer) -> Any:
    return server.client()


@pytest.mark.each_path
def test_every_file_of_an_archive_names_the_request_that_uploaded_it(
    server: RunningServer, s3: Any, bucket: str
) -> None:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for name in "abc":
            archive.addfile(tarfile.TarInfo(name))
    with listening(server, bucket) as response:
        put = s3.put_object(
            Bucket=bucket, Key="tar", Body=packed.getvalue(), Metadata={"snowball-auto-extract": "true"}
        )
        records = [body["Records"][0] for body in islice(heard(response), 3)]
    causes = {(each["userIdentity"]["principalId"], each["responseElements"]["x-amz-request-id"]) for each in records}
    assert causes == {("root", put["ResponseMetadata"]["RequestId"])}


@pytest.mark.parametrize("is_global", [False, True])
def test_a_listener_gets_only_the_metadata_that_it_could_read(
    server: RunningServer, s3: Any, bucket: str, is_global: bool
) -> None:
    _, keys = user(service(server, "iam"), Action="s3:List*", Resource="*")  # the wildcard includes listening
    grant = policy(Principal="*", Action="s3:GetObject", Resource=f"arn:aws:s3:::{bucket}/open/*")
    s3.put_bucket_policy(Bucket=bucket, Policy=grant)
    customer_key = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
    with listening(server, "" if is_global else bucket, keys=keys) as response:
        for key, options in {"open/plain": {}, "open/encrypted": customer_key, "closed": {}}.items():
            s3.put_object(Bucket=bucket, Key=key, Body=b"abc", Metadata={"note": "text"}, **options)
        objects = [body["Records"][0]["s3"]["object"] for body in islice(heard(response), 3)]
    assert [each["key"] for each in objects if "userMetadata" in each] == ["open/plain"]
    assert [each["size"] for each in objects] == [3] * 3


def test_a_denial_of_listing_also_denies_listening(server: RunningServer, s3: Any, bucket: str) -> None:
    _, keys = user(service(server, "iam"), Action="s3:*", Resource="*")
    outside = {"StringNotLike": {"s3:prefix": "home/*"}}
    denial = policy(
        Effect="Deny", Principal="*", Action="s3:ListBucket", Resource=f"arn:aws:s3:::{bucket}", Condition=outside
    )
    s3.put_bucket_policy(Bucket=bucket, Policy=denial)
    assert [status(server, bucket, keys=keys, prefix=each) for each in ("", "home/")] == [403, 200]
    other = fresh_name()
    s3.create_bucket(Bucket=other)
    with listening(server, "", keys=keys) as response:
        s3.put_object(Bucket=bucket, Key="hidden")
        s3.put_object(Bucket=other, Key="shown")
        assert summary([next(heard(response))]) == [("s3:ObjectCreated:Put", "shown")]
    s3.delete_bucket_policy(Bucket=bucket)


@pytest.mark.parametrize("is_created_again", [False, True])
def test_the_keys_that_a_policy_hid_stay_hidden_when_the_bucket_is_deleted(
    server: RunningServer, s3: Any, bucket: str, is_created_again: bool
) -> None:
    _, keys = user(service(server, "iam"), Action="s3:*", Resource="*")
    with listening(server, "", CREATED, REMOVED, keys=keys) as response:
        for name in (fresh_name() for _ in range(20)):  # only the events that are read after the deletion are at risk
            s3.create_bucket(Bucket=name)
            denial = policy(Effect="Deny", Principal="*", Action=LISTEN, Resource=f"arn:aws:s3:::{name}")
            s3.put_bucket_policy(Bucket=name, Policy=denial)
            s3.put_object(Bucket=name, Key="hidden")
            s3.delete_object(Bucket=name, Key="hidden")
            s3.delete_bucket(Bucket=name)
            if is_created_again:
                s3.create_bucket(Bucket=name)
        s3.put_object(Bucket=bucket, Key="end")
        assert summary(list(takewhile(lambda body: summary([body])[0][1] != "end", heard(response)))) == []
