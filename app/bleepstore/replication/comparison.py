"""Compares a version with what a destination has reported about its replica. These functions do no I/O."""

from __future__ import annotations

from typing import Final

from bleepstore.core.encryption.selection import is_md5
from bleepstore.domain.object_lock import Lock
from bleepstore.domain.replicas import stronger_retention
from bleepstore.domain.types import Version
from bleepstore.replication.destination import Found

# Expires and the website redirect are absent, because some services rewrite or omit them.
_COMPARED: Final = ("content-type", "content-encoding", "content-disposition", "content-language", "cache-control")


def metadata_of(version: Version) -> dict[str, str]:
    """Return the headers that a replica must have, by their lower-case names."""
    attributes = version.attributes
    standard = {name.lower(): value for name, value in attributes.headers if name.lower() in _COMPARED}
    return standard | {f"x-amz-meta-{name}": value for name, value in attributes.user_metadata}


def is_replica_of(version: Version, found: Found, *, keeps_etag: bool) -> bool:
    """Return whether `found` can be the version's replica, as opposed to something else with the same id."""
    if version.is_delete_marker or found.is_marker:
        return version.is_delete_marker == found.is_marker
    return found.is_opaque or (
        found.size_bytes == version.size_bytes and (found.etag == version.etag or not keeps_etag)
    )


def defect(version: Version, found: Found) -> str:
    """Name a difference that no request can change in a stored replica, or return "" if there is none."""
    if found.is_opaque:
        return ""
    if version.encryption is not None and not found.is_encrypted:
        return "encryption"
    are_digests = is_md5(version.encryption) and not found.is_encrypted and "-" not in version.etag + found.etag
    if are_digests and found.etag != version.etag:
        return "bytes"
    for name, value in metadata_of(version).items():
        # Each service has its own encoding for text that is not ASCII.
        if (
            value.isascii()
            and "=?" not in value
            and _folded(name, value) != _folded(name, found.metadata.get(name, ""))
        ):
            return name
    return ""


def lacks_retention(version: Version, found: Found, now_ms: int) -> bool:
    """Return whether the version's retention would strengthen the replica's. Requests carry only whole seconds."""
    ours, theirs = (
        lock._replace(until_ms=(lock.until_ms or 0) // 1_000 * 1_000) for lock in (version.lock or Lock(), found.lock)
    )
    return ours.mode is not None and stronger_retention(theirs, ours, now_ms) != theirs


def _folded(name: str, value: str) -> str:
    """Remove what a proxy may change: spaces, and the parameters of a media type."""
    return "".join((value.partition(";")[0].lower() if name == "content-type" else value).split())
