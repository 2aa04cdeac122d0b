"""Provides text to a program in the ways that users do: as files in various encodings, or through a pipe."""

from __future__ import annotations

import codecs
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

ENCODED: dict[str, Callable[[str], bytes]] = {
    "plain": str.encode,
    "no-last-line-end": lambda text: text.rstrip("\n").encode(),
    "empty-lines": lambda text: f"\n  \n{text}\n\n".encode(),
    "notepad": lambda text: f"\n{text}".replace("\n", "\r\n").encode("utf-8-sig"),
    "powershell": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "utf-16-be": lambda text: codecs.BOM_UTF16_BE + text.encode("utf-16-be"),
    "utf-16-without-mark": lambda text: text.encode("utf-16-le"),
}
WAYS = (*ENCODED, "pipe")


@contextmanager
def saved_as(way: str, text: str, path: Path) -> Iterator[str]:
    """Yield a path from which the text can be read. For a pipe, the path is like the one from a shell's `<(…)`."""
    if way != "pipe":
        path.write_bytes(ENCODED[way](text))
        yield str(path)
        return
    reading, writing = os.pipe()
    with open(reading, "rb"):
        with open(writing, "wb") as pipe:
            pipe.write(text.encode())
        yield f"/dev/fd/{reading}"
