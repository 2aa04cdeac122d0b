"""The dialog that deletes, undeletes, copies, moves and renames objects and folders.

It first says how much the action affects. It then asks for one short step after another, so the server keeps no state,
and closing the dialog stops the work.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Final

import flask

from bleepstore.console import forms
from bleepstore.console.errors import Failure, attempt, reworded
from bleepstore.console.objects import (
    deleting,
    iceberg_tables,
    paths,
    publishing,
    reach,
    selection,
    transfers,
    undeleting,
)
from bleepstore.console.objects.address import Address
from bleepstore.console.objects.progress import Progress
from bleepstore.console.objects.reach import Reach
from bleepstore.console.objects.selection import Selected
from bleepstore.console.pacing import giving_way
from bleepstore.console.pages import done, render

bp = flask.Blueprint("bulk", __name__)

COUNT_MAX: Final = 100_000
EXAMINED_FIRST: Final = 10_000  # objects that the first step checks for becoming public
EXAMINED_STEP: Final = 500  # and each later step

_ACTION: Final = "<any(delete, purge, undelete, copy, move, rename):action>"  # to purge is to delete all versions


class _Question(Exception):
    """The visitor must agree before the step can go on. The button sends `answer` as a field."""

    def __init__(self, answer: str, example: str = "", tables: iceberg_tables.Affected | None = None) -> None:
        self.answer, self.example, self.tables = answer, example, tables


@bp.post(f"/ask/{_ACTION}")
def ask(bucket: str, action: str) -> str:
    items = selection.requested()
    if action == "rename" and len(items) > 1:
        raise Failure("Select one object or folder to rename.")
    selected, can = _selected(bucket, action, items), _reach(bucket, items[0])
    affected = islice(selected, COUNT_MAX)
    if action == "undelete":
        sizes = [each.hidden.size_bytes for each in undeleting.histories(affected) if each.hidden]
    else:
        sizes = list(_sizes(bucket, affected))
    moved_folders = filter(selection.is_folder, items) if action in ("move", "rename") else ()
    covered = items if action == "undelete" else moved_folders
    return render(
        "objects/ask",
        bucket=bucket,
        action=action,
        items=items,
        count=len(sizes),
        size_bytes=None if None in sizes else sum(filter(None, sizes)),
        has_more=next(selected, None) is not None,
        publishes=any(map(can.anonymous.downloads_below, giving_way(covered))),
        can=can,
    )


@bp.post(f"/do/{_ACTION}")
def step(bucket: str, action: str) -> str | flask.Response:
    items, progress = selection.requested(), Progress.requested(action)
    if items == [""] and forms.text("confirmation") != bucket:
        raise Failure("Type the bucket's name to confirm.")
    try:
        with reworded({"NoSuchBucket": f"There is no bucket {forms.text('to_bucket') or bucket}."}):
            has_more = _advance(bucket, items, progress)
    except _Question as question:
        return render("objects/question", progress=progress, question=question)
    except Failure as failure:
        if not (progress.succeeded or progress.failed):
            raise
        return render("objects/progress", progress=progress, obstacle=failure.message)
    if has_more or progress.failed:
        return render("objects/progress", progress=progress, has_more=has_more)
    is_gone = forms.text("from_object") and action != "copy"  # the page of that object would now show an error
    return done(
        progress.summary,
        flask.url_for("browse.folder", bucket=bucket, prefix=paths.parent(items[0]) or None) if is_gone else None,
    )


def _reach(bucket: str, first: str) -> Reach:
    return reach.in_folder(bucket, first if selection.is_folder(first) else paths.parent(first))


def _selected(bucket: str, action: str, items: list[str], after: str = "") -> Iterator[Selected]:
    return (selection.versions if action in ("purge", "undelete") else selection.objects)(bucket, items, after)


def _sizes(bucket: str, selected: Iterator[Selected]) -> Iterator[int | None]:
    """Yield the size of each object that is not known to be gone, or None if the visitor may not read it."""
    for each in selected:
        if each.size_bytes is not None:
            yield each.size_bytes
        elif not isinstance(head := attempt(Address(bucket, each.key).head), Failure):
            yield int(head["content-length"])
        elif head.status != 404:
            yield None


def _advance(bucket: str, items: list[str], progress: Progress) -> bool:
    """Do one step, and return whether more may follow. Raises: Failure, _Question."""
    action = progress.action
    remaining = _selected(bucket, action, items, progress.after)
    if action in ("delete", "purge"):
        _ask_about_tables(bucket, items, progress)
        return deleting.delete_some(bucket, remaining, progress)
    if action == "undelete":
        return undeleting.undelete_some(bucket, remaining, _reach(bucket, items[0]), progress)
    plan, is_cut_short = transfers.Plan.requested(bucket, action, items), False
    if action != "copy":
        _ask_about_tables(bucket, items, progress)
    if not (progress.after or forms.text("merge")) and (folder := plan.first_merged()):
        raise _Question("merge", f"{plan.to_bucket}/{folder}")
    if not forms.text("publish") and publishing.is_possible(bucket, plan.to_bucket, plan.moved):
        # The step handles only examined objects. The first step looks far ahead, to ask before anything has moved.
        ahead = list(islice(remaining, EXAMINED_STEP if progress.after else EXAMINED_FIRST))
        pairs = [(each.key, plan.key_of(each)) for each in ahead]
        if key := publishing.first_published(bucket, plan.to_bucket, pairs, is_copy=action == "copy"):
            raise _Question("publish", f"{plan.to_bucket}/{key}")
        remaining, is_cut_short = iter(ahead), next(remaining, None) is not None
    return transfers.transfer_some(plan, remaining, progress) or is_cut_short


def _ask_about_tables(bucket: str, items: list[str], progress: Progress) -> None:
    if not (progress.after or forms.text("break_tables")) and (tables := iceberg_tables.affected(bucket, items)):
        raise _Question("break_tables", tables=tables)
