"""Makes the newest version of a deleted object current again, by removing its delete markers or by copying it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import groupby
from operator import attrgetter
from typing import Final, NamedTuple

from bleepstore.console import gateway
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects import copying
from bleepstore.console.objects.address import Address
from bleepstore.console.objects.progress import Progress
from bleepstore.console.objects.reach import Reach
from bleepstore.console.objects.selection import Selected
from bleepstore.domain.types import NULL_VERSION
from bleepstore.s3.access.annotations import DIRECTIVE

MARKERS_MAX: Final = 100  # that are removed from one object; with more, its version is copied

_NOT_ALLOWED: Final = (
    "Undeleting needs s3:DeleteObjectVersion, or the rights to copy the newest version with its tags and encryption."
)


class History(NamedTuple):
    key: str
    markers: list[str]  # the ids of the delete markers above `newest`, but only one more than MARKERS_MAX
    newest: Selected | None  # None if only delete markers are left
    has_older_null: bool  # a version below `newest` was stored without versioning

    @property
    def hidden(self) -> Selected | None:
        """The version to bring back, if the object is deleted."""
        return self.newest if self.markers else None


def histories(versions: Iterable[Selected]) -> Iterator[History]:
    """Yield the history of each key in a listing of versions, also of those that are not deleted."""
    for key, own in groupby(versions, attrgetter("key")):
        markers, newest, has_older_null = list[str](), None, False
        for each in own:
            if newest is None and not each.is_delete_marker:
                newest = each
            elif newest is None and len(markers) <= MARKERS_MAX:
                markers.append(each.version or NULL_VERSION)
            elif each.version == NULL_VERSION and not each.is_delete_marker:
                has_older_null = True
        yield History(key, markers, newest, has_older_null)


def undelete_some(bucket: str, remaining: Iterator[Selected], can: Reach, progress: Progress) -> bool:
    """Undelete the next objects, and return whether more may follow."""

    def act(history: History) -> None:
        if history.hidden is None:
            return
        try:
            undelete(bucket, history, can)
            progress.succeeded += 1
        except Failure as failure:
            progress.fail(history.key, failure.message)

    return progress.work_through(histories(remaining), act)


def undelete(bucket: str, history: History, can: Reach) -> None:
    """Bring an object back. This never replaces what someone has written in the meantime. Raises: Failure."""
    if history.newest is None:
        raise Failure("No version of this object is left.", 404)
    if not history.markers:
        raise Failure("This object exists again. Reload the page.", 409)
    address = Address(bucket, history.key)
    if can.might("s3:DeleteObjectVersion") and _remove(address, history.markers):
        return
    if can.is_suspended and history.has_older_null:
        raise Failure(
            "Versioning is suspended, so a copy of the newest version would replace an older one. "
            "Ask someone who has s3:DeleteObjectVersion.",
            409,
        )
    _copy(address._replace(version=history.newest.version), can)


def _remove(address: Address, markers: list[str]) -> bool:
    """Remove the delete markers, the current one last, and return whether that was possible."""
    # Another client's write could reuse the id "null" at any moment, and must not be deleted.
    if NULL_VERSION in markers or len(markers) > MARKERS_MAX:
        return False
    for marker in reversed(markers):
        removed = attempt(gateway.s3, "DELETE", address._replace(version=marker).target())
        if isinstance(removed, Failure):
            if removed.status != 403:
                raise removed
            return False
    return True


def _copy(source: Address, can: Reach) -> None:
    """Tags and encryption are never left out, because policies may rely on them to keep others from reading."""
    keeps_annotations = can.might("s3:GetObjectAnnotation") and can.might("s3:PutObjectAnnotation")
    headers = {"if-none-match": "*", DIRECTIVE: None if keeps_annotations else "EXCLUDE"}
    try:
        copying.copy(source, source._replace(version=None), source.head(), headers)
    except Failure as failure:
        if failure.status == 412:
            raise Failure("Someone has stored a new object with this name, which is kept.", 409) from None
        if failure.status == 403 and failure.code in ("", "AccessDenied"):
            raise Failure(_NOT_ALLOWED, 403) from None
        raise
