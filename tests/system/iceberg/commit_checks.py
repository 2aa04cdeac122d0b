"""Eight writers commit to one table while something goes wrong, and every answer is then compared with the table."""

from __future__ import annotations

import itertools
import threading
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress

from tests.support.servers import RunningServer
from tests.support.waiting import LONG_PATIENCE_S, POLL_S, let_pass, wait_until
from tests.system.iceberg.lake import Json, Table, history
from tests.system.server.wire import Answer, Truncated

WRITERS = 8
PROPERTY_WRITERS = 2  # of the eight; the others add snapshots
CUT_OFF = 0  # in place of a status
NO_ANSWER = Answer(CUT_OFF, [], b"")
UNKNOWN = (CUT_OFF, 500)  # after any other status but 200, the commit must be absent
# The log of earlier metadata files then counts the commits, and so shows a property that was set twice.
WHOLE_LOG = {"write.metadata.previous-versions-max": "1000000"}


class Writers:
    """Each commit has a number, which is its snapshot's id or its property's name. No commit is sent twice."""

    def __init__(self, servers: Sequence[RunningServer]) -> None:
        servers[0].client().create_bucket(Bucket="lake")
        table = Table.created(servers[0], **WHOLE_LOG)
        self.tables = [table.on(each) for each in servers]
        self.statuses: dict[int, int] = {}
        self._numbers = itertools.count(1)
        self._is_over = threading.Event()
        self._running: list[Future[None]] = []

    @contextmanager
    def writing(self) -> Iterator[None]:
        """Let the writers work during the block, and check every server's table afterwards."""
        with ThreadPoolExecutor(WRITERS) as pool:
            self._running = [pool.submit(self._write_on, number) for number in range(WRITERS)]
            try:
                yield
            finally:
                self._is_over.set()
        for each in self._running:
            each.result()
        for table in self.tables:
            wait_until(lambda table=table: table.load().status == 200, "the table to load")
            self._check(self.statuses.copy(), table.metadata())
        print(f"commits by status, with {CUT_OFF} for none: {dict(Counter(self.statuses.values()))}")

    def wait_for(self, commits: int) -> None:
        """Wait until this many further commits have been acknowledged."""

        def acknowledged() -> int:
            for each in filter(Future.done, self._running):
                each.result()
            return list(self.statuses.copy().values()).count(200)

        goal = acknowledged() + commits
        wait_until(lambda: acknowledged() >= goal, "acknowledged commits", LONG_PATIENCE_S)

    def _write_on(self, writer: int) -> None:
        table = self.tables[writer % len(self.tables)]
        while not self._is_over.is_set():
            answered, loaded = self.statuses.copy(), NO_ANSWER
            with suppress(OSError, Truncated):
                loaded = table.load()
            if loaded.status in (CUT_OFF, 503):
                let_pass(POLL_S)  # the server is down for an unknown time
                continue
            assert loaded.status == 200, f"unreadable: {loaded}"
            base = loaded.json["metadata"]
            self._check(answered, base)
            number, answer = next(self._numbers), NO_ANSWER
            with suppress(OSError, Truncated):
                answer = (
                    table.set_property(str(number)) if writer < PROPERTY_WRITERS else table.add_snapshot(base, number)
                )
            assert answer.status in (200, 409, 503, *UNKNOWN), f"unexpected: {answer}"
            self.statuses[number] = answer.status

    @staticmethod
    def _check(answered: dict[int, int], metadata: Json) -> None:
        """Compare a table with the answers that had arrived, from any server, before it was loaded."""
        snapshots = [each["snapshot-id"] for each in metadata.get("snapshots", ())]
        applied = {*snapshots, *(int(name) for name in metadata["properties"] if name.isdigit())}
        lost = [number for number, status in answered.items() if status == 200 and number not in applied]
        assert not lost, f"lost: {lost}"
        phantoms = {number: answered[number] for number in applied if answered.get(number, 200) not in (200, *UNKNOWN)}
        assert not phantoms, f"refused but applied: {phantoms}"
        assert sorted(history(metadata)) == sorted(snapshots), "the snapshots are not one chain"
        assert metadata["last-sequence-number"] == len(snapshots), "a sequence number was skipped or repeated"
        assert len(metadata.get("metadata-log", ())) == len(applied), "a commit was applied twice"
