"""The reader for text that people hand in: with byte order marks, in UTF-16, with any line ends, or through a pipe."""

from __future__ import annotations

import codecs
import errno
import io
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any, Final

TEXT_MAX_BYTES: Final = 64 << 20
SECRET_MAX_BYTES: Final = 64 << 10

# Longer marks first, because the mark of UTF-32 begins with that of UTF-16.
_MARKS = (
    (codecs.BOM_UTF8, "utf-8-sig"),
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)


class TypedNumber(int):
    """A whole number from a YAML file that keeps its text, because YAML reads 0123 as 83 and 12:30 as 750."""

    text: str

    @classmethod
    def of(cls, value: int, text: str) -> TypedNumber:
        made = cls(value)
        made.text = text
        return made

    def __str__(self) -> str:
        return self.text

    __repr__ = __str__


def read_text(path: str, max_bytes: int = TEXT_MAX_BYTES) -> str:
    """Return the text of a file or pipe, with "\\n" for every line end. Raises: ValueError, which names the path."""
    try:
        return with_newlines(decoded(read_bytes(path, max_bytes)))
    except OSError as error:
        raise ValueError(f"cannot read {path}: {error.strerror}") from None
    except ValueError as error:
        raise ValueError(f"cannot read {path}: {error}") from None


def read_secret(path: str, *, keeps_blanks: bool = False) -> str:
    """Return the secret in a file or pipe, without the empty lines and blanks around it. Raises: ValueError.

    `keeps_blanks` is for secrets that may begin or end with a blank.
    """
    text = read_text(path, SECRET_MAX_BYTES)
    if not text.strip():
        raise ValueError(f"{path} is empty")
    return "\n".join(filter(str.strip, text.split("\n"))) if keeps_blanks else text.strip()


def read_bytes(path: str, max_bytes: int = TEXT_MAX_BYTES) -> bytes:
    """Return the content of a file or pipe. Raises: OSError, also if there are more than `max_bytes`.

    A file is read each time. A pipe gives its content only once, so this process and those that it forks remember it.
    """
    status = os.stat(path)
    data = _read(path, max_bytes) if stat.S_ISREG(status.st_mode) else _read_once(path, status.st_dev, status.st_ino)
    if len(data) > max_bytes:
        raise OSError(errno.EFBIG, f"it is over {max_bytes} bytes", path)
    return data


def decoded(data: bytes) -> str:
    """Return the text of a file without its byte order mark. Raises: ValueError, with advice."""
    encoding = _encoding(data)
    try:
        return data.decode(encoding)
    except UnicodeDecodeError as error:
        line = error.object[: error.start].decode(error.encoding, "replace").count("\n") + 1
        name = encoding.removesuffix("-sig").upper()
        raise ValueError(f"line {line} is not {name} text; save the file as UTF-8") from None


def with_newlines(text: str) -> str:
    return text.replace("\r\n", "\n").replace("\r", "\n")


def text_stream(file: Any) -> io.TextIOWrapper:
    """Return the text of a binary file, for what is read line by line. Line ends stay as they are.

    Bytes that are not UTF-8 become surrogates, as in file names. Closing the result closes `file`.
    """
    buffered = file if hasattr(file, "peek") else io.BufferedReader(file)
    return io.TextIOWrapper(buffered, _encoding(buffered.peek(4)), "surrogateescape", newline="\n")


@contextmanager
def plain_path(path: str) -> Iterator[str]:
    """Give the path of a UTF-8 file with the text of `path`, for libraries that only take paths. Raises: OSError.

    A pipe or a file in another encoding is copied to a file without a name, in memory where the system allows it.
    """
    data = read_bytes(path)
    if os.path.isfile(path) and _encoding(data) == "utf-8":
        yield path
        return
    from tempfile import TemporaryFile

    with open(os.memfd_create("text"), "w+b") if hasattr(os, "memfd_create") else TemporaryFile() as copy:
        copy.write(data.decode(_encoding(data), "replace").encode())
        copy.seek(0)
        yield f"/dev/fd/{copy.fileno()}"


def position(text: str, index: int) -> str:
    """Return "line 3, column 7" for a character of a text. Messages name this and not the text, which may be secret."""
    line, column = text.count("\n", 0, index) + 1, index - text.rfind("\n", 0, index)
    return f"line {line}, column {column}"


def _read(path: str, max_bytes: int) -> bytes:
    with open(path, "rb") as file:
        return file.read(max_bytes + 1)


@cache
def _read_once(path: str, *_identity: int) -> bytes:
    """`_identity` tells apart the pipes that had the same path, such as /dev/fd/63."""
    return _read(path, TEXT_MAX_BYTES)


def _encoding(start: bytes) -> str:
    encoding = next((name for mark, name in _MARKS if start.startswith(mark)), "utf-8")
    if encoding == "utf-8" and b"\0" in start[:2]:  # UTF-16 without a mark; our formats begin with an ASCII character
        return "utf-16-be" if start.startswith(b"\0") else "utf-16-le"
    return encoding
