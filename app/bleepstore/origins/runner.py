"""The background task that decides when each attached bucket needs a round, and runs it under the bucket's lease."""

from __future__ import annotations

from contextlib import suppress
from math import inf
from typing import Final

from bleepstore import runtime
from bleepstore.core.buckets.origin_rules import attached_buckets
from bleepstore.core.leases import HeartbeatLease, renewing
from bleepstore.core.store import Store
from bleepstore.domain.config.origins import Attachment, Copy, State, attachment_of
from bleepstore.domain.errors import NoSuchBucket, S3Error
from bleepstore.domain.types import Bucket
from bleepstore.metadata import properties
from bleepstore.origins import fill, status
from bleepstore.origins.access import origins_of
from bleepstore.origins.actions import ACTIONS
from bleepstore.origins.rounds import Round, Superseded
from bleepstore.origins.status import Action, Depth, Request, Status, log
from bleepstore.runtime.back_off import pause_after

POLL_EVERY_S: Final = 0.25  # a poll reads one system property
LOOK_EVERY_S: Final = 30.0  # at all attached buckets, in case a wake-up was lost or their runner has died
LEASE_EVERY_S: Final = 1.0
SCAN_EVERY_S: Final = 300
DIRECTORY_SCAN_EVERY_S: Final = 10
IDLE_FACTOR: Final = 20  # an automatic pause is at least this many times as long as a listing
COUNT_EVERY_S: Final = 3_600  # in a bucket that is not scanned
RETRY_S: Final = (2.0, 300.0)  # the pause after a failure doubles from the first value to the second


def run_forever(store: Store) -> None:
    runners: dict[int, BucketRunner] = {}
    seen, look_s = None, 0.0
    while not store.retirement.has_begun:
        with suppress(S3Error):  # the metadata may be unavailable
            changed = properties.ORIGINS_CHANGED.text(store.metadata)
            if changed != seen or store.monotonic() >= look_s:
                buckets = [bucket for bucket, _ in attached_buckets(store)]
                runners = {each.id: runners.get(each.id) or BucketRunner(store, each) for each in buckets}
                seen, look_s = changed, store.monotonic() + LOOK_EVERY_S
                for runner in runners.values():
                    runner.due_s = 0.0
        for runner in runners.values():
            runner.start_if_due()
        runtime.sleep(POLL_EVERY_S)


class BucketRunner:
    """Times the pauses by this process's own clock, from when it has last seen a round. The first is due at once."""

    def __init__(self, store: Store, bucket: Bucket) -> None:
        self.due_s = 0.0
        self._store, self._bucket = store, bucket
        self._lease = HeartbeatLease(store, f"origin.{bucket.id}")
        self._is_running = False
        self._seen: Status | None = None
        self._idle_since_s = -inf

    def start_if_due(self) -> None:
        if not self._is_running and self._store.monotonic() >= self.due_s:
            self._is_running, self.due_s = True, inf
            runtime.spawn(self._run)

    def step(self) -> float:
        """Run a round if one is due and the lease is free. Return the seconds until the next step."""
        store = self._store
        bucket = store.metadata.bucket(self._bucket.name)
        attachment = attachment_of(bucket)
        if bucket.id != self._bucket.id or attachment is None or attachment.state is State.DETACHED:
            return inf
        if (wait_s := self._wait_s(attachment, status.read(store, bucket))) > 0:
            return wait_s
        self._lease.keep()
        if not self._lease.is_held:
            return LEASE_EVERY_S
        try:
            with renewing(self._lease.keep, LEASE_EVERY_S), suppress(Superseded):
                self._work(Round(store, bucket))
        finally:
            self._lease.release()
        return 0.0

    def _run(self) -> None:
        wait_s = LEASE_EVERY_S
        try:
            wait_s = self.step()
        except NoSuchBucket:
            wait_s = inf
        except S3Error as error:  # not even the failure could be recorded
            log.warning("origin.failed", extra={"bucket": self._bucket.name, "reason": status.reason_of(error)})
        finally:
            self._is_running, self.due_s = False, min(self.due_s, self._store.monotonic() + wait_s)

    def _wait_s(self, attachment: Attachment, found: Status) -> float:
        now_s, seen, self._seen = self._store.monotonic(), self._seen, found
        if seen is not None and (seen.round != found.round or seen.activity):
            self._idle_since_s = now_s
        if found.request is not None:
            return 0.0
        if found.is_suspended(attachment) or attachment.origin not in origins_of(self._store).configured:
            return inf
        if found.activity or (found.copy_after and attachment.copy is Copy.ALL and not found.failures):
            return 0.0
        return self._idle_since_s + self._pause_s(attachment, found) - now_s

    def _pause_s(self, attachment: Attachment, found: Status) -> float:
        settings, idle_s = origins_of(self._store).configured.get(attachment.origin), found.listing_ms / 1_000
        shortest_s = DIRECTORY_SCAN_EVERY_S if settings and settings.backend == "directory" else SCAN_EVERY_S
        pause_s = attachment.scan_every_s or max(shortest_s, IDLE_FACTOR * idle_s)
        if not _scans_by_itself(attachment):
            pause_s = COUNT_EVERY_S
        return min(pause_s, max(pause_after(found.failures, *RETRY_S), idle_s)) if found.failures else pause_s

    def _work(self, round_: Round) -> None:
        asked = round_.status.request
        request = asked or Request(Action.SCAN, Depth.QUICK if _scans_by_itself(round_.attachment) else Depth.NONE)
        try:
            ACTIONS[request.action](round_, request)
            if asked is not None:
                log.info("origin.done", extra={"bucket": self._bucket.name, "action": asked.action.value})
                round_.record(lambda old: old._replace(request=None))
            if round_.attachment.copy is Copy.ALL:
                self._copy(round_)
        except (Superseded, NoSuchBucket):
            raise
        except Exception as error:
            reason = status.reason_of(error)
            fields = {"bucket": self._bucket.name, "reason": reason}
            log.warning("origin.failed", extra=fields, exc_info=not isinstance(error, S3Error))
            round_.record(
                lambda old: old._replace(
                    request=None, refusal=reason if old.request else old.refusal, activity="", failures=old.failures + 1
                )
            )
        else:
            round_.record(lambda old: old._replace(activity="", copy_error="", failures=0))

    def _copy(self, round_: Round) -> None:
        """Copy until the next scan is due."""
        if round_.status.uncopied or round_.status.copy_after:
            with round_.recording("copy_error"):
                fill.CopyPass(round_).run(self._store.monotonic() + self._pause_s(round_.attachment, round_.status))


def _scans_by_itself(attachment: Attachment) -> bool:
    return attachment.state is State.INDEXING or (attachment.is_scanned and attachment.scan_every_s != 0)
