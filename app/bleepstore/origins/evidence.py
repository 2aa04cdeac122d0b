"""The checks that a detach must pass before the origin may be deleted (I14). Each check raises Refused."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import closing, suppress
from functools import partial
from typing import Final
from zlib import crc32

from bleepstore import runtime
from bleepstore.core import bodies, iterate
from bleepstore.core.durable_jobs.rounds import Refused
from bleepstore.core.objects.read import open_content
from bleepstore.domain.config.origins import Fingerprint, findings_of
from bleepstore.domain.errors import BlobMissing, DamagedData
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import NULL_VERSION, Tags, Version, VersionQuery
from bleepstore.origins.exclusions import exclusions
from bleepstore.origins.rounds import OriginRound
from bleepstore.origins.rows import has_content, is_ahead, is_key
from bleepstore.origins.scan import REQUESTS_AT_ONCE, including
from bleepstore.origins.sources.base import OriginUnavailable, Source, Unreadable
from bleepstore.origins.sources.entry import Entry
from bleepstore.origins.status import Problem, log_skipped

RETAGGED_MAX: Final = 10_000  # at most this many keys with changed tags are logged
EXAMPLES_MAX: Final = 3

_REMEDY: Final = "Repeat the changes that you need here, and then add --accept-skipped."


def require_copies(round_: OriginRound) -> None:
    """Check that every copied object can still be opened, in case a disk has lost one."""
    store = round_.store
    rules = rules_of(round_.confirm())
    done = 0

    def check(row: Version) -> None:
        try:
            bodies.close(open_content(store, row, 0, 1))
        except BlobMissing, DamagedData:
            now = store.metadata.look_up(row.bucket, row.key, NULL_VERSION).version
            if now is not None and now.content.blob == row.content.blob:
                raise Refused(
                    f"The copy of {row.key!r} is lost or damaged. Run `bleepstore fsck` to find all such objects, and "
                    "upload them again from the origin. With versioning, also delete their null versions."
                ) from None

    for page in iterate.pages(store.metadata.list_versions, VersionQuery(round_.bucket.name)):
        copies = [each for each in page if each.content.blob and not each.encryption and rules.has_origins_date(each)]
        runtime.gather([partial(check, each) for each in copies], REQUESTS_AT_ONCE)
        done += len(page)
        round_.progress("checking", done)


def digest_of_tags(objects: Iterable[tuple[str, Tags]]) -> int:
    """Return a checksum of the objects' keys and tags, which does not depend on their order."""
    return sum(crc32(ascii((key, sorted(map(tuple, tags)))).encode()) for key, tags in objects if tags)


class LateWrites:
    """Finds out whether a client has gone on writing to the origin since the take-over (I18)."""

    def __init__(self, round_: OriginRound, source: Source) -> None:
        self._round = round_
        self._source = source
        self._now_ms = round_.store.now_ms()
        self._listed = Fingerprint()
        self._tags_digest = 0
        self._changed = 0
        self._changed_example = ""
        self._retagged: list[str] = []

    def refuse(self) -> None:
        """Raise Refused if the origin has changed since the take-over, or OriginUnavailable if it cannot be checked."""
        known = self._round.attachment.taken_over
        if known is None:
            raise OriginUnavailable("the bucket was taken over without a scan, so there is nothing to compare with")
        self._read_origin(known)
        if self._changed or self._listed.digest != known.digest:
            newer = (
                f" {self._changed:,} of its objects are newer, such as {self._changed_example!r}, and the server's log "
                "names them all."
            )
            raise Refused(
                f"Everything is copied, but the origin has changed since the take-over.{newer if self._changed else ''}"
                " To find objects that were deleted, renamed or added with old dates, compare both sides, for example "
                f"with `rclone check`. {_REMEDY}"
            )
        # If the origin's tags are unchanged since the take-over, this store's clients have caused the differences.
        if self._retagged and self._tags_digest != findings_of(self._round.confirm()).tags_digest:
            for key in self._retagged:
                log_skipped(self._round.bucket, Problem.of(key, "its tags were changed here or in the origin"))
            examples = ", ".join(map(repr, sorted(self._retagged)[:EXAMPLES_MAX]))
            raise Refused(
                "Everything is copied, but the origin's tags have changed since the take-over. The server's log names "
                f"the objects whose tags differ, such as {examples}. Your clients may have changed some of them here. "
                f"{_REMEDY}"
            )

    def _read_origin(self, known: Fingerprint) -> None:
        excluded = exclusions(self._source.settings.exclude)
        count = 0
        with closing(self._source.pages()) as pages:
            for page in pages:
                entries = [each for each in page if not excluded.matched(each.key)]
                self._listed = including(self._listed, entries, self._now_ms)
                self._check_page(entries, known)
                count += len(page)
                self._round.progress("listing", count)

    def _check_page(self, entries: Sequence[Entry], known: Fingerprint) -> None:
        questions = []
        for entry in entries:
            if entry.modified_ms > known.newest_ms and not is_ahead(entry, self._now_ms):
                self._report(entry.key, "it was written after the take-over")
            elif not entry.obstacle and self._source.attributes_of(entry.key) is None and is_key(entry.key):
                questions.append(partial(self._compare, entry))
        runtime.gather(questions, REQUESTS_AT_ONCE)

    def _compare(self, entry: Entry) -> None:
        """Compare the headers and tags, whose changes a listing may not show (I15)."""
        with suppress(Unreadable):
            if (found := self._source.describe(entry.key)) is None:
                return
            self._tags_digest += digest_of_tags([(entry.key, found.tags)])
            bucket = self._round.bucket
            row = self._round.store.metadata.look_up(bucket.name, entry.key, NULL_VERSION).version
            if row is None or not (rules_of(bucket).has_origins_date(row) and has_content(row, found.entry)):
                return  # a client here has replaced or deleted it
            ours, theirs = row.attributes, found.attributes
            if (ours.headers, ours.user_metadata) != (theirs.headers, theirs.user_metadata):
                self._report(entry.key, "its metadata was changed after the take-over")
            elif sorted(row.tags) != sorted(found.tags) and len(self._retagged) < RETAGGED_MAX:
                self._retagged.append(entry.key)

    def _report(self, key: str, reason: str) -> None:
        problem = Problem.of(key, reason)
        log_skipped(self._round.bucket, problem)
        self._changed += 1
        self._changed_example = self._changed_example or problem.key
