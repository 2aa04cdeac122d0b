"""Reads the commands of docs/operate/growing.md, so that tests run them as they are printed."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping

from tests import ROOT

PAGE = ROOT / "docs/operate/growing.md"

Block = list[list[str]]  # the words of each command


def recipe(heading: str, replacements: Mapping[str, object]) -> list[Block]:
    """Return the shell blocks of a section. `replacements` maps example paths and addresses to real ones."""
    section = re.search(rf"^#+ {re.escape(heading)}\n(.*?)(?=^#+ |\Z)", PAGE.read_text(), re.DOTALL | re.MULTILINE)
    assert section, f"{PAGE} has no section {heading!r}"
    text = section[1].replace("\\\n", " ")
    if replacements:
        text = re.sub("|".join(map(re.escape, replacements)), lambda found: str(replacements[found[0]]), text)
    blocks = re.findall(r"```sh\n(.*?)\n *```", text, re.DOTALL)
    return [[shlex.split(line) for line in block.splitlines()] for block in blocks]
