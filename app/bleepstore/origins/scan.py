"""Makes a bucket's rows equal to its origin. Nothing changes until the whole listing has been read and checked (I16).

A scan keeps no cursor. After a kill, the next one lists again, and finds that the rows it has written already match.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import closing
from functools import partial
from itertools import islice
from typing import Final, NamedTuple
from zlib import crc32

from bleepstore import runtime
from bleepstore.core import iterate
from bleepstore.core.durable_jobs.rounds import Refused
from bleepstore.domain.config.origins import Fingerprint, State
from bleepstore.domain.errors import PreconditionFailed, S3Error
from bleepstore.domain.names import KEY_MAX_BYTES, check_key
from bleepstore.domain.types import Content, ListQuery, NewVersion, Version
from bleepstore.metadata.base import BlobCondemned, attempts_at
from bleepstore.origins.listing import SortedListing
from bleepstore.origins.rounds import OriginRound
from bleepstore.origins.rows import Rows, has_content, is_ahead
from bleepstore.origins.sources.base import Description, Entry, Source, Unreadable
from bleepstore.origins.status import EXAMPLES_MAX, Depth, Problem, Request, ScanResult, log, log_skipped

BATCH_KEYS: Final = 500
REQUESTS_AT_ONCE: Final = 16
UNCONFIRMED_DELETIONS_MAX: Final = 10  # in a tiny origin, deleting most objects is ordinary


class Pair(NamedTuple):
    key: str
    entry: Entry | None
    row: Version | None


class Scan:
    def __init__(self, round_: OriginRound, source: Source, request: Request, scratch_dir: str | None) -> None:
        self._round, self._source, self._request = round_, source, request
        self._store = round_.store
        self._listing = SortedListing(scratch_dir)
        self._counts = Counter[str]()
        self._skipped: list[Problem] = []
        self._fingerprint = Fingerprint()

    def run(self) -> ScanResult:
        """Scan, and record the result. Raises: Refused, OriginUnavailable, and the errors of the metadata."""
        counts, began_s = self._counts, self._store.monotonic()
        with closing(self._listing):
            self._list()
            self._compare()
            listing_ms = round((self._store.monotonic() - began_s) * 1_000)
            self._round.record(lambda old: old._replace(listing_ms=listing_ms))
            self._check_deletions()
            if counts["different"]:
                self._update()
        result = ScanResult(
            self._store.now_ms(), counts["objects"], counts["added"], counts["changed"], counts["removed"],
            counts["skipped"], tuple(self._skipped), self._fingerprint,
        )  # fmt: skip
        self._round.record(
            lambda old: old._replace(
                scan=result, scan_error="", uncopied=counts["uncopied"], uncopied_bytes=counts["uncopied_bytes"]
            )
        )
        if changes := {name: counts[name] for name in ("added", "changed", "removed") if counts[name]}:
            log.info("origin.scanned", extra={"bucket": self._round.bucket.name, **changes})
        return result

    def _list(self) -> None:
        with closing(self._source.pages()) as pages:
            for page in pages:
                self._listing.add([each for each in page if self._is_valid(each.key)])
                self._fingerprint = including(self._fingerprint, page, self._store.now_ms())
                self._counts["listed"] += len(page)
                self._round.progress("listing", self._counts["listed"])

    def _is_valid(self, key: str) -> bool:
        try:
            check_key(key)
        except S3Error:
            self._skip(key, f"its name is not 1 to {KEY_MAX_BYTES} bytes of UTF-8")
            return False
        return True

    def _compare(self) -> None:
        counts, rows = self._counts, self._rows()
        for pair in self._pairs("comparing"):
            key, entry, row = pair
            if row is not None:
                self._count(row.content, row.size_bytes, 1)
            if entry is None:
                counts["missing"] += 1
            elif entry.obstacle and (row is None or row.content.origin_ref or not has_content(row, entry)):
                self._skip(key, entry.obstacle)
            counts["different"] += self._differs(rows, pair)

    def _check_deletions(self) -> None:
        """Refuse to follow an origin that has lost most of its objects, because an unmounted disk looks the same."""
        missing, objects = self._counts["missing"], self._counts["objects"]
        is_doubtful = missing > objects / 2 and (missing == objects or missing > UNCONFIRMED_DELETIONS_MAX)
        if is_doubtful and not self._request.accepts_deletions:
            raise Refused(
                f"The origin lacks {missing:,} of the bucket's {objects:,} objects, so nothing was changed. Is it "
                "unmounted or emptied? To delete them here too, with their copies, run `bleepstore admin origin scan "
                f"{self._round.bucket.name} --accept-deletions`."
            )

    def _update(self) -> None:
        different = filter(partial(self._differs, self._rows()), self._pairs("indexing"))
        look_up = partial(self._store.metadata.look_up, self._round.bucket.name)
        while batch := list(islice(different, BATCH_KEYS)):
            for _ in attempts_at("the bucket's objects"):
                conflicts = set(self._commit(batch))
                batch = [each._replace(row=look_up(each.key).version) for each in batch if each.key in conflicts]
                if not batch:
                    break

    def _differs(self, rows: Rows, pair: Pair) -> bool:
        key, entry, row = pair
        if entry is not None and entry.obstacle:
            return False
        if entry is None or row is None or not rows.matches(row, entry):
            return True
        return self._request.depth is Depth.FULL and self._source.attributes_of(key) is None

    def _commit(self, batch: Sequence[Pair]) -> list[str]:
        """Bring some rows up to date. Return the keys whose commits met a concurrent change."""
        described, metadata = self._describe_all(batch), self._store.metadata
        rows = self._rows()
        gone = [row for row, found in described if row and not found]
        fresh = [
            (row, new) for row, found in runtime.paced(described) if found and (new := rows.publication(found, row))
        ]
        removed = metadata.remove_all([rows.removal(row) for row in gone])
        published = metadata.publish_each([new for _, new in fresh])
        conflicts = [row.key for row, each in zip(gone, removed, strict=True) if not self._is_done(each, row, None)]
        for (row, (version, _)), outcome in zip(fresh, published, strict=True):
            if not self._is_done(outcome, row, version):
                conflicts.append(version.key)
        return conflicts

    def _describe_all(self, batch: Sequence[Pair]) -> list[tuple[Version | None, Description | None]]:
        """Return each row with the object's state. A row is never replaced or removed on a listing's word alone."""
        described: list[tuple[Version | None, Description | None]] = []

        def ask(key: str, entry: Entry | None, row: Version | None) -> None:
            try:
                found = self._source.describe(key)
            except Unreadable as error:
                self._skip(key, error.reason)
                return
            if entry and not found:  # a deletion must first pass the next scan's `_check_deletions`
                self._skip(key, "it was listed, but then not found")
                return
            if found and entry and found.entry.token == entry.token:  # the next listing must match the row's time
                found = found._replace(entry=found.entry._replace(modified_ms=entry.modified_ms))
            described.append((row, found))

        questions = []
        for key, entry, row in batch:
            if entry is not None and row is None and (attributes := self._source.attributes_of(key)) is not None:
                described.append((None, Description(entry, attributes)))
            else:
                questions.append(partial(ask, key, entry, row))
        runtime.gather(questions, REQUESTS_AT_ONCE)
        return described

    def _is_done(self, outcome: object, old: Version | None, new: NewVersion | None) -> bool:
        if isinstance(outcome, PreconditionFailed | BlobCondemned):
            return False
        if isinstance(outcome, S3Error):
            raise outcome
        self._counts["added" if old is None else "removed" if new is None else "changed"] += 1
        if old is not None:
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
        problem, round_ = Problem.of(key, reason), self._round
        self._counts["skipped"] += 1
        self._skipped = sorted([*self._skipped, problem])[:EXAMPLES_MAX]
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
            yield pair


def including(fingerprint: Fingerprint, page: Sequence[Entry], now_ms: int) -> Fingerprint:
    """Add a page of a listing to its fingerprint. The order of the entries does not matter."""
    digest = sum(crc32(f"{each.token}/{each.key}".encode(errors="surrogateescape")) for each in page)
    newest_ms = max((each.modified_ms for each in page if not is_ahead(each, now_ms)), default=0)
    return Fingerprint(fingerprint.digest + digest, max(fingerprint.newest_ms, newest_ms))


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
