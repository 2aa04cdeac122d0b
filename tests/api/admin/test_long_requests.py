"""The transfer of an archive goes on to no further objects once its credentials are revoked."""

from __future__ import annotations

import http.client
from contextlib import closing

import pytest

from bleepstore.s3.parsing.headers import UNPACK
from tests.api.admin.conftest import user_with
from tests.api.s3 import raw
from tests.api.s3.tars import tar

pytestmark = pytest.mark.full

UNSIGNED = {"x-amz-content-sha256": "UNSIGNED-PAYLOAD"}


def test_download_breaks_off(administered, admin, name):
    s3, keys, target = administered.client(), user_with(admin, name, "readwrite"), f"/{name}?bleepstore-archive=tar"
    s3.create_bucket(Bucket=name)
    s3.put_object(Bucket=name, Key="first", Body=bytes(1 << 20))
    for number in range(200):  # far more than the server reads ahead and the sockets hold
        s3.copy_object(Bucket=name, Key=f"later-{number}", CopySource=f"{name}/first")
    with closing(raw.connect(administered)) as connection:
        connection.request("GET", target, headers=raw.signed(administered, "GET", target, UNSIGNED, keys=keys))
        response = connection.getresponse()
        admin.ask("DELETE", f"/admin/users/{name}/sessions")
        with pytest.raises((http.client.IncompleteRead, ConnectionError)):
            response.read()


def test_upload_is_not_extracted(administered, admin, name):
    s3, keys, body = administered.client(), user_with(admin, name, "readwrite"), tar([("a", b"1")])
    s3.create_bucket(Bucket=name)
    headers = raw.signed(administered, "PUT", f"/{name}/a.tar", {**UNSIGNED, UNPACK: "true"}, keys=keys)
    with closing(raw.connect(administered)) as connection:
        connection.request(
            "PUT", f"/{name}/a.tar", None, headers | {"Content-Length": len(body), "Expect": "100-continue"}
        )
        assert b" 100 " in connection.sock.recv(1_024)
        admin.ask("PATCH", f"/admin/credentials/{keys.access_key}", {"enabled": False})
        connection.send(body)
        assert connection.getresponse().status == 403
    assert s3.list_objects_v2(Bucket=name)["KeyCount"] == 0
