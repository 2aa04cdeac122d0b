"""Turns help texts, which are written for a terminal, into Markdown."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterable, Sequence

from bleepstore.config import all_settings

LINE_MAX = 120
GENERATED = "<!-- `make docs` generates this page from the code. Do not edit it. -->"

_SETTINGS = frozenset(all_settings())
# Words to set as code: flags, patterns, paths, URLs, addresses, and names with a dot or an underscore.
_CODE = re.compile(r"--[a-z].*|-|/.+|:PORT|.*(\*|://|\w/[\w{]|[a-z]\.[a-z]{2}|[A-Z]\.[a-z]|\w_\w|\w:[\w[]).*")
_WORD = re.compile(r"`[^`]+`|[^\s`]+")
_PUNCTUATION = re.compile(r"(\(?)(.*?)([.,;:)]*)")


def anchor(heading: str) -> str:
    """Return the anchor that GitHub gives to a heading."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-")


def sentence(text: str, settings_page: str) -> str:
    """Return a help text as a sentence. The names of settings become links to `settings_page`."""

    def marked(match: re.Match[str]) -> str:
        parts = _PUNCTUATION.fullmatch(match[0])
        assert parts is not None
        before, word, after = parts.groups()
        if word in _SETTINGS:
            word = f"[`{word}`]({settings_page}#{anchor(word)})"
        elif not word.startswith("`") and _CODE.fullmatch(word):
            word = f"`{word}`"
        return before + word + after

    text = _WORD.sub(marked, text)
    return text[0].upper() + text[1:] + ("" if text.endswith(".") else ".")


def wrapped(text: str, indent: str = "") -> str:
    return textwrap.fill(text, LINE_MAX, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = ["| " + " | ".join(cell.replace("|", r"\|") for cell in row) + " |" for row in (header, *rows)]
    return "\n".join([lines[0], "|---" * len(header) + "|", *lines[1:]])


def document(title: str, blocks: Iterable[str]) -> str:
    return "\n\n".join([f"# {title}", GENERATED, *filter(None, blocks)]) + "\n"
