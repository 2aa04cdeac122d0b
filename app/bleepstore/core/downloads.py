"""What this process's downloads are reading. `gc/holds.py` keeps the sweep away from it."""

from __future__ import annotations

from itertools import count
from typing import Final
from weakref import WeakValueDictionary

from bleepstore.domain.types import BlobRef, GarbageKind

HOLD_MAX_S: Final = 24 * 3_600


class Hold:
    """What a download is reading: a blob, the parts of an upload, or both. The hold ends with its last reference."""

    __slots__ = ("__weakref__", "blob", "since_s", "upload_id")

    def __init__(self, since_s: float, blob: BlobRef | None, upload_id: str | None) -> None:
        self.since_s, self.blob, self.upload_id = since_s, blob, upload_id


class Downloads:
    """The holds of this process's downloads."""

    def __init__(self) -> None:
        self._holds = WeakValueDictionary[int, Hold]()
        self._numbers = count()

    def hold(self, now_s: float, blob: BlobRef | None, upload_id: str | None) -> Hold:
        hold = self._holds[next(self._numbers)] = Hold(now_s, blob, upload_id)
        return hold

    def held(self, now_s: float, age_min_s: float) -> list[tuple[GarbageKind, str]]:
        """Return what the downloads that began at least `age_min_s` ago are reading."""
        holds = [each for ref in self._holds.valuerefs() if (each := ref())]
        long = [each for each in holds if age_min_s <= now_s - each.since_s < HOLD_MAX_S]
        found = {(GarbageKind.BLOB, str(each.blob)) for each in long if each.blob}
        return sorted(found | {(GarbageKind.MANIFEST, each.upload_id) for each in long if each.upload_id})
