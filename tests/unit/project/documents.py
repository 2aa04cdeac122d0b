"""Finds the pages of the manual that the product points to."""

from __future__ import annotations

import re
from pathlib import Path

from tests import ROOT

SOURCES = ("app/**/*.py", "helm/**/*.yaml", "helm/**/*.txt", "helm/**/*.tpl", "*.yaml", "Dockerfile")


def named_pages() -> list[tuple[Path, str, str]]:
    """Return the source, the page and the anchor (or "") for each page that a message, alert or comment names."""
    named = [
        (source, page, section)
        for pattern in SOURCES
        for source in ROOT.glob(pattern)
        for page, section in re.findall(r"\b((?:docs|specs)/[\w/-]+\.md)(?:#([\w-]+))?", source.read_text())
    ]
    assert len(named) > 100, "the search has missed most of them"
    return named
