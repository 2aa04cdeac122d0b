"""The durable job of each attached bucket, which decides when a round is due and runs it."""

from __future__ import annotations

from contextlib import suppress
from math import inf
from typing import Final

from bleepstore.core import tasks
from bleepstore.core.buckets.origin_rules import attached_buckets
from bleepstore.core.durable_jobs.rounds import Superseded
from bleepstore.core.durable_jobs.runner import DurableJob, JobKind
from bleepstore.core.store import Store
from bleepstore.domain.config.origins import Attachment, Copy, State, findings_of, writes_of
from bleepstore.domain.errors import NoSuchBucket, S3Error
from bleepstore.domain.special_buckets import rules_of
from bleepstore.domain.types import Bucket
from bleepstore.metadata import properties
from bleepstore.origins import fill, status
from bleepstore.origins.access import origins_of
from bleepstore.origins.actions import ACTIONS
from bleepstore.origins.report import exposure
from bleepstore.origins.rounds import OriginRound
from bleepstore.origins.status import Action, Depth, Request, Status, log
from bleepstore.runtime.back_off import pause_after

SCAN_EVERY_S: Final = 300
DIRECTORY_SCAN_EVERY_S: Final = 10
AWAITED_SCAN_EVERY_S: Final = 10  # while a writable origin refuses writes
IDLE_FACTOR: Final = 20  # an automatic pause is at least this many times as long as a listing
SCANS_PER_S_MAX: Final = 4  # automatic ones of all buckets, because even an empty scan costs a few commits
COUNT_EVERY_S: Final = 3_600  # how often to count the uncopied objects of a bucket that is not scanned
RETRY_S: Final = (2.0, 300.0)  # the pause after a failure doubles from the first value to the second


class OriginJob(DurableJob):
    """Schedules one bucket's rounds. The first is due at once; pauses count from the last one this process saw."""

    def __init__(self, store: Store, bucket: Bucket) -> None:
        super().__init__(store, f"origin.{bucket.id}")
        self._bucket = bucket
        self._seen: Status | None = None
        self._idle_since_s = -inf
        self._warned = ""

    def wait_s(self) -> float:
        with suppress(NoSuchBucket):
            bucket = self.store.metadata.bucket(self._bucket.name)
            if bucket.id != self._bucket.id:
                return inf
            if attachment := rules_of(bucket).attachment:
                self._bucket = bucket
                return self._wait_s(attachment, status.read(self.store, bucket), _is_held(bucket))
        return inf

    def work(self) -> None:
        with suppress(NoSuchBucket):
            round_ = OriginRound(self.store, self._bucket)
            self._work(round_)
            warning = exposure(self.store, round_.confirm())
            if warning not in ("", self._warned):
                log.warning("origin.hidden_files_public", extra={"bucket": self._bucket.name, "reason": warning})
            self._warned = warning

    def log_postponed(self, error: Exception) -> None:
        fields = {"bucket": self._bucket.name, "reason": status.reason_of(error)}
        log.warning("origin.failed", extra=fields, exc_info=not isinstance(error, S3Error))

    def _wait_s(self, attachment: Attachment, found: Status, is_held: bool) -> float:
        now_s = self.store.monotonic()
        seen = self._seen
        self._seen = found
        if seen is not None and (seen.round != found.round or seen.activity):
            self._idle_since_s = now_s
        if found.request is not None:
            return 0.0
        if found.is_suspended(attachment) or origins_of(self.store).settings_of(attachment.origin) is None:
            return inf
        has_more_to_copy = found.copy_after and attachment.copy is Copy.ALL
        may_copy = not (found.failures or is_held)
        if found.activity or (has_more_to_copy and may_copy):
            return 0.0
        return self._idle_since_s + self._pause_s(attachment, found) - now_s

    def _pause_s(self, attachment: Attachment, found: Status) -> float:
        settings = origins_of(self.store).settings_of(attachment.origin)
        listing_s = found.listing_ms / 1_000
        shortest_s = DIRECTORY_SCAN_EVERY_S if settings and settings.backend == "directory" else SCAN_EVERY_S
        busy_s = max(IDLE_FACTOR * listing_s, origins_of(self.store).attached_count / SCANS_PER_S_MAX)
        pause_s = attachment.scan_every_s or max(shortest_s, busy_s)
        if not self._scans_by_itself(attachment):
            pause_s = COUNT_EVERY_S
        if self._awaits_writes(attachment):
            probe_s = origins_of(self.store).probes.pause_s(writes_of(self._bucket).mark)
            pause_s = min(pause_s, max(AWAITED_SCAN_EVERY_S, busy_s, probe_s))
        if found.failures:
            retry_s = max(pause_after(found.failures, *RETRY_S), listing_s)
            return min(pause_s, retry_s)
        return pause_s

    def _scans_by_itself(self, attachment: Attachment) -> bool:
        is_due = attachment.state is State.INDEXING or self._awaits_writes(attachment)
        return is_due or (attachment.is_scanned and attachment.scan_every_s != 0)

    def _awaits_writes(self, attachment: Attachment) -> bool:
        """Return whether a writable origin needs another scan before it accepts writes."""
        settings, known = origins_of(self.store).settings_of(attachment.origin), writes_of(self._bucket)
        return bool(
            attachment.is_scanned and settings and settings.writable and (known.obstacle or not known.is_marked)
        )

    def _work(self, round_: OriginRound) -> None:
        asked = round_.status.request
        request = asked or Request(Action.SCAN, Depth.QUICK if self._scans_by_itself(round_.attachment) else Depth.NONE)
        try:
            ACTIONS[request.action](round_, request)
            if asked is not None:
                if asked.action is not Action.DISCARD:  # a discard has deleted the round's record
                    round_.await_cold_tier()
                log.info("origin.done", extra={"bucket": self._bucket.name, "action": asked.action.value})
                round_.record(lambda old: old._replace(request=None))
            if round_.attachment.copy is Copy.ALL and not _is_held(round_.confirm()):
                self._copy(round_)
        except Superseded, NoSuchBucket:
            raise
        except Exception as error:
            reason = status.reason_of(error)
            self.log_postponed(error)
            round_.record(
                lambda old: old._replace(
                    request=None, refusal=reason if old.request else old.refusal, activity="", failures=old.failures + 1
                )
            )
        else:
            round_.record(lambda old: old._replace(activity="", copy_error="", failures=0))

    def _copy(self, round_: OriginRound) -> None:
        """Copy until the next scan is due."""
        if round_.status.uncopied or round_.status.copy_after:
            with round_.recording("copy_error"):
                fill.CopyPass(round_).run(self.store.monotonic() + self._pause_s(round_.attachment, round_.status))


def _jobs(store: Store) -> list[OriginJob]:
    jobs = [OriginJob(store, each) for each, _ in attached_buckets(store)]
    origins_of(store).attached_count = len(jobs)
    return jobs


KIND: Final = JobKind(tasks.ORIGINS, properties.ORIGINS_CHANGED, _jobs)


def _is_held(bucket: Bucket) -> bool:
    """Return whether scans suspect that the wrong disk is mounted as the origin. Its files are not copied then."""
    attachment = rules_of(bucket).attachment
    return bool(attachment and attachment.is_scanned and findings_of(bucket).held)
