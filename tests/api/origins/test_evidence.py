"""A detach has evidence that the origin is no longer needed, or it refuses."""

import json
import re
import shutil
import subprocess

import pytest

from tests.api.origins.conftest import behind
from tests.support.commands import command
from tests.support.components import require
from tests.support.data_files import blob_files
from tests.support.fault_proxy import ALWAYS, Fault, FaultProxy, receive_body
from tests.support.origins import Attached, with_origins, write_files
from tests.support.ports import free_port

pytestmark = pytest.mark.full

ZEROS = b"0" * 32 + b"-1"


@pytest.fixture
def proxy(server):
    with FaultProxy(server.endpoint) as proxy:
        yield proxy


@pytest.fixture
def here(start_server, server, bucket, proxy):
    return Attached(start_server(environ=with_origins(old=behind(proxy, server, bucket))), "photos")


class Disguise:
    """Makes a real service give every object the same ETag and time, which a test can set."""

    def __init__(self, proxy, etag):
        self.etag, self.year = etag, b"2020"
        proxy.add(Fault(self._answer, times=ALWAYS))

    def _answer(self, exchange):
        exchange.head = re.sub(rb"(?i)\r\nif-match:[^\r]+", b"", exchange.head)
        with exchange.forward(exchange.body()) as upstream:
            head, rest = exchange.answer_head(upstream)
            body = rest + b"".join(receive_body(upstream, head, rest))
        head = re.sub(rb"(?i)(last-modified: )[^\r]+", rb"\g<1>Wed, 01 Jan %s 00:00:00 GMT" % self.year, head)
        head = re.sub(rb"(?i)\r\nx-amz-checksum[^\r]+", b"", head)
        body = re.sub(rb"(<LastModified>)[^<]+", rb"\g<1>%s-01-01T00:00:00.000Z" % self.year, body)
        head, body = (
            re.sub(rb"(?i)(etag\W+(?:quot;)?)[0-9a-f]{32}", rb"\g<1>" + self.etag, each) for each in (head, body)
        )
        if exchange.method == "GET":
            head = re.sub(rb"(?i)(content-length: )\d+", rb"\g<1>%d" % len(body), head)
        exchange.client.sendall(head + body)


def public_origin(start_server, proxy, server, bucket, etag):
    """An anonymous origin has no signature, so the proxy can drop the condition that names the false ETag."""
    statement = {
        "Effect": "Allow",
        "Principal": "*",
        "Action": "s3:*",
        "Resource": [f"arn:aws:s3:::{bucket}{end}" for end in ("", "/*")],
    }
    server.client().put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": statement}))
    aws = {"bucket": bucket, "endpoint_url": proxy.url, "use_path_style": True}
    site = start_server(environ=with_origins(old={"backend": "aws", "aws": aws, "anonymous": True}))
    return Attached(site, "photos"), Disguise(proxy, etag)


@pytest.mark.parametrize("etag", [ZEROS, b"f" * 32 + b"-2"], ids=["zeros", "other"])
def test_an_etag_that_never_changes_keeps_no_old_bytes(start_server, proxy, server, s3, bucket, etag):
    s3.put_object(Bucket=bucket, Key="ledger", Body=b"balance=100")
    here, disguise = public_origin(start_server, proxy, server, bucket, etag)
    here.attach("old", copy="all").wait_for(lambda status: status["uncopied"] == 0)
    assert here.run("scan")["changed"] == 0

    s3.put_object(Bucket=bucket, Key="ledger", Body=b"balance=999")
    disguise.year = b"2021"
    here.run("take-over")
    here.run("detach")
    here.assert_serves({"ledger": b"balance=999"})


def test_a_late_write_is_not_copied_under_the_constant_etag(start_server, proxy, server, s3, bucket):
    s3.put_object(Bucket=bucket, Key="ledger", Body=b"balance=100")
    here, disguise = public_origin(start_server, proxy, server, bucket, ZEROS)
    here.attach("old").run("take-over")
    s3.put_object(Bucket=bucket, Key="ledger", Body=b"balance=999")
    disguise.year = b"2019"

    assert "could not be copied" in here.refusal("detach")


