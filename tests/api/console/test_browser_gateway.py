"""A gateway and writable origins in Chromium."""

from __future__ import annotations

import shutil

import pytest

from tests.api.console.buttons import CHANGES, buttons
from tests.api.console.site import ROOT, ConsoleServer, at, settings
from tests.api.origins.services import new_bucket, started
from tests.support.origins import Attached, files_in, with_origins, writable, write_files

pytestmark = pytest.mark.full

MARKUP = "<img src=x onerror=alert(1)>"


@pytest.fixture
def root(tmp_path):
    return write_files(tmp_path / "root", {"photos/a.txt": b"first", f"{MARKUP}/a": b"x"})


@pytest.fixture
def site(start_server, root, tmp_path):
    old = write_files(tmp_path / "old", {})
    origins = with_origins(files=writable(root, gateway=True), nas=writable(tmp_path / "nas"), old=old)
    server = start_server(environ=origins | settings(tmp_path))
    Attached(server, "photos").run("scan")
    return ConsoleServer(server)


def test_a_gateways_bucket_from_creation_to_deletion(site, new_tab, root, tmp_path):
    tab = new_tab(site.url).log_in(ROOT)
    assert not {"Read-only", 'name="versioning"', 'name="lock"'} & {*tab.page.content().split()}
    tab.submit("Create bucket", {"Name": "new"}, "Create", "Nothing here yet")
    tab.upload(write_files(tmp_path / "up", {"a.txt": b"ours"}) / "a.txt")
    tab.find("a.txt", "link").wait_for()
    tab.submit("New folder", {"Name": "folder"}, "Create", "Created the folder")
    site.client().bulk("new", "copy", "a.txt", to_bucket="new", to_folder="folder")
    assert files_in(root / "new") == {"a.txt": b"ours", "folder/a.txt": b"ours"}
    assert buttons(tab, at("new"), at("new", "/object", key="a.txt")) & CHANGES == CHANGES - {"Move", "Rename"}
    tab.submit("Edit metadata", {"Content type": "text/csv"}, "Save", "Saved")
    assert Attached(site.server, "new").head("a.txt")["ContentType"] == "text/csv"

    assert not buttons(tab, at("new", "/settings/lifecycle"))
    assert buttons(tab, at("new", "/settings")).isdisjoint({"Save quota", "Save encryption", "Enable Object Lock"})
    tab.see("It cannot have versioning")
    tab.submit("Empty bucket", {"Type the bucket's name to confirm": "new"}, "Delete", "Deleted 3")
    tab.go(at("new", "/settings"))
    tab.submit("Delete bucket", {}, "Delete bucket", "Deleted the bucket")
    assert not (root / "new").exists()


def test_the_origin_pages_show_problems_and_offer_only_what_can_work(site, new_tab, root):
    tab = new_tab(site.url).log_in(ROOT, "/origins")
    tab.see(MARKUP)
    assert tab.page.locator("select[name=origin] option").all_text_contents() == ["old", "nas"]
    tab.submit("Attach writable origin", {"New bucket": "shared"}, "Attach", "Clients' changes go to the origin")
    assert "Delete bucket" not in buttons(tab, at("shared", "/settings"))

    photos = Attached(site.server, "photos")
    write_files(next((root / "photos/.bleepstore").iterdir()), {"1-1+2-2+theirs+key": b"displaced"})
    photos.run("scan")
    tab.go(at("photos", "/origin"))
    tab.see("Kept files")
    assert not any(tab.find(each).count() for each in ("Take over", "Discard"))
    tab.submit("Options", {"Pause between scans": "60"}, "Save", "Saved the")
    shutil.rmtree(root / "photos")
    photos.refusal("scan")
    tab.go(at("photos", "/origin"))
    tab.see("Failing")
    tab.submit("Discard", {}, "Discard", "This bucket is gone")


def test_uploads_and_copies_work_where_the_origin_ignores_conditions(start_server, tmp_path):
    with started("garage", tmp_path) as service, (origin := new_bucket("garage", service)).proxy:
        entry = origin.origin({"writable": True, "tags": False})
        server = start_server(environ=with_origins(old=entry) | settings(tmp_path))
        Attached(server, "through").attach("old").run("scan")
        client = ConsoleServer(server).client()
        path, headers = at("through", "/upload", key="a"), {"X-CSRF-Token": client.csrf}
        answers = [client.request("PUT", path, data=each, headers=headers) for each in (b"first", b"second")]
        assert [each.status_code for each in answers] == [200, 412]
        client.bulk("through", "copy", "a", to_bucket="through", new_name="b")
        assert (origin.get("a"), origin.get("b")) == (b"first", b"first")
