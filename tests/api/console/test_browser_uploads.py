"""Uploads from Chromium, also over a connection that breaks."""

from __future__ import annotations

import os

import pytest

from tests.api.console.site import ROOT, at
from tests.support.fault_proxy import Fault, FaultProxy, answer, cut_upload, hang, swallow
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full

MIB = 1 << 20


@pytest.fixture
def proxy(site):
    with FaultProxy(site.url) as proxy:
        yield proxy


def sparse_file(path, size_mib):
    with path.open("wb") as file:
        for number in range(size_mib):
            os.pwrite(file.fileno(), b"%d" % number, number * MIB)
        file.truncate(size_mib * MIB)
    return path


def test_files_and_folders_are_chosen_or_dropped(site, visit, tmp_path):
    for name in ("chosen/in/a.txt", "dropped/in/b.txt", "old.txt"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text("new")
    tab, bucket = visit({"team/old.txt": b"old"})
    tab.upload(tmp_path / "chosen", "Upload folder")
    tab.see("Uploaded: 1 of 1")
    devtools = tab.page.context.new_cdp_session(tab.page)
    dragged = {"items": [], "files": [str(tmp_path / "dropped")], "dragOperationsMask": 1}
    for kind in ("dragEnter", "dragOver", "drop"):
        devtools.send("Input.dispatchDragEvent", {"type": kind, "x": 600, "y": 400, "data": dragged})
    tab.see("Uploaded: 2 of 2")
    assert tab.names() == ["chosen", "dropped", "old.txt"]
    tab.upload(tmp_path / "old.txt")
    tab.see("Uploaded: 2 of 3")
    assert site.contents(bucket)["team/old.txt"] == b"old"
    tab.press("Replace")
    tab.see("Uploaded: 3 of 3")
    assert site.contents(bucket) == dict.fromkeys(
        ("team/chosen/in/a.txt", "team/dropped/in/b.txt", "team/old.txt"), b"new"
    )
    assert site.s3.head_object(Bucket=bucket, Key="team/old.txt")["ContentType"] == "text/plain"


def test_early_rejection_of_a_large_body_shows_its_reason(site, proxy, new_tab, tmp_path):
    tab = new_tab(proxy.url).log_in(ROOT, at(site.bucket({"large": b"old"})))
    tab.upload(sparse_file(tmp_path / "large", 16))
    tab.see("An object with this name exists.")
    assert proxy.count("PUT") == 1


def test_retry_resumes_and_cancel_leaves_nothing(site, proxy, new_tab, tmp_path):
    bucket = site.bucket()
    tab = new_tab(proxy.url).log_in(ROOT, at(bucket))
    proxy.add(Fault(answer(409), "PUT", ("part=2",)))
    hanging = proxy.add(Fault(hang, "PUT", ("part=3",)))
    tab.upload(sparse_file(tmp_path / "large", 40))
    tab.see("Uploaded: 0 of 1")
    proxy.add(Fault(answer(502, b"<h1>Bad gateway</h1>", "text/html"), "GET", ("/users",)))
    tab.press("Users", "link")
    tab.see("The request failed with the status 502")
    tab.press("Connect", "link")  # the upload stays while pages change
    tab.press("Retry")
    wait_until(lambda: hanging.met, "the third part")
    assert proxy.count("PUT", "part=1") == 1
    tab.press("Cancel")
    wait_until(lambda: "Uploads" not in site.s3.list_multipart_uploads(Bucket=bucket), "the abort")
    assert site.contents(bucket) == {}


@pytest.mark.timeout(1_200)
def test_upload_of_2_gib_survives_broken_connections(site, proxy, new_tab, tmp_path):
    bucket, path = site.bucket(), sparse_file(tmp_path / "large", 2_048)
    tab = new_tab(proxy.url).log_in(ROOT, at(bucket))
    faults = [
        proxy.add(Fault(cut_upload(MIB), "PUT", ("part=64",), times=2)),
        proxy.add(Fault(swallow, "POST", ("upload=",))),
    ]
    tab.upload(path)
    tab.page.get_by_text("Uploaded:").wait_for(timeout=0)
    tab.see("Uploaded: 1 of 1")
    assert ([each.met for each in faults], proxy.count("PUT", "part=63")) == ([2, 1], 1)
    with path.open("rb") as file:
        assert all(
            chunk == file.read(len(chunk))
            for chunk in site.s3.get_object(Bucket=bucket, Key="large")["Body"].iter_chunks(MIB)
        )
        assert file.read() == b""
