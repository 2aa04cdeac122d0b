"""Copies, moves and renames the selected objects. Nothing is overwritten."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

from bleepstore.console import forms, gateway, xml
from bleepstore.console.buckets.rules import Setting
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects import copying, listing, names, paths, selection
from bleepstore.console.objects.address import Address
from bleepstore.console.objects.progress import Progress
from bleepstore.console.objects.properties import ENCRYPTION
from bleepstore.console.objects.selection import Selected
from bleepstore.console.pacing import giving_way
from bleepstore.domain.encryption import SSE_KMS
from bleepstore.domain.names import as_folder

_IF_ABSENT: Final = {"if-none-match": "*"}


class Plan(NamedTuple):
    """Where a copy, a move or a rename puts the objects."""

    bucket: str
    to_bucket: str
    moved: dict[str, str]  # the new name of each ticked object or folder
    folders: tuple[str, ...]  # the ticked folders

    @classmethod
    def requested(cls, bucket: str, action: str, items: list[str]) -> Plan:
        """Raises: Failure if the destination has no usable name, or is inside the selection."""
        to_bucket = forms.required("to_bucket") if action == "copy" else bucket
        name = forms.exact("new_name").strip("/") if len(items) == 1 else ""
        to_folder = as_folder(forms.exact("to_folder").strip("/"))
        names.require_usable(name)
        names.require_usable_in(to_bucket, to_folder)
        moved = {}
        for item in items:
            folder = paths.parent(item) if action == "rename" else to_folder
            moved[item] = folder + (name + "/" * selection.is_folder(item) if name else item[len(paths.parent(item)) :])
        folders = tuple(filter(selection.is_folder, items))
        if to_bucket == bucket and any(new in moved or new.startswith(folders) for new in moved.values()):
            raise Failure("Choose another name, or a folder outside of what you have selected.")
        return cls(bucket, to_bucket, moved, folders)

    def key_of(self, each: Selected) -> str:
        return self.moved[each.item] + each.key[len(each.item) :]

    def first_merged(self) -> str | None:
        """Return the first new name of a ticked folder that another folder has already."""
        wanted = (self.moved[each] for each in giving_way(self.folders))
        return next((each for each in wanted if each and listing.has_objects(self.to_bucket, each)), None)


def transfer_some(plan: Plan, remaining: Iterator[Selected], progress: Progress) -> bool:
    """Copy or rename the next objects, and return whether more may follow."""
    bucket, to_bucket = plan.bucket, plan.to_bucket
    dropped = (ENCRYPTION,) if to_bucket != bucket and _has_default_kms_key(to_bucket) else ()

    def transfer(each: Selected) -> None:
        source, destination = Address(bucket, each.key), Address(to_bucket, plan.key_of(each))
        try:
            # For example, a/a/ moves up, and has a folder a/ of its own.
            if to_bucket == bucket and destination.key.startswith(plan.folders):
                raise Failure(f"{destination.key} would be inside what you have selected.")
            if progress.action == "copy":
                described = {name: value for name, value in source.head().items() if not name.startswith(dropped)}
                copying.copy(source, destination, described, _IF_ABSENT)
            else:
                gateway.s3(
                    "PUT",
                    destination.target("renameObject"),
                    headers={"x-amz-rename-source": source.target(), **_IF_ABSENT},
                )
            progress.succeeded += 1
        except Failure as failure:
            if failure.code == "NoSuchBucket":
                raise
            progress.fail(each.key, _reason(failure, destination.key))

    return progress.work_through(remaining, transfer)


def _reason(failure: Failure, new_key: str) -> str:
    if failure.status == 412:
        return f"{new_key} already exists."
    if "x-amz-object-lock" in failure.message:
        return "This object is locked, and you may not set that lock under its new name."
    return failure.message


def _has_default_kms_key(bucket: str) -> bool:
    """Return whether a bucket defaults to SSE-KMS. A copy must then use that key, so that its permissions apply."""
    found = attempt(Setting(bucket, "encryption").read)
    return isinstance(found, xml.Element) and found.findtext(".//SSEAlgorithm") == SSE_KMS
