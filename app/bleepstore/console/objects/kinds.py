"""Decides from an object's name and content type how the console shows it."""

from __future__ import annotations

import mimetypes
import re
from typing import Final

_TYPES: Final = {
    **mimetypes.MimeTypes().types_map[True],  # Python's own table, which is the same on every machine
    **dict.fromkeys((".conf", ".go", ".ini", ".js", ".log", ".rs", ".sh", ".sql", ".toml", ".xml", ".yaml", ".yml"), "text/plain"),
    ".flac": "audio/flac", ".m4a": "audio/mp4", ".ogg": "audio/ogg", ".webp": "image/webp", ".md": "text/markdown",
    ".jsonl": "application/json", ".ndjson": "application/json", ".parquet": "application/vnd.apache.parquet",
}  # fmt: skip
_KINDS: Final = {
    "application/json": "json",
    "application/pdf": "pdf",
    "application/vnd.apache.parquet": "parquet",
    "application/xml": "text",
    "text/csv": "csv",
    "text/markdown": "markdown",
    "text/tab-separated-values": "csv",
}
_FAMILY: Final = re.compile(r"(image|audio|video|text)/[a-z0-9.+-]+")
_ICONS: Final = {
    "image": "image", "audio": "music", "video": "film", "csv": "table", "parquet": "table", "json": "braces", "": "file",
}  # fmt: skip

MEDIA: Final = ("image", "audio", "video", "pdf")  # the kinds that the browser renders itself


def classify(key: str, stored_type: str = "") -> tuple[str, str]:
    """Return an object's kind, which is "" if it has no preview, and the content type of that kind.

    The name comes first, because many clients store every object as application/octet-stream.
    """
    suffix = "." + key.lower().removesuffix(".gz").rpartition(".")[2]
    for content_type in (_TYPES.get(suffix, ""), stored_type.partition(";")[0].strip().lower()):
        if content_type in _KINDS:
            return _KINDS[content_type], content_type
        if family := _FAMILY.fullmatch(content_type):
            return family[1], content_type
    return "", ""


def icon(key: str) -> str:
    return _ICONS.get(classify(key)[0], "file-text")
