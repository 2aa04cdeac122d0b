"""The trash in Chromium."""

from __future__ import annotations

import pytest

from tests.api.console.history import BEFORE, delete, moment, remove_by_force, with_trash
from tests.api.console.site import ROOT, at

pytestmark = pytest.mark.full


def confirm_restore(tab):
    tab.see("To bring back")
    tab.see("A preview changes nothing")
    tab.press("Restore")
    tab.press("Continue")
    tab.see("The restore is complete")


def test_bucket_that_was_removed_by_force_is_back_in_three_clicks(start_site, new_tab):
    site = start_site()
    tab = new_tab(site.url).log_in(ROOT, at(site.bucket(BEFORE, name="photos"), "/settings"))
    tab.press("Trash", "link")
    tab.press("Turn on")
    tab.see("keeps its entries for 7d")
    remove_by_force(site, "photos")

    tab.go("/")
    tab.press("Restore photos")
    tab.see("The settings of photos were deleted with it")
    confirm_restore(tab)
    assert site.contents("photos") == BEFORE
    tab.press("Open the folder", "link")
    tab.see("teammate")


def test_deleted_subfolder_is_chosen_restored_and_emptied_with_the_keyboard(site, new_tab):
    bucket = with_trash(site)
    delete(site, bucket, ["team/sub/gone", "team/same", "teammate"])
    moment()
    tab = new_tab(site.url, keyboard_only=True).log_in(ROOT, at(bucket, prefix="team/"))
    tab.press("Trash", "link")
    tab.press("sub/", "link")
    tab.see(f"Trash of {bucket}/team/sub/")
    tab.press("Restore")
    tab.press("Preview")
    confirm_restore(tab)
    assert site.contents(bucket) == {"team/changed": b"old", "team/sub/gone": b"gone"}

    tab.press(f"Trash of {bucket}", "link")
    tab.press("Empty")
    tab.see("1 version with 4 B")
    tab.press("Empty")
    tab.see("Deleted 1 version")
    tab.see("No entries match")
    tab.press("Trash", "link")
    tab.see("teammate")
