"""Finds the buttons that the console's pages offer."""

from __future__ import annotations

CHANGES = {"Upload files", "Upload folder", "New folder", "Move", "Rename", "Delete", "Edit tags", "Edit metadata"}


def buttons(tab, *paths):
    found = set()
    for path in paths:
        tab.go(path)
        found |= {each.strip() for each in tab.page.locator("main button").all_text_contents()}
    return found
