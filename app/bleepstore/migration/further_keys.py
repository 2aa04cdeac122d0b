"""Reads the file of `--keys`, which names objects that the source may hide from its listings."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Final

from bleepstore.config import ConfigError
from bleepstore.util.text_files import read_text

_QUOTED: Final = re.compile(r'"((?:[^"]|"")*)"\s*')  # a spreadsheet's cell


def read_further_keys(path: str, buckets: Collection[str]) -> dict[str, list[str]]:
    """Return the keys in a file of BUCKET/KEY lines, by bucket. Raises: ConfigError.

    Blanks after a key are kept, because they can be part of it. A bucket's name never begins with a blank, a quote or
    "#", so those cannot be misread.
    """
    try:
        lines = read_text(path).split("\n")
    except ValueError as error:
        raise ConfigError(f"--keys: {error}") from None
    keys: dict[str, list[str]] = {}
    for number, given in enumerate(lines, 1):
        line = given.lstrip("\ufeff").lstrip()  # files that were joined keep their byte order marks
        if quoted := _QUOTED.fullmatch(line):
            line = quoted[1].replace('""', '"')
        bucket, _, key = line.removeprefix("s3://").removeprefix("/").partition("/")
        if (
            key.startswith("/") and bucket in buckets
        ):  # MinIO would answer for another key, whose copy would get this one
            raise ConfigError(f"--keys: {path}, line {number}: name {key!r} as it is stored, without a leading slash")
        if key.strip() and bucket in buckets:
            keys.setdefault(bucket, []).append(key)
        elif line and not line.startswith("#"):
            raise ConfigError(f"--keys: {path}, line {number}: expected BUCKET/KEY, with a bucket of the source")
    return keys