@pytest.mark.parametrize("keeps_time", [False, True])
def test_detach_notices_new_metadata(start_server, proxy, server, s3, bucket, here, keeps_time):
    s3.put_object(Bucket=bucket, Key="key", Body=b"same", Metadata={"state": "draft"})
    if keeps_time:
        here, _ = public_origin(start_server, proxy, server, bucket, b"f" * 32 + b"-2")
    here.attach("old").run("take-over")
    s3.put_object(Bucket=bucket, Key="key", Body=b"same", Metadata={"state": "final"})

    assert "such as 'key'" in here.refusal("detach")
    here.run("detach", accept_skipped=True)


def test_detach_notices_the_origins_new_tags_but_not_those_of_its_own_clients(s3, bucket, here):
    def tag(client, name, value):
        client.put_object_tagging(Bucket=name, Key="key", Tagging={"TagSet": [{"Key": "state", "Value": value}]})

    s3.put_object(Bucket=bucket, Key="key", Body=b"same", Tagging="state=draft")
    here.attach("old").run("take-over")
    tag(here.s3, "photos", "ours")
    tag(s3, bucket, "theirs")

    assert re.search("tags .* 'key'.*--accept-skipped", here.refusal("detach"))
    tag(s3, bucket, "draft")
    here.run("detach")


def test_detach_refuses_without_a_listing_from_the_take_over(start_server, tmp_path):
    site = Attached(start_server(environ=with_origins(nas=write_files(tmp_path / "nas", {"a": b"a"}))), "photos")
    site.attach("nas")
    command(site.server, "backup", tmp_path / "backup")
    site.server.kill9()
    site.server.data_dir = tmp_path / "restored"
    command(site.server, "restore", tmp_path / "backup")
    site.server.start()
    site.run("take-over", scan="none")

    assert re.search("nothing to compare with.*--accept-skipped", site.refusal("detach"))
    site.run("detach", accept_skipped=True)


def test_detach_refuses_while_a_copy_is_lost(start_server, tmp_path):
    root = write_files(tmp_path / "nas", {"a": b"first"})
    site = Attached(start_server(environ=with_origins(nas=root)), "photos").attach("nas", copy="all")
    site.wait_for(lambda status: status["uncopied"] == 0)
    site.run("take-over")
    (blob,) = blob_files(site.server.data_dir)
    blob.unlink()

    assert "The copy of 'a' is lost" in site.refusal("detach", accept_skipped=True)
    site.s3.put_object(Bucket="photos", Key="a", Body=b"first")
    site.run("detach")
    shutil.rmtree(root)
    site.assert_serves({"a": b"first"})


def test_rclone_is_an_origin_without_tags(start_server, tmp_path):
    files, port = {"empty": b"", "folder/large": bytes(2 << 20), "note": b"hello"}, free_port()
    write_files(tmp_path / "top/data", files)
    keys = {"access_key_id": "access-key", "secret_access_key": "secret-of-rclone"}
    aws = {"bucket": "data", "endpoint_url": f"http://127.0.0.1:{port}", "use_path_style": True, **keys}
    line = [require("rclone"), "--config", "/dev/null", "serve", "s3", tmp_path / "top", "--addr", f"127.0.0.1:{port}"]
    with subprocess.Popen([*line, "--auth-key", ",".join(keys.values())], stderr=subprocess.PIPE) as rclone:
        try:
            assert any(b"Starting s3 server" in each for each in rclone.stderr)
            old = {"backend": "aws", "aws": aws}
            server = start_server(environ=with_origins(old=old, untagged=old | {"tags": False}))
            assert "`tags: false`" in command(server, "admin", "origin", "attach", "first", "old", status=1)[1]
            site = Attached(server, "photos").attach("untagged")
            site.run("take-over")
            site.run("detach")
        finally:
            rclone.kill()
    site.assert_serves(files)
