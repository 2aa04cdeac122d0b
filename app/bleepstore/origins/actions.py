"""The actions on an attached bucket: scan, take over, detach and discard. Each is safe to interrupt and to repeat."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from bleepstore import runtime
from bleepstore.core import iterate
from bleepstore.core.buckets.crud import delete_bucket
from bleepstore.core.durable_jobs.rounds import Refused
from bleepstore.core.feed.describe import removal_op_id
from bleepstore.domain.config.names import ORIGIN, READ_ONLY
from bleepstore.domain.config.origins import State, findings_of, writes_of
from bleepstore.domain.errors import PreconditionFailed, S3Error
from bleepstore.domain.names import new_op_id
from bleepstore.domain.types import NULL_VERSION, Guard, ListQuery, Removal, Version, VersionQuery
from bleepstore.origins import fill, marks
from bleepstore.origins.access import has_changed, origins_of
from bleepstore.origins.evidence import LateWrites, digest_of_tags, require_copies
from bleepstore.origins.gateway_root import RootAway, require_root, why_vanished, withhold
from bleepstore.origins.rounds import OriginRound
from bleepstore.origins.rows import Rows, is_copy
from bleepstore.origins.scan import Scan
from bleepstore.origins.sources.base import OriginUnavailable, Source, Unreadable
from bleepstore.origins.status import Action, Depth, Problem, Request, ScanResult

COPY_PASSES_MAX: Final = 3  # a row that changes during its copy needs another pass


def scan(round_: OriginRound, request: Request) -> None:
    """Scan the origin or, after the take-over, only count what is left to copy."""
    round_.record(lambda old: old._replace(has_started=True))
    _record_patterns(round_)
    if round_.attachment.is_scanned and request.depth is not Depth.NONE:
        with round_.recording("scan_error"):
            _scan(round_, request)
        if round_.attachment.state is State.INDEXING:
            round_.amend(lambda old: old._replace(state=State.FOLLOWING))
    else:
        if request.accepts_location:
            _check_location(round_, request)
        fill.count_uncopied(round_)
    solved = [each for each in round_.status.unreadable if _is_solved(round_, each)]
    round_.record(lambda old: old._replace(unreadable=tuple(each for each in old.unreadable if each not in solved)))


def take_over(round_: OriginRound, request: Request) -> None:
    if round_.attachment.is_scanned:
        if round_.status.is_suspended(round_.attachment) and request.depth is not Depth.NONE:
            raise Refused(
                "The bucket was restored or imported, and a scan would undo whatever differs from the origin. To keep "
                f"it as it is, add --scan none. Otherwise run `bleepstore admin origin scan {round_.bucket.name}` first."
            )
        round_.amend(lambda old: old)  # no earlier round may commit after the last scan has begun
        try:
            scan(round_, request)
        except OriginUnavailable as error:
            raise Refused(f"{error.reason}. If the origin is gone for good, add --scan none.") from None
        result = round_.status.scan
        if round_.attachment.state is State.INDEXING:
            raise Refused("The first scan has not finished, so the bucket lacks objects.")
        if findings_of(round_.confirm()).held and not request.accepts_skipped:
            raise Refused(
                "Scans have added keys while the origin lacked most of the bucket's objects. To keep the bucket as it "
                f"is, add --accept-skipped. Otherwise run `bleepstore admin origin scan {round_.bucket.name}` first."
            )
        if result is not None and not request.accepts_skipped:
            _check_complete(result)
        _drop_excluded(round_, request)
        if not round_.attachment.location.startswith("/"):  # files have no tags
            rows = iterate.versions_of(round_.store.metadata, round_.bucket.name)
            round_.note(tags_digest=digest_of_tags((each.key, each.tags) for each in runtime.paced(rows)))
        fingerprint = None if result is None else result.fingerprint
        round_.amend(lambda old: old._replace(state=State.TAKEN_OVER, taken_over=fingerprint))
    round_.record(lambda old: old._replace(scan_error=""))
    # Allow clients to write, now that no scan can change the rows any more.
    round_.store.metadata.put_document(round_.confirm().name, READ_ONLY, None, new_op_id())


def detach(round_: OriginRound, request: Request) -> None:
    if round_.attachment.state is State.DETACHED:
        return
    _drop_excluded(round_, request)
    round_.record(lambda old: old._replace(copy_after="", unreadable=()))
    left = fill.count_uncopied(round_)
    for _ in range(COPY_PASSES_MAX):
        if left and not round_.status.unreadable:
            fill.CopyPass(round_).run()
            left = fill.count_uncopied(round_)
    if left:
        raise Refused(
            f"{left:,} of the objects could not be copied, such as {_example(round_.status.unreadable)}. The "
            "server's log names them all. Is the origin mounted, and is it the right one? If it has lost them for "
            "good, delete their null versions here."
        )
    round_.await_cold_tier()
    require_copies(round_)
    if not request.accepts_skipped:
        _check_late_writes(round_)
    round_.amend(lambda old: old._replace(state=State.DETACHED))


def discard(round_: OriginRound, request: Request) -> None:
    """Delete a bucket that has not been taken over."""
    store = round_.store
    query = ListQuery(round_.bucket.name)
    done = 0
    if not round_.attachment.is_scanned:
        raise Refused("The bucket has been taken over in the meantime.")
    if not request.accepts_deletions:
        for row in iterate.entries(store.metadata.list_current, query):
            if is_copy(row):
                raise Refused(
                    "The bucket has copies, which are the last ones if the origin has lost their objects. To delete "
                    "them, add --accept-deletions."
                )
    round_.amend(lambda old: old._replace(state=State.INDEXING))  # so that no client sees a partial listing
    while page := store.metadata.list_current(query).entries:
        rows = Rows(store, round_.confirm(), round_.attachment)
        for outcome in store.metadata.remove_all([rows.removal(row) for row in page]):
            if isinstance(outcome, S3Error) and not isinstance(outcome, PreconditionFailed):
                raise outcome
        done += len(page)
        round_.progress("discarding", done)
    if "/" in round_.attachment.origin:  # or its gateway would find the folder again
        withhold(store, [round_.bucket.name])
    delete_bucket(store, round_.confirm().name)


ACTIONS: Final = {Action.SCAN: scan, Action.TAKE_OVER: take_over, Action.DETACH: detach, Action.DISCARD: discard}


def _scan(round_: OriginRound, request: Request) -> None:
    origins, source = origins_of(round_.store), _source(round_)
    if root := origins.root_of(round_.store, round_.attachment.origin):
        _require_folder(round_, root)
    if root and writes_of(round_.bucket).is_marked:  # its mark tells where the folder has moved with the root
        is_in_place = marks.before_scan(round_, source, request)
        _check_location(round_, request._replace(accepts_location=True))
    else:
        _check_location(round_, request)
        is_in_place = marks.before_scan(round_, source, request)
    Scan(round_, source, request, is_in_place=is_in_place).run()
    if source.settings.writable:
        is_shared = origins.locks.can_expire(round_.store)
        marks.after_scan(round_, source, origins.probes, is_in_place=is_in_place, is_shared=is_shared)


def _require_folder(round_: OriginRound, root: Source) -> None:
    """Stop the writes to a gateway's bucket if the root or the folder is away. Raises: Refused."""
    name = round_.bucket.name
    try:
        reason = "" if require_root(round_.store, root).is_taken(name) else why_vanished(name)
    except RootAway as error:
        reason = error.reason
    if reason:
        round_.note_writes(obstacle=reason)
        raise Refused(reason)


