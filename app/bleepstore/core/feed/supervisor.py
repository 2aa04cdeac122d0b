"""Finds the feed's consumers, competes for their leases, and runs those whose lease this worker holds."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

from bleepstore import runtime
from bleepstore.core.feed import subscriptions
from bleepstore.core.feed.consumer import Consumer, FeedObserver
from bleepstore.core.feed.runner import POLL_MIN_S, Runner
from bleepstore.core.feed.tail import Tail
from bleepstore.core.store import Store
from bleepstore.domain.errors import S3Error

CHECK_EVERY_S: Final = 1.0
STOP_MAX_S: Final = 2.0
WAKE_EVERY_S: Final = 0.1  # how soon a consumer that this worker has registered starts

Factory = Callable[[str], Consumer]  # gets the part of the consumer's name after the first colon

_log = logging.getLogger("bleepstore.feed")


class Supervisor:
    """Every worker runs one. Consumers whose kind has no factory belong to other programs, and are left alone."""

    def __init__(self, store: Store, factories: Mapping[str, Factory], observer: FeedObserver) -> None:
        self._store = store
        self._factories = factories
        self._observer = observer
        self._tail = Tail(store)
        self._runners: dict[str, Runner] = {}
        self._is_stopped = False

    def run_forever(self) -> None:
        feed = self._store.feed
        self._store.tasks.on_exit.append(self.stop)
        while not self._is_stopped:
            try:
                self.check()
            except S3Error:
                pass  # the metadata is unavailable, which the health checks and the runners report
            except Exception:
                _log.exception("feed.failed")
            known, due_s = feed.known, self._store.monotonic() + CHECK_EVERY_S
            while feed.known is known and self._store.monotonic() < due_s:
                runtime.sleep(WAKE_EVERY_S)

    def check(self) -> None:
        feed = self._store.feed
        for name in feed.required:
            subscriptions.require(self._store, name)
        before = feed.known
        registered = frozenset(self._store.metadata.feed_positions().consumers)
        feed.known = registered | (feed.known - before)  # a request may have subscribed during the read
        feed.is_on = bool(feed.known or feed.required)
        if feed.is_on:
            subscriptions.notice_listeners(self._store)
        for name in self._runners.keys() - feed.known:
            self._runners.pop(name).stop()
        for name in sorted(feed.known):
            kind, _, argument = name.partition(":")
            if kind in self._factories and not self._is_stopped:
                self._keep_running(name, partial(self._factories[kind], argument))

    def stop(self) -> None:
        """Hand the consumers over to other workers. If the metadata does not respond in time, the leases expire."""
        self._is_stopped = True
        for name, runner in list(self._runners.items()):
            runtime.spawn(self._stop_runner, name, runner)
        until_s = self._store.monotonic() + STOP_MAX_S
        while self._runners and self._store.monotonic() < until_s:
            runtime.sleep(POLL_MIN_S)

    def _stop_runner(self, name: str, runner: Runner) -> None:
        runner.stop()
        self._runners.pop(name, None)

    def _keep_running(self, name: str, build: Callable[[], Consumer]) -> None:
        runner = self._runners.get(name)
        if runner is None:
            runner = self._runners[name] = Runner(self._store, self._tail, name, build, self._observer)
        if self._store.mode.is_retired:  # the checks go on, because the last requests still write to the feed
            runner.stop()
        runner.lease.keep()
        if runner.lease.is_held and not runner.is_running:
            runner.start()
