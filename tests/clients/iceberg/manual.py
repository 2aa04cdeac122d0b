"""Reads the code blocks of the manual's page, so that the tests run them as they are printed."""

from __future__ import annotations

import re
from textwrap import dedent

from tests import ROOT

PAGE = ROOT / "docs/connect/iceberg.md"


def blocks(heading: str, language: str) -> list[str]:
    """Return the code blocks in one language between a heading and the next."""
    section = re.search(rf"^##+ {re.escape(heading)}\n(.*?)(?=^##+ |\Z)", PAGE.read_text(), re.DOTALL | re.MULTILINE)
    assert section, f"{PAGE} has no section {heading!r}"
    found = re.findall(rf"```{language}\n(.*?)\n *```", section[1], re.DOTALL)
    assert found, f"the section {heading!r} has no block of {language}"
    return [dedent(each) for each in found]


def statements(block: str) -> list[str]:
    """Split a block of SQL at the semicolons that end its lines."""
    return [each.strip() for each in re.split(r";$", block, flags=re.MULTILINE) if each.strip()]
