"""Each of our patches to rqlite has a check that passes with it, and fails without it."""

from __future__ import annotations

import errno
import itertools
import json
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest

from tests import ROOT
from tests.support.components import WITH_GO, require, require_database
from tests.support.ports import free_port
from tests.support.waiting import eventually, wait_until
from tests.system.power import rqlited_reads as reads, rqlited_savings as savings
from tests.system.power.disks import Kept
from tests.system.power.gate import HOLD, PASS, Call, nth
from tests.system.power.lone_rqlited import APPEND_ENTRIES, REQUEST_VOTE, ROWS, Lone

pytestmark = pytest.mark.timeout(1_200)

ENDLESS = "WITH RECURSIVE c(n) AS (SELECT count(*) FROM t0 UNION ALL SELECT n + 1 FROM c) SELECT max(n) FROM c"
REJECTED = re.compile("failed to (finalize|copy|receive whole) snapshot")
STEPS_MIN = 4
KINDS = ("first", "incremental", "full")


def before_each_step(lone: Lone, kind: str) -> Iterator[tuple[int, Lone]]:
    """Yield step numbers for ever, each with a new node whose next snapshot is of this kind."""
    for step in itertools.count():
        node = Lone(lone.program, lone.disk, lone.gate, f"{kind}{step}")
        try:
            node.start().write()
            if kind != "first":
                assert node.snapshot() == 200
                subprocess.run(["sync", "--file-system", node.directory], check=True)  # that snapshot was long ago
                node.write()
            if kind == "full":
                (node.directory / "rsnapshots/FULL_NEEDED").touch()
            yield step, node
        finally:
            node.kill()


def assert_carries_on(node: Lone) -> None:
    """What an interrupted snapshot has left must not spoil the next one."""
    node.write()
    assert node.snapshot() == 200, node.log()
    node.kill()
    node.start().assert_whole()


def assert_is_copied(node: Lone, other: Lone) -> None:
    whole = ["ok", *[ROWS] * len(node.tables)]
    wait_until(lambda: other.rows(node.tables, "none") == whole or REJECTED.search(other.log()), "a copy")
    assert not REJECTED.search(other.log()), "cannot be copied"


def cuts_in_a_snapshot(lone: Lone, kind: str, kept: Kept = Kept.NAMES) -> None:
    for step, node in before_each_step(lone, kind):
        node.gate.stop_at(nth(step))
        snapshot = node.gate.submit(node.snapshot)
        wait_until(lambda: node.gate.held or snapshot.done(), "the snapshot")  # noqa: B023
        is_complete = not node.gate.held
        node.cut(kept, step)
        node.start().assert_whole()
        with node.follower() as other:
            assert_is_copied(node, other)
            node.write()
            assert_is_copied(node, other)  # so the leader has closed its snapshot, and can take another
            assert_carries_on(node)
        if is_complete:
            assert (snapshot.result(), step > STEPS_MIN) == (200, True)
            return


def errors_in_a_snapshot(lone: Lone, kind: str) -> None:
    for step, node in before_each_step(lone, kind):
        calls: list[Call] = []
        node.gate.set_rule(lambda call: calls.append(call) or (errno.EIO if len(calls) == step + 1 else PASS))  # noqa: B023
        if not node.snapshot():
            node.kill()
            node.start()
        is_complete = len(calls) <= step
        node.gate.set_rule()
        assert_carries_on(node)
        if is_complete:
            assert step > STEPS_MIN
            return


def a_long_read_fails_a_checkpoint(lone: Lone) -> None:
    lone.start().write()
    assert lone.snapshot() == 200
    for seconds in (12, 30, 55):  # a snapshot waits five seconds for a read, and succeeds if it misses the read
        lone.write()
        with ThreadPoolExecutor() as pool:
            read = pool.submit(lone.call, f"/db/query?level=none&db_timeout={seconds}s", [ENDLESS])
            wait_until(lambda: read.done() or _reads_in_progress(lone), "the read")  # noqa: B023
            if lone.snapshot() != 200:
                break
    assert "checkpoint failure" in lone.log()
    assert_carries_on(lone)
    assert not list(lone.directory.glob("rqlite-wal-*"))


def errors_in_a_swap(lone: Lone) -> None:
    def fail_the_swap() -> None:
        is_first = nth(0, lambda call: call.action == "rename" and call.path.endswith("/db.sqlite"))
        lone.gate.set_rule(lambda call: errno.EIO if is_first(call) else PASS)

    lone.start().write()
    backup = lone.call("/db/backup")[1]
    assert lone.call("/db/load", b"SQLite forma")[0], "invalid data has ended the process"
    fail_the_swap()
    if not lone.call("/db/load", backup)[0]:
        lone.kill()
        lone.start()
    assert_carries_on(lone)
    fail_the_swap()
    with lone.follower() as other:
        assert eventually(other.has_exited), "goes on after a failed restore"
        assert "failed to restore the leader's snapshot" in other.log()


