"""s3:TlsVersion has the connection's version on every path, and no value through a trusted proxy."""

from __future__ import annotations

import ssl
from functools import partial
from pathlib import Path

import boto3
import pytest

from tests.api.console.site import Client, Keys, at, settings
from tests.api.security.policies import policy, statement
from tests.conftest import StartServer
from tests.support.ports import free_port
from tests.system.server import wire
from tests.system.server.certificates import LOOPBACK, self_signed

pytestmark = pytest.mark.full

OUTDATED = {"NumericLessThan": {"s3:TlsVersion": 1.3}}


@pytest.mark.parametrize("fast_path", ["true", "false"])
@pytest.mark.parametrize("proxy", ["192.0.2.1", "127.0.0.1"])
def test_a_deny_applies_to_direct_connections_with_an_older_version(
    start_server: StartServer, tmp_path: Path, fast_path: str, proxy: str
) -> None:
    pem, website_port = str(self_signed(tmp_path, LOOPBACK)), free_port()
    server = start_server(
        "--server.tls.cert_file", pem, "--server.tls.key_file", pem, "--server.short_way", fast_path,
        "--server.trusted_proxies", proxy, "--server.website_bind", f"127.0.0.1:{website_port}", scheme="https",
    )  # fmt: skip
    s3 = server.client(verify=pem)
    s3.create_bucket(Bucket="photos")
    s3.delete_public_access_block(Bucket="photos")
    s3.put_object(Bucket="photos", Key="k", Body=b"data")
    s3.put_bucket_website(Bucket="photos", WebsiteConfiguration={"IndexDocument": {"Suffix": "k"}})
    actions = ("GetObject", "PutObject", "GetBucketLocation")
    denial = statement("photos", *actions, effect="Deny", condition=OUTDATED)
    s3.put_bucket_policy(Bucket="photos", Policy=policy(statement("photos", *actions), denial))
    requests = [
        *[(server.port, wire.get("/photos/k"))] * 3,  # the head and the response are cached
        (server.port, wire.get("/photos?location")),
        (server.port, wire.get("/photos/new", method="PUT", body=b"data")),
        (website_port, b"GET /k HTTP/1.1\r\nHost: photos\r\n\r\n"),
    ]
    for version, status in ((ssl.TLSVersion.TLSv1_3, 200), (ssl.TLSVersion.TLSv1_2, 403)):
        context = ssl.create_default_context(cafile=pem)
        context.maximum_version, context.check_hostname = version, False
        statuses = {wire.ask(port, request, tls=context).status for port, request in requests}
        assert statuses == {200 if proxy == "127.0.0.1" else status}


def test_the_console_and_the_admin_api_pass_the_version_on(start_server: StartServer, tmp_path: Path) -> None:
    pem = str(self_signed(tmp_path, LOOPBACK))
    flags = ("--server.tls.cert_file", pem, "--server.tls.key_file", pem)
    server = start_server(*flags, scheme="https", environ=settings(tmp_path))
    s3 = server.client(verify=pem)
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="visible", Body=b"")
    root = {"aws_access_key_id": server.access_key, "aws_secret_access_key": server.secret_key}
    iam = boto3.client("iam", "us-east-1", verify=pem, endpoint_url=server.endpoint, **root)
    browser = Client(f"https://{server.environ['BLEEPSTORE_SERVER_CONSOLE_BIND']}")
    browser.request = partial(browser.request, verify=pem)
    for name, version in (("ann", "1.3"), ("bob", "1.2")):
        iam.create_user(UserName=name)
        only = {"Effect": "Allow", "Action": "*", "Resource": "*"}
        only["Condition"] = {"NumericEquals": {"s3:TlsVersion": version}}
        iam.put_user_policy(UserName=name, PolicyName="only", PolicyDocument=policy(only))
        key = iam.create_access_key(UserName=name)["AccessKey"]
        browser.cookies.clear()
        assert browser.log_in(Keys(key["AccessKeyId"], key["SecretAccessKey"])).status_code == 303
        assert ("visible" in browser.get(at("photos")).text) == (version == "1.3")
        assert (browser.get("/users").status_code == 200) == (version == "1.3")
