"""Reads user-supplied text from files and pipes. Accepts byte order marks, UTF-16 and any line endings."""

from __future__ import annotations

import errno
import io
import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from json import detect_encoding
from typing import Any, Final

from bleepstore.util.syscalls import reopenable_file

TEXT_MAX_BYTES: Final = 64 << 20
SECRET_MAX_BYTES: Final = 64 << 10


class TypedNumber(int):
    """An integer from a YAML file that also keeps its original spelling. `str(number)` returns that spelling.

    The value alone is not enough to recover the text, because YAML reads 0123 as 83 and 12:30 as 750.
    """

    text: str

    @classmethod
    def of(cls, value: int, text: str) -> TypedNumber:
        number = cls(value)
        number.text = text
        return number

    def __str__(self) -> str:
        return self.text

    __repr__ = __str__


def read_text(path: str, max_bytes: int = TEXT_MAX_BYTES) -> str:
    """Return the text of a file or pipe, with all line endings converted to "\\n".

    Raises: ValueError, whose message includes the path.
    """
    try:
        return with_newlines(decoded(read_bytes(path, max_bytes)))
    except OSError as error:
        raise ValueError(f"cannot read {path}: {error.strerror}") from None
    except ValueError as error:
        raise ValueError(f"cannot read {path}: {error}") from None


def read_secret(path: str, *, keeps_blanks: bool = False) -> str:
    """Return the secret in a file or pipe, without surrounding whitespace. Raises: ValueError.

    Pass `keeps_blanks=True` for a secret that may begin or end with a space. Only blank lines and the final newline are
    then removed.
    """
    text = read_text(path, SECRET_MAX_BYTES)
    if not text.strip():
        raise ValueError(f"{path} is empty")
    return "\n".join(filter(str.strip, text.split("\n"))) if keeps_blanks else text.strip()


def read_bytes(path: str, max_bytes: int = TEXT_MAX_BYTES) -> bytes:
    """Return the content of a file or pipe. Raises: OSError if it cannot be read or is larger than `max_bytes`.

    A file is read on every call. A pipe can be read only once, so its content is cached for this process and its forks.
    """
    status = os.stat(path)
    data = _read(path, max_bytes) if stat.S_ISREG(status.st_mode) else _read_once(path, status.st_dev, status.st_ino)
    if len(data) > max_bytes:
        raise OSError(errno.EFBIG, f"it is over {max_bytes} bytes", path)
    return data


def decoded(data: bytes) -> str:
    """Decode a file's content and drop its byte order mark. Raises: ValueError, with the line number of the error."""
    encoding = detect_encoding(data)
    try:
        return data.decode(encoding)
    except UnicodeDecodeError as error:
        line = error.object[: error.start].decode(error.encoding, "replace").count("\n") + 1
        name = encoding.removesuffix("-sig").upper()
        raise ValueError(f"line {line} is not {name} text; save the file as UTF-8") from None


def with_newlines(text: str) -> str:
    return text.replace("\r\n", "\n").replace("\r", "\n")


def text_stream(file: Any) -> io.TextIOWrapper:
    """Wrap a binary file in a text stream for reading line by line. Line endings are not translated.

    Invalid UTF-8 bytes become surrogates, as in file names. Closing the stream closes `file`.
    """
    buffered = file if hasattr(file, "peek") else io.BufferedReader(file)
    return io.TextIOWrapper(buffered, detect_encoding(buffered.peek(4)), "surrogateescape", newline="\n")


@contextmanager
def plain_path(path: str) -> Iterator[str]:
    """Yield the path of a UTF-8 file with the same text as `path`, for libraries that accept only paths.

    A pipe, or a file in another encoding, is copied to a private file, in memory if possible. Raises: OSError.
    """
    data = read_bytes(path)
    if os.path.isfile(path) and detect_encoding(data) == "utf-8":
        yield path
        return
    with reopenable_file("text") as (copy, copy_path):
        copy.write(data.decode(detect_encoding(data), "replace").encode())
        copy.flush()
        yield copy_path


def position(text: str, index: int) -> str:
    """Return a position such as "line 3, column 7".

    Error messages use it instead of quoting text that may be secret.
    """
    line, column = text.count("\n", 0, index) + 1, index - text.rfind("\n", 0, index)
    return f"line {line}, column {column}"


def _read(path: str, max_bytes: int) -> bytes:
    with open(path, "rb") as file:
        return file.read(max_bytes + 1)


@cache
def _read_once(path: str, *_identity: int) -> bytes:
    """Read a pipe and cache its content, because a pipe can be read only once.

    Different pipes can have the same path, such as /dev/fd/63. The pipe's device and inode (`_identity`) are therefore
    part of the cache key.
    """
    return _read(path, TEXT_MAX_BYTES)
