"""Makes a bucket's rows equal to its origin. Nothing changes until the whole listing has been read and checked (I16).

A scan keeps no cursor. After a kill, the next one lists again, and finds that the rows it has written already match.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, suppress
from functools import partial
from itertools import islice
from typing import Final, NamedTuple
from zlib import crc32

from bleepstore import runtime
from bleepstore.core import iterate
from bleepstore.domain.config.origins import Fingerprint, State, findings_of
from bleepstore.domain.errors import PreconditionFailed, S3Error, SlowDown
from bleepstore.domain.names import KEY_MAX_BYTES
from bleepstore.domain.types import Content, ListQuery, NewVersion, Version
from bleepstore.metadata.base import BlobCondemned, attempts_at
from bleepstore.origins import marks
from bleepstore.origins.access import origins_of
from bleepstore.origins.exclusions import is_dot_file, is_export, may_be_export
from bleepstore.origins.listing import SortedListing
from bleepstore.origins.rounds import OriginRound
from bleepstore.origins.rows import Rows, describe, has_content, is_ahead, is_copy, is_key
from bleepstore.origins.sources.base import Description, Source, Unreadable
from bleepstore.origins.sources.entry import Entry
from bleepstore.origins.status import EXAMPLES_MAX, Depth, Problem, Request, ScanResult, log, log_skipped
from bleepstore.origins.tallies import Excluded, Missing

BATCH_KEYS: Final = 500
REQUESTS_AT_ONCE: Final = 16
OWN_FILE: Final = "it is a BleepStore backup or export, which only `include_backups: true` serves"


Described = tuple[Version | None, Description | None]  # a row, and the present state of its object


class Pair(NamedTuple):
    key: str
    entry: Entry | None
    row: Version | None


class Scan:
    def __init__(self, round_: OriginRound, source: Source, request: Request, *, is_in_place: bool) -> None:
        """If a writable origin `is_in_place`, clients are writing to it."""
        self._is_in_place = is_in_place
        self._began_ms = round_.store.now_ms()
        self._round = round_
        self._source = source
        self._request = request
        self._store = round_.store
        self._known = findings_of(round_.confirm())
        self._listing = SortedListing(origins_of(self._store).scratch_dir)
        self._counts = Counter[str]()
        self._skipped: list[Problem] = []
        self._fingerprint = Fingerprint()
        self._excluded = Excluded(source.settings, self._known)
        self._missing = Missing(self._known)
        self._is_searched = self._known.is_searched and not source.settings.include_backups
        self._is_held = False
        self._dot_file = ""
        self._last_skipped: Problem | None = None

    def run(self) -> None:
        """Scan, and record the result. Raises: Refused, OriginUnavailable, and the errors of the metadata."""
        counts = self._counts
        began_s = self._store.monotonic()
        round_ = self._round
        with closing(self._listing):
            self._list()
            self._compare()
            listing_ms = round((self._store.monotonic() - began_s) * 1_000)
            round_.record(lambda old: old._replace(listing_ms=listing_ms))
            doubt = self._missing.doubt(round_.bucket, counts["objects"], is_in_place=self._is_in_place)
            doubt = None if self._request.accepts_deletions else doubt
            self._is_held = doubt is not None
            held = self._missing.sample(adds_keys=bool(counts["new"])) if doubt else self._known.held
            # Store what to hide and hold back before any row changes (I17).
            round_.note(**self._excluded.findings(), is_searched=self._is_searched, held=held)
            if counts["different"]:
                self._update()
        round_.note(
            **self._excluded.findings(),
            is_searched=not self._source.settings.include_backups,
            held=held if doubt else (),
            dot_file=self._dot_file,
            scanned_without=self._source.settings.exclude,
        )
        self._record_result()
        if doubt:
            if self._source.settings.writable:
                round_.note_writes(obstacle=doubt.message)
            raise doubt

    def _record_result(self) -> None:
        counts = self._counts
        result = ScanResult(
            finished_ms=self._store.now_ms(), objects=counts["objects"], added=counts["added"],
            changed=counts["changed"], removed=counts["removed"], skipped=counts["skipped"],
            skipped_examples=tuple(self._skipped), fingerprint=self._fingerprint,
        )  # fmt: skip
        self._round.record(
            lambda old: old._replace(
                scan=result,
                scan_error=old.scan_error if self._is_held else "",
                uncopied=counts["uncopied"],
                uncopied_bytes=counts["uncopied_bytes"],
            )
        )
        if changes := {name: counts[name] for name in ("added", "changed", "removed") if counts[name]}:
            log.info("origin.scanned", extra={"bucket": self._round.bucket.name, **changes})

    def _list(self) -> None:
        with closing(self._source.pages()) as pages:
            for page in pages:
                entries = self._excluded.unmatched(page)
                self._listing.add([each for each in entries if self._is_valid(each.key)])
                self._fingerprint = including(self._fingerprint, entries, self._store.now_ms())
                self._counts["listed"] += len(entries)
                self._round.progress("listing", self._counts["listed"])

    def _is_valid(self, key: str) -> bool:
        is_valid = is_key(key)
        if not is_valid:
            self._skip(key, f"its name is not 1 to {KEY_MAX_BYTES} bytes of UTF-8")
        return is_valid

    def _compare(self) -> None:
        counts = self._counts
        rows = self._rows()
        for pair in self._pairs("comparing"):
            key, entry, row = pair
            counts["different"] += self._differs(rows, pair)
            if name := self._excluded.covering(key):
                if row is not None:
                    self._excluded.count_row(name, 1)
                if entry is not None:
                    self._skip(name, OWN_FILE)
                continue
            if row is not None:
                self._count(row.content, row.size_bytes, 1)
            is_served = row or (entry and not entry.obstacle)
            if is_served and not self._dot_file and is_dot_file(key):
                self._dot_file = key
            if entry is None:
                assert row is not None
                self._missing.add(row)
            elif entry.obstacle and not _is_copy_of(row, entry):
                self._skip(key, entry.obstacle)
            elif row is None:
                counts["new"] += 1

    def _update(self) -> None:
        different = filter(partial(self._differs, self._rows()), self._pairs("indexing"))
        while batch := list(islice(different, BATCH_KEYS)):
            if self._is_in_place:
                runtime.gather([partial(self._update_locked, each) for each in batch], REQUESTS_AT_ONCE)
            else:
                self._update_all(batch)

    def _update_locked(self, pair: Pair) -> None:
        """Update a key that a client may have changed since the listing, or may be changing now."""
        bucket = self._round.bucket
        with suppress(SlowDown), origins_of(self._store).locks.locked(self._store, bucket, pair.key):
            row = self._store.metadata.look_up(bucket.name, pair.key).version
            if (row and row.sequence) == (pair.row and pair.row.sequence):  # otherwise, a request has just indexed it
                self._update_all([pair._replace(row=row)])

    def _update_all(self, batch: Sequence[Pair]) -> None:
        look_up = partial(self._store.metadata.look_up, self._round.bucket.name)
        for _ in attempts_at("the bucket's objects"):
            conflicts = set(self._commit(batch))
            batch = [each._replace(row=look_up(each.key).version) for each in batch if each.key in conflicts]
            if not batch:
                break

    def _differs(self, rows: Rows, pair: Pair) -> bool:
        key, entry, row = pair
        if self._excluded.covering(key):
            return row is not None and not is_copy(row) and not self._is_held
        if self._is_in_place and row is not None and self._began_ms < row.modified_ms <= self._store.now_ms():
            return False  # a client has written it since the listing began
        if entry is None or entry.obstacle:
            return entry is None and not self._is_held
        if row is None or not rows.matches(row, entry):
            return True
        if not self._is_searched and may_be_export(self._source, entry):
            return True
        return self._request.depth is Depth.FULL and self._source.attributes_of(key) is None

    def _commit(self, batch: Sequence[Pair]) -> list[str]:
        """Bring some rows up to date. Return the keys whose commits met a concurrent change."""
        described = self._describe_all(batch)
        metadata = self._store.metadata
        rows = self._rows()
        gone = [row for row, found in described if row and not found and not self._is_held]
        fresh = []
        for row, found in runtime.paced(described):
            publication = rows.publication(found, row, self._source) if found else None
            if publication and not self._is_held_back(row, publication[0]):
                fresh.append((row, publication))
        if self._is_in_place and (gone or fresh):
            marks.require_in_place(self._round.bucket, self._source)
        removed = metadata.remove_all([rows.removal(row) for row in gone])
        published = metadata.publish_each([new for _, new in fresh])
        conflicts = []
        for row, result in zip(gone, removed, strict=True):
            if not self._count_commit(result, row, None):
                conflicts.append(row.key)
        for (row, (version, _)), outcome in zip(fresh, published, strict=True):
            if not self._count_commit(outcome, row, version):
                conflicts.append(version.key)
        return conflicts

    def _is_held_back(self, row: Version | None, new: NewVersion) -> bool:
        return self._is_held and row is not None and is_copy(row) and new.content != row.content

    def _describe_all(self, batch: Sequence[Pair]) -> list[Described]:
        """Pair each row with its object's current state. A listing alone never replaces or removes a row."""
        described: list[Described | None] = []
        questions: list[Callable[[], Described | None]] = []
        for key, entry, row in batch:
            if self._excluded.covering(key):
                described.append((row, None) if row and not is_copy(row) else None)
                continue
            is_new = entry is not None and row is None and not self._is_in_place
            attributes = self._source.attributes_of(key) if is_new else None
            if entry is None or attributes is None:
                questions.append(partial(self._ask, key, entry, row))
            elif may_be_export(self._source, entry):
                questions.append(partial(self._examine, None, Description(entry, attributes)))
            else:
                described.append((None, Description(entry, attributes)))
        return list(filter(None, described + runtime.gather(questions, REQUESTS_AT_ONCE)))

    def _ask(self, key: str, entry: Entry | None, row: Version | None) -> Described | None:
        try:
            found = describe(self._source, key, row)
        except Unreadable as error:
            self._skip(key, error.reason)
            return None
        # Leave the removal to the next scan, which checks how many objects are missing.
        if entry and not found and not self._is_in_place:
            self._skip(key, "it was listed, but then not found")
            return None
        if found and not entry and self._source.is_alias(found.entry):  # it was written again under another spelling
            found = None
        if found and entry and found.entry.token == entry.token:  # the next listing must match the row's time
            found = found._replace(entry=found.entry._replace(modified_ms=entry.modified_ms))
        if found and may_be_export(self._source, found.entry):
            return self._examine(row, found)
        return row, found

    def _examine(self, row: Version | None, found: Description) -> Described | None:
        """Skip an object if it is a metadata export. If its key has a copy here, hide the copy but keep it."""
        is_known = row and self._is_searched and has_content(row, found.entry)
        if is_known or not is_export(self._source, found.entry):
            return row, found
        self._skip(found.entry.key, OWN_FILE)
        if row is None:
            return None
        self._count(row.content, row.size_bytes, -1)
        self._excluded.add_export(row.key)
        return None if is_copy(row) else (row, None)

    def _count_commit(self, outcome: object, old: Version | None, new: NewVersion | None) -> bool:
        """Update the counts after a commit. Return False if it met a concurrent change, and raise any other error."""
        if isinstance(outcome, PreconditionFailed | BlobCondemned):
            return False
        if isinstance(outcome, S3Error):
            raise outcome
        if old is None:
            self._counts["added"] += 1
        else:
            self._counts["removed" if new is None else "changed"] += 1
            if name := self._excluded.covering(old.key):
                self._excluded.count_row(name, -1)
            else:
                self._count(old.content, old.size_bytes, -1)
        if new is not None:
            self._count(new.content, new.size_bytes, 1)
        return True

    def _count(self, content: Content, size_bytes: int, sign: int) -> None:
        self._counts["objects"] += sign
        if content.origin_ref:
            self._counts["uncopied"] += sign
            self._counts["uncopied_bytes"] += sign * size_bytes

    def _skip(self, key: str, reason: str) -> None:
        problem = Problem.of(key, reason)
        round_ = self._round
        self._counts["skipped"] += 1
        if problem == self._last_skipped:  # another file in the same folder of a backup repository
            return
        self._skipped = sorted([*self._skipped, problem])[:EXAMPLES_MAX]
        self._last_skipped = problem
        if round_.status.request or round_.attachment.state is State.INDEXING:  # periodic scans would repeat it
            log_skipped(round_.bucket, problem)

    def _rows(self) -> Rows:
        return Rows(self._store, self._round.confirm(), self._round.attachment)

    def _pairs(self, activity: str) -> Iterator[Pair]:
        rows = iterate.entries(self._store.metadata.list_current, ListQuery(self._round.bucket.name))
        total = self._counts["listed"]
        for number, pair in enumerate(runtime.paced(_merged(iter(self._listing), rows))):
            if not number % BATCH_KEYS:
                self._round.progress(activity, min(number, total), total)
            if pair.entry is None and pair.row and pair.key.endswith("/") and self._source.has_folder(pair.key):
                yield pair._replace(entry=Entry(pair.key, modified_ms=pair.row.modified_ms))
            else:
                yield pair


