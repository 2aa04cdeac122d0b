"""Origins in Chromium."""

from __future__ import annotations

import pytest

from tests.api.console.buttons import CHANGES, buttons
from tests.api.console.site import ROOT, ConsoleServer, action_on, at, settings
from tests.support.jobs import allow
from tests.support.origins import Attached, with_origins, write_files

pytestmark = pytest.mark.full

FILES = {"a.txt": b"first", "b/c.txt": b"second"}
MARKUP = "<img src=x onerror=alert(1)>"


@pytest.fixture
def site(start_server, tmp_path):
    origins = with_origins(nas=write_files(tmp_path / "nas", FILES), usb=tmp_path / "usb")
    return ConsoleServer(start_server(environ=origins | settings(tmp_path)))


def test_origin_from_attach_to_detach(site, new_tab, tmp_path):
    (tmp_path / "nas" / MARKUP).symlink_to("a.txt")
    tab, photos = new_tab(site.url, keyboard_only=True).log_in(ROOT), Attached(site.server, "photos")
    pages = at("photos", "/object", key="a.txt"), at("photos")
    tab.press("Origins", "link")
    tab.submit("Attach origin", {"Origin": "nas", "New bucket": "photos", "Pause between scans": "0"}, "Attach", MARKUP)
    tab.see("The bucket is read-only")
    assert photos.status()["scan_every_s"] == 0
    tab.press("Buckets", "link")
    tab.see("Read-only")
    assert not buttons(tab, at("photos", "/settings"), *pages) & {*CHANGES, "Empty bucket"}
    tab.see("This bucket is read-only")

    tab.press("Origin", "link")
    tab.submit("Options", {"Copy objects": "When they are read", "Pause between scans": ""}, "Save", "Saved the")
    assert (photos.status()["copy"], photos.status()["scan_every_s"]) == ("on-read", None)
    tab.submit("Take over", {}, "Take over", "The last request failed: The scan skipped 1")
    tab.press("Take over")
    tab.page.locator("dialog[open]").get_by_label("Accept skipped").check()
    tab.press("Take over")
    tab.see("The bucket is writable")
    photos.wait_for(lambda status: not status["pending"])  # its end reloads the page, which would close a dialog
    assert buttons(tab, *pages) >= CHANGES
    tab.press("Origin", "link")
    tab.submit("Detach", {}, "Detach", "no longer needs its origin")
    (tmp_path / "nas").rename(tmp_path / "gone")
    photos.assert_serves(FILES)


def test_page_follows_a_failing_first_scan_and_discards_the_bucket(site, new_tab, tmp_path):
    tab = new_tab(site.url).log_in(ROOT, "/origins")
    tab.submit("Attach origin", {"Origin": "usb", "New bucket": "photos"}, "Attach", "Cannot scan")
    tab.press("photos", "link")
    tab.see("This bucket is being indexed")
    tab.press("Origin", "link")
    write_files(tmp_path / "new", FILES).rename(tmp_path / "usb")
    tab.find("Take over").wait_for()
    tab.submit("Discard", {}, "Discard", "This bucket is gone")
    assert site.client().post(at("photos", "/origin/options"), origin="usb", copy="all").status_code == 404
    assert site.s3.list_buckets()["Buckets"] == []


def test_stale_options_keep_the_newer_ones(site):
    photos, client = Attached(site.server, "photos").attach("nas"), site.client()
    stale = action_on(client.get(at("photos", "/origin")), "origin/options")
    photos.call("PUT", origin="nas", scan_every_s=3_600)
    fresh = action_on(client.get(at("photos", "/origin")), "origin/options")
    assert [client.post(each, copy="never").status_code for each in (stale, fresh)] == [409, 204]


def test_bucket_says_why_it_cannot_have_a_trash(site):
    Attached(site.server, "photos").attach("nas")
    for view in ("/settings/trash", "/trash"):
        page = site.client().get(at("photos", view)).text
        assert ("with an origin cannot have a trash" in page, "hx-post" in page) == (True, False)


def test_the_file_list_says_that_scans_fail(site, new_tab, tmp_path):
    photos, user = Attached(site.server, "photos").attach("nas"), site.client(site.user(allow("s3:*", "*")))
    assert "out of date" not in user.get(at("photos")).text
    (tmp_path / "nas").rename(tmp_path / "gone")
    assert photos.refusal("scan")

    new_tab(site.url).log_in(ROOT, at("photos")).see("The page Origin says why")
    folder = user.get(at("photos")).text
    assert "out of date" in folder
    assert str(tmp_path) not in folder


def test_pages_offer_only_what_the_visitor_may_do(site, new_tab):
    Attached(site.server, "photos").attach("nas")
    watcher = site.user(allow("admin:GetBucketOrigin", "*"))
    tab = new_tab(site.url).log_in(watcher)
    assert buttons(tab, "/origins", at("photos", "/origin")) == set()
    tab.see("Following")
    assert site.client(watcher).post(at("photos", "/origin/discard")).status_code == 403
    user = site.client(site.user(allow("s3:*", "*")))
    assert [user.get(path).status_code for path in ("/origins", at("photos", "/origin"))] == [403, 403]
    folder = user.get(at("photos")).text
    assert "This bucket is read-only" in folder
    assert "/origin" not in folder
