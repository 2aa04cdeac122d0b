"""Past folders, rewinds and forks in Chromium."""

from __future__ import annotations

from datetime import datetime, timedelta

import pytest

from tests.api.console.buttons import CHANGES, buttons
from tests.api.console.history import AFTER, BEFORE, REWOUND, damaged, execute, holding_jobs, unfinished_fork
from tests.api.console.site import ROOT, at, unique

pytestmark = pytest.mark.full


def confirm(tab, button, outcome, agreement="Continue"):
    tab.press(button)
    tab.press(agreement)
    tab.see(outcome)


def test_folder_is_viewed_in_the_visitors_zone_rewound_and_put_back(site, new_tab):
    bucket, then = damaged(site, step_ms=1_000)
    local = f"{datetime.fromisoformat(then) + timedelta(hours=9):%Y-%m-%dT%H:%M:%S}"
    tab = new_tab(site.url, timezone_id="Asia/Tokyo").log_in(ROOT, at(bucket, prefix="team/"))
    tab.press("History", "link")
    tab.see("Time zone: Asia/Tokyo")
    tab.fill({"View as of": local.removesuffix(":00")})
    tab.press("Show")
    tab.see(f"{local[11:]} GMT+9")
    assert tab.page.get_by_label("View as of").input_value() == local.removesuffix(":00")
    assert tab.download("Download changed", "link") == b"old"
    tab.press("sub", "link")
    tab.press("gone", "link")
    tab.see("This is the object as of")
    assert tab.download("Download", "link") == b"gone"
    assert [each.strip() for each in tab.page.locator("main button:visible").all_text_contents()] == ["Share"]
    tab.press("team", "link")

    tab.submit("Rewind to this time", {}, "Preview", "To keep")
    tab.press("Delete newer objects", "switch")
    tab.see("To delete")
    tab.see("team/later/added")
    assert site.contents(bucket) == AFTER
    confirm(tab, "Rewind", "The rewind is complete")
    assert site.contents(bucket) == REWOUND
    tab.press("Undo")
    confirm(tab, "Rewind", "The rewind is complete")
    assert site.contents(bucket) == AFTER


def test_frozen_fork_is_made_marked_and_thawed_with_the_keyboard(site, new_tab):
    (bucket, then), target = damaged(site), unique("a-fork")
    tab = new_tab(site.url, keyboard_only=True).log_in(ROOT, at(bucket, "/past", time=then))
    tab.press("Fork")
    tab.fill({"New bucket": target})
    tab.page.get_by_label("Read-only").press("Space")
    tab.press("Fork")
    tab.see("The fork is ready")
    tab.press("Open the fork", "link")
    tab.see(f"is a frozen fork of {bucket}")
    assert site.contents(target) == BEFORE
    tab.go("/")
    assert "Frozen" in tab.page.locator("tr", has_text=target).text_content()
    pages = at(target, "/settings"), at(target, "/object", key="teammate"), at(target)
    assert not buttons(tab, *pages) & {*CHANGES, "Empty bucket"}
    confirm(tab, "Thaw", "is now writable")
    assert buttons(tab, *pages) >= CHANGES


def test_job_is_cancelled_and_an_unfinished_fork_discarded(start_site, new_tab):
    site = start_site()
    tab = new_tab(site.url).log_in(ROOT, at(site.bucket(BEFORE, name="photos")))
    with holding_jobs(site):  # `press` would wait for the job
        tab.press("Fork")
        tab.fill({"New bucket": "trial"})
        tab.find("Fork").click()
        tab.see("Checked 0 keys so far")
        for total, text in ((4, "0 of 4 keys"), ("NULL", "Checked 0 keys")):
            execute(site, f"UPDATE notes SET body = json_set(body, '$.total', {total}) WHERE name LIKE 'history/job/%'")
            tab.see(text)
        tab.find("Stop the job").click()
        tab.find("Stop the job").click()
        tab.see("Stopping")
    tab.see("Nothing has been changed")

    unfinished_fork(site, "photos", "trial")
    tab.press("Buckets", "link")
    tab.see("Unfinished")
    tab.press("trial", "link")
    tab.see("This fork is unfinished")
    confirm(tab, "Discard", "The fork is gone", "Discard")
    assert [each["Name"] for each in site.s3.list_buckets()["Buckets"]] == ["photos"]
