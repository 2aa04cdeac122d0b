"""Sends every operation of the installed botocore's S3 model, so that none is mistaken for another operation."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import pytest
from botocore import xform_name
from botocore.exceptions import ClientError

from tests.api.conformance.model import LISTED_WITHOUT, RENAMED
from tests.api.s3.naming import fresh_name
from tests.conftest import StartServer
from tests.support.servers import RunningServer
from tests.support.waiting import wait_until

# The operations that share a route with another one, whose name the log shows.
LOGGED_AS = RENAMED | {listing: name for name, (_, listing) in LISTED_WITHOUT.items()}
# A value for each type. Only the routing matters here, so an operation may reject them.
VALUES: dict[str, Any] = {"string": "k", "integer": 1, "long": 1, "boolean": False, "blob": b"", "list": [], "map": {}}


@pytest.fixture(scope="module")
def server(shared_server: StartServer) -> RunningServer:
    return shared_server("--log-level", "info")


def required(shape: Any) -> Any:
    """Return a value of this shape with only its required members."""
    if shape.type_name != "structure":
        return VALUES[shape.type_name]
    return {name: required(shape.members[name]) for name in shape.required_members}


def send_every_operation(server: RunningServer) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the name and the response of each operation. The bucket has an object and an upload, both named "k"."""
    s3, bucket = server.client(inject_host_prefix=False, parameter_validation=False), fresh_name()
    s3.create_bucket(Bucket=bucket)
    model = s3.meta.service_model
    for name in model.operation_names:
        s3.put_object(Bucket=bucket, Key="k")
        members = required(model.operation_model(name).input_shape)
        if "UploadId" in members:
            members["UploadId"] = s3.create_multipart_upload(Bucket=bucket, Key="k")["UploadId"]
        members |= {key: value for key, value in (("Bucket", bucket), ("CopySource", f"{bucket}/k")) if key in members}
        try:
            yield name, getattr(s3, xform_name(name))(**members)
        except ClientError as error:
            yield name, error.response


@pytest.mark.ci
def test_every_operation_is_served_as_itself_or_gets_not_implemented(server: RunningServer) -> None:
    expected = {}
    for name, response in send_every_operation(server):
        code, metadata = response.get("Error", {}).get("Code"), response["ResponseMetadata"]
        if code != "NotImplemented":
            assert metadata["HTTPStatusCode"] < 500, name
            expected[metadata["RequestId"]] = name

    def logged() -> dict[str, str]:
        return dict(re.findall(r"request\.finished request_id=(\w+) operation=(\w+)", server.log()))

    wait_until(lambda: expected.keys() <= logged().keys(), "the requests in the log")
    served = logged()
    assert len(expected) > 100
    assert {name: served[id_] for id_, name in expected.items() if served[id_] != LOGGED_AS.get(name, name)} == {}
