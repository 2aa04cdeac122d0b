"""Browsing, searching, previews, sharing and versions in Chromium."""

from __future__ import annotations

import io
import subprocess
import wave
import zipfile

import pytest
import requests

from tests.api.console.tour import PICTURE
from tests.support.components import require, require_python
from tests.support.waiting import wait_until

pytestmark = pytest.mark.full

RECORD_VIDEO = """async () => {
    const canvas = document.createElement("canvas"), pen = canvas.getContext("2d"), pieces = [];
    const recorder = new MediaRecorder(canvas.captureStream(), {mimeType: "video/webm"});
    const painting = setInterval(() => pen.fillRect(0, 0, 9, 9), 20);
    recorder.ondataavailable = ({data}) => data.size && pieces.push(data) === 3 && recorder.stop();
    recorder.start(100);
    await new Promise(resolve => recorder.onstop = resolve);
    clearInterval(painting);
    return [...new Uint8Array(await new Blob(pieces).arrayBuffer())];
}"""


def test_browse_and_organise(site, visit):
    tab, bucket = visit({"team/a.txt": b"one", "team/docs/b.txt": b"two", "team/docs/c.txt": b"three"})
    tab.press("docs", "link")
    assert (tab.names(), tab.page.url.partition("?")[2]) == (["b.txt", "c.txt"], "prefix=team/docs/")
    tab.press("team", "link")
    tab.page.go_back()
    tab.see("b.txt")
    tab.page.go_forward()
    assert tab.download("Download a.txt", "link") == b"one"
    tab.press("Select all", "checkbox")
    assert zipfile.ZipFile(io.BytesIO(tab.download("ZIP", "button"))).namelist() == list(site.contents(bucket))
    tab.submit("New folder", {"Name": "new"}, "Create", "Created the folder")
    tab.press("Select a.txt", "checkbox")
    tab.submit("Copy", {"To folder": "team/new"}, "Copy", "Copied 1 object.")
    tab.press("Select docs", "checkbox")
    tab.submit("Rename", {"New name": "papers"}, "Rename", "Renamed 2 objects.")
    assert tab.names() == ["new", "papers", "a.txt"]
    tab.press("Select papers", "checkbox")
    tab.press("Select a.txt", "checkbox")
    tab.press("Delete")
    tab.see("3 objects with 11 B")
    assert len(site.contents(bucket)) == 5
    tab.press("Delete")
    tab.see("Deleted 3 objects.")
    assert site.contents(bucket) == {"team/new/": b"", "team/new/a.txt": b"one"}


def test_search_collects_all_slices_and_sorts_them(visit):
    tab, _ = visit({f"team/{n % 3}/log-{n}.txt": bytes(n) for n in range(120)} | {"team/other": b""})
    tab.fill({"Search": "log"})
    tab.page.keyboard.press("Enter")
    tab.see("Found 120 of 121 objects.")
    tab.press("Size")
    tab.press("Size")
    assert tab.names() == [f"team/{n % 3}/log-{n}.txt" for n in reversed(range(120))]
    tab.fill({"Size at least": "huge"})
    tab.press("Search")
    tab.see("Size at least must be a whole number")


def test_previews_of_text_and_tables(visit):
    parquet = io.BytesIO()
    require_python("pyarrow.parquet", "pyarrow").write_table(
        require_python("pyarrow", "pyarrow").table({"n": [4711]}), parquet
    )
    objects = {
        "a.txt": ("<b>plain</b>", "pre", "<b>plain</b>"),
        "a.json": ('{"n":1}', "pre", '{\n  "n": 1\n}'),
        "a.md": ("# Title", "h1", "Title"),
        "a.parquet": (parquet.getvalue(), "td", "4711"),
        "a.csv": ("city;n\nOslo;20\nRome;22\n", "td", "Oslo"),
    }
    tab, _ = visit({f"team/{name}": body for name, (body, _, _) in objects.items()})
    for name, (_, element, text) in objects.items():
        if name != "a.txt":
            tab.press("team", "link")
        tab.press(name, "link")
        assert tab.page.frame_locator("iframe").locator(element).first.text_content() == text
    for query, outcome in (
        ("SELECT SUM(CAST(n AS INT)) FROM S3Object", "42"),
        ("SELECT nowhere FROM S3Object", "nowhere"),
    ):
        tab.fill({"S3 Select query": query})
        tab.press("Run")
        tab.preview(outcome)


