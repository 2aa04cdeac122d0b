"""Prints for commands. Stored text is escaped, so that a terminal shows it instead of obeying it."""

from __future__ import annotations

import json
import os
import shlex
import sys


def printable(text: str) -> str:
    """Escape control characters, line breaks and marks of text direction, as Python would."""
    return text if text.isprintable() else "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)


def printable_lines(text: str) -> str:
    return "\n".join(map(printable, text.split("\n")))


def shell_word(text: str) -> str:
    """Quote an argument in printable characters, so that pasting it into a shell gives the same text."""
    if text.isprintable():
        return shlex.quote(text)
    escaped = (chr(byte) if byte < 128 and chr(byte).isalnum() else f"\\{byte:03o}" for byte in os.fsencode(text))
    return f"$'{''.join(escaped)}'"


def printable_json(value: object, indent: int | None = None) -> str:
    """Return JSON in which the letters of all scripts stay readable. `json` alone would leave DEL and C1 controls."""
    return printable_json_text(json.dumps(value, indent=indent, ensure_ascii=False))


def printable_json_text(text: str) -> str:
    """Escape the unprintable characters in the strings of a JSON text."""
    if text.isprintable():
        return text
    return text.translate({ord(each): json.dumps(each)[1:-1] for each in set(text) - {"\n"} if not each.isprintable()})


def print_json(found: object) -> None:
    sys.stdout.write(f"{printable_json(found, indent=2)}\n")


def notify(text: str) -> None:
    """Tell the operator something on standard error. Start-up checks use this, because they run before logging does."""
    sys.stderr.write(f"bleepstore: {text}\n")
