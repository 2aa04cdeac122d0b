"""Follows docs/operate/operation.md as a reader would: the service's settings and command, and nginx in front of it."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests import ROOT
from tests.conftest import StartServer
from tests.support.ports import free_port
from tests.support.servers import RunningServer, boto_client
from tests.system.server.certificates import self_signed
from tests.system.server.nginx import serving_site

pytestmark = pytest.mark.full

PAGE = ROOT / "docs/operate/operation.md"


def block(language: str) -> str:
    (found,) = re.findall(rf"```{language}\n(.*?)```", PAGE.read_text(), re.DOTALL)
    return str(found)


@pytest.fixture
def server(start_server: StartServer, tmp_path: Path) -> RunningServer:
    """Start a server with the page's configuration and command, but with the test's directories and port."""
    (command,) = re.findall(r"^ExecStart=(.+)$", block("ini"), re.MULTILINE)
    words = shlex.split(command)
    assert words[:2] == ["/opt/bleepstore/bin/bleepstore", "serve"]
    settings = block("yaml").replace("/var/lib/bleepstore", str(tmp_path / "store"))
    (tmp_path / "bleepstore.yaml").write_text(settings)
    arguments = [word.replace("/etc/bleepstore", str(tmp_path)) for word in words[2:]]
    return start_server(*arguments, data_dir=tmp_path / "store")


@pytest.fixture
def client(server: RunningServer, tmp_path: Path) -> Iterator[Callable[..., Any]]:
    """Start nginx with the page's configuration, and yield a function that creates clients for it."""
    pem, port = self_signed(tmp_path), free_port()
    changes = {
        "listen 443 ssl": f"listen 127.0.0.1:{port} ssl",
        "s3.example.com *.s3.example.com": "localhost *.localhost",
        "/etc/ssl/s3.example.com.crt": str(pem),
        "/etc/ssl/s3.example.com.key": str(pem),
        "http://127.0.0.1:9000": server.endpoint,
    }
    site = block("nginx")
    for old, new in changes.items():
        assert old in site
        site = site.replace(old, new)
    with serving_site(tmp_path / "nginx", site, port):
        yield lambda **options: boto_client(
            f"https://localhost:{port}", server.access_key, server.secret_key, verify=str(pem), **options
        )


def test_objects_pass_through_the_proxy(client: Callable[..., Any]) -> None:
    s3 = client()
    s3.create_bucket(Bucket="photos")
    for key in ("a b+c/ä//./x", "plain", "100%25"):
        body = key.encode() * 300_000
        s3.put_object(Bucket="photos", Key=key, Body=body, Metadata={"under_score": "1"})
        answer = s3.get_object(Bucket="photos", Key=key)
        assert (answer["Body"].read(), answer["Metadata"]) == (body, {"under_score": "1"})
    assert s3.list_objects_v2(Bucket="photos")["KeyCount"] == 3


def test_tls_terminated_at_the_proxy_counts_as_secure_transport(
    client: Callable[..., Any], server: RunningServer
) -> None:
    policy = {
        "Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*",
        "Condition": {"Bool": {"aws:SecureTransport": "false"}},
    }  # fmt: skip
    s3 = client()
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="k", Body=b"x")
    s3.put_bucket_policy(Bucket="photos", Policy=json.dumps({"Version": "2012-10-17", "Statement": policy}))
    assert s3.get_object(Bucket="photos", Key="k")["Body"].read() == b"x"
    with pytest.raises(server.client().exceptions.ClientError, match="AccessDenied"):
        server.client().get_object(Bucket="photos", Key="k")
