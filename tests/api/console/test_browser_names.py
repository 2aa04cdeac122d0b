"""Names that cannot work are refused, and accents are found however they are written."""

from __future__ import annotations

from unicodedata import normalize
from urllib.parse import quote

import pytest

from tests.api.console.site import ROOT, at

pytestmark = pytest.mark.full

REFUSED = {
    "   ": "spaces",
    "../up": '".." cannot be a name',
    "a/ /b": "spaces",
    ".": '"." cannot',
    "a//b": "single slashes",
}


def file(name):
    return {"name": name, "mimeType": "text/plain", "buffer": b"new"}


def test_unusable_names_are_refused_everywhere(site, new_tab):
    objects = {"a": b"1", "docs/b": b"2"}
    bucket = site.bucket(objects)
    tab = new_tab(site.url).log_in(ROOT)
    for opener, field, button in (
        ("New folder", "Name", "Create"),
        ("Rename", "New name", "Rename"),
        ("Copy", "New name", "Copy"),
        ("Copy", "To folder", "Copy"),
        ("Move", "To folder", "Move"),
    ):
        tab.go(at(bucket))
        tab.press("Select a", "checkbox")
        tab.press(opener)
        for name, reason in REFUSED.items():
            tab.fill({field: name})
            tab.press(button)
            assert reason in tab.page.locator("dialog[open] .problem").text_content(), (opener, field, name)
    tab.go(at(bucket))
    tab.submit("New folder", {"Name": "docs"}, "Create", "This folder already exists.")
    tab.press("Close")
    tab.upload(file("   "))
    tab.see("A name needs more than spaces.")
    assert site.contents(bucket) == objects


@pytest.mark.parametrize("odd", ["..", "  "])
def test_folder_that_has_such_a_name_already_can_be_used_and_renamed(site, new_tab, odd):
    bucket = site.bucket({f"{odd}/a": b"1"})
    tab = new_tab(site.url).log_in(ROOT, at(bucket, prefix=f"{odd}/"))
    tab.upload(file("b"))
    tab.see("Uploaded: 1 of 1")
    assert tab.download("Download a", "link") == b"1"
    tab.press("Select a", "checkbox")
    tab.submit("Copy", {"New name": "c"}, "Copy", "Copied 1 object.")
    tab.go(at(bucket))
    tab.press("Select all", "checkbox")
    tab.submit("Rename", {"New name": "plain"}, "Rename", "Renamed 3 objects.")
    assert list(site.contents(bucket)) == ["plain/a", "plain/b", "plain/c"]


@pytest.mark.parametrize(("stored", "typed"), [("NFD", "NFC"), ("NFC", "NFD")])
def test_search_finds_accents_in_either_form(site, new_tab, stored, typed):
    bucket, key = site.bucket({"ete/resume.txt": b""}), normalize(stored, "Été/Résumé.txt")
    site.s3.put_object(Bucket=bucket, Key=key, Tagging=f"by={quote(normalize(stored, '한글'))}")
    tab = new_tab(site.url).log_in(ROOT)
    for field, text in (("Name", "RÉSUMÉ"), ("Name", "ré*é.txt"), ("Below", "Été"), ("Tag", "by=한글")):
        tab.go(at(bucket, "/search"))
        tab.fill({field: normalize(typed, text)})
        tab.press("Search")
        tab.see("Found 1 of")
        assert tab.names() == [key], field