def cuts_in_a_vote(lone: Lone) -> None:
    """The node votes for one candidate, and is cut off while it votes for another. The first then lacks commits."""

    def ask(candidate: str, term: int, log_term: int) -> bool:
        fields = {"Term": term, "LastLogTerm": log_term, "LastLogIndex": 1_000}
        with lone.raft_request(REQUEST_VOTE, candidate, **fields) as replies:
            return any(each and each["Granted"] for each in itertools.islice(replies, 2))

    first, second = (f"127.0.0.1:{free_port()}" for _ in range(2))
    lone.start().write()
    lone.kill()
    lone.force_members(first, second)
    lone.start("/readyz?noleader")
    for step in itertools.count():
        term = 100 + 2 * step
        assert ask(first, term, log_term=99)
        lone.gate.stop_at(nth(step))
        vote = lone.gate.submit(partial(ask, second, term + 1, log_term=99))
        wait_until(lambda: lone.gate.held or vote.done(), "the vote")  # noqa: B023
        is_complete = not lone.gate.held
        lone.cut(Kept.NAMES)
        lone.start("/readyz?noleader")
        assert not ask(first, term + 1, log_term=0), "votes for a node without its commits"
        if is_complete:
            assert (vote.result(), step > STEPS_MIN) == (True, True)
            assert not ask(first, term + 1, log_term=99), "votes twice"
            return


def a_heartbeat_during_a_write(lone: Lone) -> None:
    """The race takes microseconds, so this checks its cause: a change of role while Raft's main loop is busy."""
    lone.start().write()
    lone.gate.set_rule(lambda call: HOLD if call.path.endswith("raft.db") else PASS)
    lone.gate.submit(lone.write)
    wait_until(lambda: lone.gate.held, "the write")
    with lone.raft_request(APPEND_ENTRIES, f"127.0.0.1:{free_port()}", Term=100):
        assert not eventually(lambda: _status(lone)["raft"]["state"] != "Leader", 15), "deposed in mid-write"


Check = Callable[[Lone], None]
# For each patch: a check, and how it fails without the patch.
PATCHES: dict[str, tuple[Check, str]] = {
    "sync-snapshot-data": (partial(cuts_in_a_snapshot, kind="first"), "does not start|lost commits"),
    "sync-wal-replay": (partial(cuts_in_a_snapshot, kind="incremental"), "does not start|lost commits"),
    "atomic-meta": (partial(cuts_in_a_snapshot, kind="first"), "does not start"),
    "atomic-reap": (partial(cuts_in_a_snapshot, kind="incremental"), "does not start"),
    "snapshot-size": (partial(cuts_in_a_snapshot, kind="incremental"), "cannot be copied"),
    "failed-close": (partial(errors_in_a_snapshot, kind="incremental"), "lost commits|does not start"),
    "failed-checkpoint": (a_long_read_fails_a_checkpoint, "lost commits|does not start"),
    "failed-swap": (errors_in_a_swap, "cannot write"),
    "vote-order": (cuts_in_a_vote, "without its commits"),
    "heartbeat-term": (a_heartbeat_during_a_write, "deposed in mid-write"),
    "voters-confirm": (reads.a_non_voter_confirms_no_read, "without a voter"),
    "fresh-confirm": (reads.a_delayed_answer_confirms_no_read, "answer to an earlier heartbeat"),
    "statement-cache": (savings.statements_are_compiled_once, "compiled again"),
    "sqlite-memory": (savings.a_large_statement_needs_no_file, "temporary file"),
    "log-free-pages": (savings.the_log_stores_no_free_pages, "writes its free pages"),
    "quiet-leader": (savings.an_idle_leader_repeats_little, "repeats itself"),
    "first-election": (savings.a_founder_does_not_wait, "waits for a leader"),
    "plain-results": (savings.results_have_a_length, "in chunks"),
    "usual-requests": (savings.usual_requests_take_the_short_way, "general parser"),
    "calm-monitor": (savings.only_one_thread_has_lax_timers, "timer slack"),
}


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(
    ("file_system", "kept"), [("ext4", Kept.NAMES), ("ext4", Kept.NOTHING), ("xfs", Kept.SOME_PAGES)]
)
def test_a_cut_at_any_step_of_a_snapshot_loses_nothing(tmp_path: Path, file_system: str, kept: Kept, kind: str) -> None:
    with Lone.on_new_disk(require_database("rqlited"), tmp_path, file_system) as lone:
        cuts_in_a_snapshot(lone, kind, kept)


@pytest.mark.parametrize("kind", KINDS)
def test_an_error_at_any_step_of_a_snapshot_loses_nothing(tmp_path: Path, kind: str) -> None:
    with Lone.on_new_disk(require_database("rqlited"), tmp_path) as lone:
        errors_in_a_snapshot(lone, kind)


@pytest.mark.parametrize("check", [check for check, _ in PATCHES.values() if not isinstance(check, partial)])
def test_our_build_survives(tmp_path: Path, check: Check) -> None:
    with Lone.on_new_disk(require_database("rqlited"), tmp_path) as lone:
        check(lone)


def test_every_patch_has_a_check() -> None:
    assert {each.stem for each in (ROOT / "rqlite/patches").iterdir()} == {*PATCHES, "version"}


@pytest.mark.parametrize("patch", PATCHES)
def test_the_fault_of_a_missing_patch_is_found(tmp_path: Path, patch: str) -> None:
    require("go", how=WITH_GO)
    source = Path(shutil.copytree(ROOT / "rqlite", tmp_path / "source"))
    (source / f"patches/{patch}.patch").unlink()
    subprocess.run(["sh", source / "build.sh", tmp_path], check=True)
    check, failure = PATCHES[patch]
    with Lone.on_new_disk(str(tmp_path / "rqlited"), tmp_path) as lone, pytest.raises(AssertionError, match=failure):
        check(lone)


def _status(lone: Lone) -> dict[str, dict[str, object]]:
    return dict(json.loads(lone.call("/status")[1])["store"])


def _reads_in_progress(lone: Lone) -> int:
    return int(json.loads(lone.call("/status")[1])["store"]["sqlite3"]["conn_pool_stats"]["ro"]["in_use"])