def _source(round_: OriginRound) -> Source:
    return origins_of(round_.store).source(round_.store, round_.attachment.origin)


def _record_patterns(round_: OriginRound) -> None:
    """Store the exclusion patterns in the bucket, for commands and for servers that lack the origin's settings."""
    settings = origins_of(round_.store).settings_of(round_.attachment.origin)
    known = findings_of(round_.bucket)
    if settings is not None and settings.exclude != known.patterns:
        is_searched = known.is_searched and not known.has_excluded_rows  # no scan has examined the hidden rows
        round_.note(patterns=settings.exclude, has_excluded_rows=bool(settings.exclude), is_searched=is_searched)


def _check_location(round_: OriginRound, request: Request) -> None:
    known = round_.attachment
    name = round_.bucket.name
    location = origins_of(round_.store).location(known.origin)
    if location == known.location:
        return
    if not request.accepts_location and round_.store.metadata.list_current(ListQuery(name, limit=1)).entries:
        raise Refused(
            f"The origin {known.origin} was {known.location}, and is now {location}. If that is the same data, run "
            f"`bleepstore admin origin scan {name} --accept-location`."
        )
    round_.amend(lambda old: old._replace(location=location))


def _check_complete(result: ScanResult) -> None:
    if result.skipped:
        raise Refused(
            f"The scan skipped {result.skipped:,} of the origin's objects, such as "
            f"{_example(result.skipped_examples)}. To go on without them, add --accept-skipped."
        )
    if not result.objects:
        raise Refused("The origin is empty. Is it mounted? To take over nothing, add --accept-skipped.")


