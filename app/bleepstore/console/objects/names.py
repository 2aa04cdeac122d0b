"""Refuses new names that S3 would store, but that cannot be seen, opened through a URL or saved as a file."""

from __future__ import annotations

from bleepstore.console.errors import Failure
from bleepstore.console.objects import listing, paths


def require_usable(name: str) -> None:
    """Check a name, which may have folders in it. Raises: Failure."""
    if problem := _problem(name):
        raise Failure(problem)


def require_usable_in(bucket: str, key: str) -> None:
    """Check the key of an object or a folder, except for the folders that exist already. Raises: Failure."""
    if _problem(key):
        folders = reversed(paths.ancestors(f"{key}name"))  # a folder is among them itself
        existing = next((each for each in folders if listing.has_objects(bucket, each)), "")
        require_usable(key.removeprefix(existing))


def _problem(name: str) -> str:
    for part in name.removesuffix("/").split("/") if name else ():
        if not part:
            return "Write a path inside the bucket with single slashes, such as photos/2026."
        if part.isspace():
            return "A name needs more than spaces."
        if part in (".", ".."):
            return f'"{part}" cannot be a name, because links and file systems take it for another folder.'
    return ""