def including(fingerprint: Fingerprint, page: Sequence[Entry], now_ms: int) -> Fingerprint:
    """Add a page of a listing to its fingerprint. The order of the entries does not matter."""
    digest = sum(crc32(f"{each.token}/{each.key}".encode(errors="surrogateescape")) for each in page)
    newest_ms = max((each.modified_ms for each in page if not is_ahead(each, now_ms)), default=0)
    return Fingerprint(fingerprint.digest + digest, max(fingerprint.newest_ms, newest_ms))


def _is_copy_of(row: Version | None, entry: Entry) -> bool:
    """Return whether a row has an entry's content, and does not need the origin for it."""
    return row is not None and not row.content.origin_ref and has_content(row, entry)


def _merged(entries: Iterator[Entry], rows: Iterator[Version]) -> Iterator[Pair]:
    """Join two sorted listings. Python orders valid strings as their UTF-8 bytes are ordered."""
    row = next(rows, None)
    for entry in entries:
        while row is not None and row.key < entry.key:
            yield Pair(row.key, None, row)
            row = next(rows, None)
        if row is not None and row.key == entry.key:
            yield Pair(entry.key, entry, row)
            row = next(rows, None)
        else:
            yield Pair(entry.key, entry, None)
    while row is not None:
        yield Pair(row.key, None, row)
        row = next(rows, None)
