"""Chooses a file's content type from the last suffix of its name."""

from __future__ import annotations

from mimetypes import MimeTypes
from typing import Final

from bleepstore.domain.types import Attributes

_OFFICE: Final = "application/vnd.openxmlformats-officedocument."
_OPEN_DOCUMENT: Final = "application/vnd.oasis.opendocument."

# Python's built-in table is the same on every machine. We add common types that some versions lack or name differently.
_TYPES: Final = MimeTypes().types_map[True] | {
    ".7z": "application/x-7z-compressed", ".bz2": "application/x-bzip2", ".gz": "application/gzip",
    ".rar": "application/vnd.rar", ".tgz": "application/gzip", ".xz": "application/x-xz", ".zst": "application/zstd",
    ".docx": f"{_OFFICE}wordprocessingml.document", ".pptx": f"{_OFFICE}presentationml.presentation",
    ".xlsx": f"{_OFFICE}spreadsheetml.sheet", ".odp": f"{_OPEN_DOCUMENT}presentation",
    ".ods": f"{_OPEN_DOCUMENT}spreadsheet", ".odt": f"{_OPEN_DOCUMENT}text", ".epub": "application/epub+zip",
    ".js": "text/javascript", ".mjs": "text/javascript", ".markdown": "text/markdown", ".md": "text/markdown",
    ".rst": "text/x-rst", ".rtf": "text/rtf", ".yaml": "application/yaml", ".yml": "application/yaml",
    ".flac": "audio/flac", ".m4a": "audio/mp4", ".ogg": "audio/ogg", ".wav": "audio/x-wav", ".webp": "image/webp",
    ".avi": "video/x-msvideo", ".m4v": "video/x-m4v", ".mkv": "video/matroska", ".ogv": "video/ogg",
    ".otf": "font/otf", ".ttf": "font/ttf", ".woff": "font/woff", ".woff2": "font/woff2",
    ".parquet": "application/vnd.apache.parquet",
}  # fmt: skip
_ATTRIBUTES: Final = {suffix: Attributes((("Content-Type", kind),)) for suffix, kind in _TYPES.items()}
_UNKNOWN: Final = Attributes((("Content-Type", "application/octet-stream"),))


def attributes_for(key: str) -> Attributes:
    """Return a file's Content-Type. There is never a Content-Encoding, which would make clients decompress it."""
    return _ATTRIBUTES.get(key[key.rfind(".") :].lower(), _UNKNOWN)


def is_media(key: str) -> bool:
    """Return whether the name is that of a picture, a sound, a film or a formatted document."""
    kind = _TYPES.get(key[key.rfind(".") :].lower(), "")
    return kind.startswith(("image/", "audio/", "video/", "font/", "application/pdf", "application/vnd."))