def _drop_excluded(round_: OriginRound, request: Request) -> None:
    """Remove the hidden rows of excluded names, because an ordinary bucket would serve them."""
    store = round_.store
    bucket = round_.confirm()
    if (screen := origins_of(store).screen(bucket)) is None:
        return
    if not request.accepts_deletions:
        for row in iterate.versions_of(store.metadata, bucket.name):
            if is_copy(row) and screen.hides(row):
                raise Refused(
                    f"The bucket keeps copies of excluded objects, such as {row.key!r}, and can no longer hide them "
                    "afterwards. To delete them, add --accept-deletions. To serve them, stop excluding them."
                )
    for page in iterate.pages(store.metadata.list_versions, VersionQuery(bucket.name)):
        candidates = (_removal(round_, row) for row in page if screen.hides(row))
        removals = [each for each in candidates if each is not None]
        for outcome in store.metadata.remove_all(removals) if removals else ():
            if isinstance(outcome, PreconditionFailed):
                raise Refused("An excluded object was changed while it was being removed. Repeat the command.")
            if isinstance(outcome, S3Error):
                raise outcome
    round_.note(patterns=screen.patterns, has_excluded_rows=False, own_names=())


def _removal(round_: OriginRound, row: Version) -> tuple[Removal, None, str] | None:
    """Return the arguments that remove a null version, or None if it has been replaced."""
    store = round_.store
    bucket = round_.bucket
    newest = row
    if not row.is_current:
        newest = store.metadata.look_up(bucket.name, row.key).version or row
        null = store.metadata.look_up(bucket.name, row.key, NULL_VERSION).version
        if null is None or null.sequence != row.sequence:
            return None
    guard = Guard(bucket.id, bucket.generation, newest.sequence)
    removal = Removal(
        bucket=bucket.name, key=row.key, version_id=NULL_VERSION, marker_id="", owner_id=bucket.owner_id,
        created_ms=store.now_ms(), guard=guard,
    )  # fmt: skip
    return removal, None, removal_op_id(store, bucket, row.key, NULL_VERSION, ORIGIN)


def _check_late_writes(round_: OriginRound) -> None:
    store = round_.store
    patterns = findings_of(round_.confirm()).scanned_without
    try:
        LateWrites(round_, origins_of(store).source_excluding(store, round_.attachment.origin, patterns)).refuse()
    except OriginUnavailable as error:
        raise Refused(
            f"Everything is copied, but the origin cannot be checked for writes since the take-over: {error.reason}. "
            "To detach without that check, add --accept-skipped."
        ) from None


def _is_solved(round_: OriginRound, problem: Problem) -> bool:
    row = round_.store.metadata.look_up(round_.bucket.name, problem.key, NULL_VERSION).version
    if row is None or not row.content.origin_ref:
        return True
    with suppress(Unreadable, OriginUnavailable):
        return not has_changed(_source(round_), row)
    return False


def _example(problems: tuple[Problem, ...]) -> str:
    return f"{problems[0].key!r} ({problems[0].reason.rstrip('.')})" if problems else "those that keep changing"
