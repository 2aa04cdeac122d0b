"""Deletes, copies, moves and renames objects and folders.

The dialog first says how much the action affects. It then asks for one short step after another, so the server keeps no
state, and closing the dialog stops the work.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import groupby, islice
from operator import attrgetter
from typing import Final, NamedTuple
from urllib.parse import unquote

import flask

from bleepstore.console import forms, gateway, xml
from bleepstore.console.buckets.rules import Setting
from bleepstore.console.errors import Failure, attempt
from bleepstore.console.objects import copying, paths, publishing, reach, selection
from bleepstore.console.objects.address import Address
from bleepstore.console.objects.properties import ENCRYPTION
from bleepstore.console.objects.selection import Selected
from bleepstore.console.pages import counted, done, render
from bleepstore.domain.encryption import SSE_KMS

bp = flask.Blueprint("bulk", __name__)

COUNT_MAX: Final = 100_000
STEP_S: Final = 1.0
DELETE_KEYS: Final = 500  # in one step
EXAMINED_FIRST: Final = 10_000  # objects that the first step checks for becoming public
EXAMINED_STEP: Final = 500  # and each later step
PROBLEMS_MAX: Final = 20  # that the dialog lists

_ACTION: Final = "<any(delete, purge, copy, move, rename):action>"  # to purge is to delete all versions
_PAST: Final = {"delete": "Deleted", "purge": "Deleted", "copy": "Copied", "move": "Moved", "rename": "Renamed"}
_IF_ABSENT: Final = {"if-none-match": "*"}


@dataclass(slots=True)
class Progress:
    """What the steps so far have done. The dialog sends it back with the next step."""

    after: str
    succeeded: int
    failed: int
    problems: list[str]

    def fail(self, key: str, message: str) -> None:
        self.failed += 1
        self.problems = [*self.problems, f"{key}: {message}"][:PROBLEMS_MAX]


class Plan(NamedTuple):
    """Where a copy, a move or a rename puts the objects."""

    bucket: str
    to_bucket: str
    moved: dict[str, str]  # the new name of each ticked object or folder
    folders: tuple[str, ...]  # the ticked folders

    def key_of(self, each: Selected) -> str:
        return self.moved[each.item] + each.key[len(each.item) :]


@bp.post(f"/ask/{_ACTION}")
def ask(bucket: str, action: str) -> str:
    items, count, size_bytes = selection.requested(), 0, 0
    if action == "rename" and len(items) > 1:
        raise Failure("Select one object or folder to rename.")
    is_exact = True
    for each in islice(_selected(bucket, action, items), COUNT_MAX):
        size = _size_of(Address(bucket, each.key)) if each.size_bytes is None else each.size_bytes
        count, size_bytes, is_exact = count + 1, size_bytes + (size or 0), is_exact and size is not None
    status = attempt(Setting(bucket, "versioning").read) if action == "delete" else None
    return render(
        "objects/ask",
        bucket=bucket,
        action=action,
        items=items,
        count=count,
        size_bytes=size_bytes if is_exact else None,
        has_more=count == COUNT_MAX,
        versioning=status.findtext("Status", "") if isinstance(status, xml.Element) else None,
        can=reach.in_folder(bucket, paths.parent(items[0])),
    )


@bp.post(f"/do/{_ACTION}")
def step(bucket: str, action: str) -> str | flask.Response:
    items = selection.requested()
    if items == [""] and forms.text("confirmation") != bucket:
        raise Failure("Type the bucket's name to confirm.")
    progress = Progress(
        unquote(forms.exact("after")),
        forms.number("succeeded") or 0,
        forms.number("failed") or 0,
        forms.several("problem")[:PROBLEMS_MAX],
    )
    remaining = _selected(bucket, action, items, progress.after)
    if action in ("delete", "purge"):
        has_more = _delete_some(bucket, remaining, progress)
    else:
        plan, is_cut_short = _plan(bucket, action, items), False
        if not forms.text("publish") and publishing.is_possible(bucket, plan.to_bucket, plan.moved):
            # The step handles only examined objects. The first step looks far ahead, to ask before anything has moved.
            ahead = list(islice(remaining, EXAMINED_STEP if progress.after else EXAMINED_FIRST))
            pairs = [(each.key, plan.key_of(each)) for each in ahead]
            if key := publishing.first_published(bucket, plan.to_bucket, pairs, is_copy=action == "copy"):
                shown = {"action": action, "example": f"{plan.to_bucket}/{key}"}
                return render("objects/publish", progress=progress, summary=_summary(action, progress), **shown)
            remaining, is_cut_short = iter(ahead), next(remaining, None) is not None
        has_more = _transfer_some(action, remaining, plan, progress) or is_cut_short
    summary = _summary(action, progress)
    if has_more or progress.failed:
        return render("objects/progress", progress=progress, summary=summary, has_more=has_more)
    is_gone = forms.text("from_object") and action != "copy"  # the page of that object would now show an error
    return done(
        summary,
        flask.url_for("browse.folder", bucket=bucket, prefix=paths.parent(items[0]) or None) if is_gone else None,
    )


def _summary(action: str, progress: Progress) -> str:
    return f"{_PAST[action]} {counted(progress.succeeded, 'version' if action == 'purge' else 'object')}."


def _selected(bucket: str, action: str, items: list[str], after: str = "") -> Iterator[Selected]:
    return (selection.versions if action == "purge" else selection.objects)(bucket, items, after)


def _size_of(address: Address) -> int | None:
    found = attempt(address.head)
    return None if isinstance(found, Failure) else int(found["content-length"])


def _delete_some(bucket: str, remaining: Iterator[Selected], progress: Progress) -> bool:
    """Delete the next keys, and return whether more may follow. A step never ends among the versions of one key.

    A key's current version goes last, and stays if an older one does. Otherwise a locked version would become current.
    """
    current: list[Selected] = []
    kept: set[str] = set()

    def delete(batch: list[Selected]) -> None:
        problems = list(_delete(bucket, batch))
        progress.succeeded += len(batch) - len(problems)
        for key, message in problems:
            progress.fail(key, message)
            kept.add(key)

    keys = groupby(remaining, attrgetter("key"))
    wanted = (each for _, same in islice(keys, DELETE_KEYS) for each in same)
    while batch := list(islice(wanted, DELETE_KEYS)):
        current += [each for each in batch if each.is_current]
        delete([each for each in batch if not each.is_current])
        progress.after = batch[-1].key
    for key in sorted(kept):
        progress.fail(key, "The current version is kept, so that an older one does not take its place.")
    delete([each for each in current if each.key not in kept])
    return next(keys, None) is not None


def _delete(bucket: str, batch: list[Selected]) -> Iterator[tuple[str, str]]:
    """Yield the key and the reason for each deletion that fails. XML cannot carry every key."""
    if listed := [{"Key": each.key, "VersionId": each.version} for each in batch if each.key.isprintable()]:
        result = gateway.s3(
            "POST", gateway.target(bucket, None, {"delete": ""}), xml.build("Delete", Quiet="true", Object=listed)
        )
        yield from ((each.findtext("Key", ""), each.findtext("Message", "")) for each in result.document.iter("Error"))
    for each in (each for each in batch if not each.key.isprintable()):
        try:
            gateway.s3("DELETE", Address(bucket, each.key, each.version).target())
        except Failure as failure:
            yield each.key, failure.message


def _plan(bucket: str, action: str, items: list[str]) -> Plan:
    """Raises: Failure if the destination is inside the selection."""
    to_bucket = forms.required("to_bucket") if action == "copy" else bucket
    name = forms.exact("new_name").strip("/") if len(items) == 1 else ""
    moved = {}
    for item in items:
        folder = paths.parent(item) if action == "rename" else forms.folder("to_folder")
        moved[item] = folder + (name + "/" * selection.is_folder(item) if name else item[len(paths.parent(item)) :])
    folders = tuple(filter(selection.is_folder, items))
    if to_bucket == bucket and any(new in moved or new.startswith(folders) for new in moved.values()):
        raise Failure("Choose another name, or a folder outside of what you have selected.")
    return Plan(bucket, to_bucket, moved, folders)


def _transfer_some(action: str, remaining: Iterator[Selected], plan: Plan, progress: Progress) -> bool:
    """Copy or rename objects for STEP_S, and return whether more may follow. Nothing is overwritten."""
    until_s, bucket, to_bucket = time.monotonic() + STEP_S, plan.bucket, plan.to_bucket
    dropped = (ENCRYPTION,) if to_bucket != bucket and _has_default_kms_key(to_bucket) else ()
    for each in remaining:
        source, destination = Address(bucket, each.key), Address(to_bucket, plan.key_of(each))
        try:
            # For example, a/a/ moves up, and has a folder a/ of its own.
            if to_bucket == bucket and destination.key.startswith(plan.folders):
                raise Failure(f"{destination.key} would be inside what you have selected.")
            if action == "copy":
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
            progress.fail(each.key, f"{destination.key} already exists." if failure.status == 412 else failure.message)
        progress.after = each.key
        if time.monotonic() >= until_s:
            return True
    return False


def _has_default_kms_key(bucket: str) -> bool:
    """Return whether a bucket defaults to SSE-KMS. A copy must then use that key, so that its permissions apply."""
    found = attempt(Setting(bucket, "encryption").read)
    return isinstance(found, xml.Element) and found.findtext(".//SSEAlgorithm") == SSE_KMS