def test_previews_of_media(site, visit):
    sound = io.BytesIO()
    with wave.open(sound, "wb") as writer:
        writer.setparams((1, 1, 8000, 0, "NONE", ""))
        writer.writeframes(bytes(16000))
    tab, bucket = visit({"team/a.svg": PICTURE, "team/a.wav": sound.getvalue()})
    site.s3.put_object(Bucket=bucket, Key="team/a.webm", Body=bytes(tab.page.evaluate(RECORD_VIDEO)))
    site.s3.put_object(Bucket=bucket, Key="team/a.pdf", Body=tab.page.pdf())
    for name, proof in (("a.svg", "naturalWidth == 900"), ("a.wav", "duration == 2"), ("a.webm", "videoWidth == 300")):
        tab.press(name, "link")
        tab.until(f"document.querySelector('.viewer > *').{proof}")
        tab.press("team", "link")
    tab.press("a.pdf", "link")
    browser = tab.page.context.browser.new_browser_cdp_session()
    wait_until(
        lambda: any(
            each["type"] in ("iframe", "webview") and each["url"].startswith("chrome-extension:")
            for each in browser.send("Target.getTargets")["targetInfos"]
        ),
        "the PDF viewer",
    )


def test_temporary_link(visit, tmp_path):
    tab, _ = visit({"team/it's $HOME.txt": b"shared"})
    tab.press("it's $HOME.txt", "link")
    tab.submit("Share", {}, "Create link", "Anyone with this link")
    assert "X-Amz-Expires=86400" in tab.snippet("URL")
    assert requests.get(tab.snippet("URL")).content == b"shared"
    assert tab.find("QR code of the link", "img").is_visible()
    require("curl")
    subprocess.run(tab.snippet("curl"), shell=True, check=True, cwd=tmp_path)
    assert (tmp_path / "it's $HOME.txt").read_bytes() == b"shared"


def test_versions_are_undeleted_and_restored(site, visit):
    tab, bucket = visit({"team/a.txt": b"first"}, versioned=True)
    site.s3.put_object(Bucket=bucket, Key="team/a.txt", Body=b"second")
    site.s3.delete_object(Bucket=bucket, Key="team/a.txt")
    tab.press("Show deleted", "link")
    tab.press("Undelete a.txt")
    tab.see("The object is back.")
    assert site.contents(bucket) == {"team/a.txt": b"second"}
    tab.press("a.txt", "link")
    tab.submit("Restore", {}, "Continue", "Restored the version.")
    tab.preview("first")
    assert len(site.s3.list_object_versions(Bucket=bucket)["Versions"]) == 3


def test_tags_metadata_and_locks(site, visit):
    tab, bucket = visit({"team/a": b"1"}, ObjectLockEnabledForBucket=True)
    tab.keyboard_only = False  # how a date is typed depends on the locale
    tab.press("a", "link")
    tab.submit("Edit tags", {"Name": "state", "Value": "final"}, "Save", "Saved the tags.")
    tab.submit("Edit metadata", {"Name": "By", "Value": "ann"}, "Save", "Saved the metadata.")
    tab.submit("Edit retention", {"Mode": "Governance", "Until": "2099-01-02"}, "Save", "Saved the retention.")
    tab.press("Legal hold", "switch")
    tab.see("The legal hold is on.")
    stored = site.s3.head_object(Bucket=bucket, Key="team/a")
    assert (stored["Metadata"], stored["ObjectLockLegalHoldStatus"]) == ({"by": "ann"}, "ON")
    assert str(stored["ObjectLockRetainUntilDate"].date()) == "2099-01-02"
    assert site.s3.get_object_tagging(Bucket=bucket, Key="team/a")["TagSet"] == [{"Key": "state", "Value": "final"}]
