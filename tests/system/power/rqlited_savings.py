"""The checks for those patches of rqlited that save work. A slow machine fails none of them."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.request import urlopen

from tests.support.waiting import PATIENCE_S, eventually, wait_until
from tests.system.power.lone_rqlited import ROWS, Lone

REPEATS = 20
FREE_LIST = slice(48, 56)  # the number of that list's page, in the header of bbolt's file


def statements_are_compiled_once(lone: Lone) -> None:
    def work() -> None:
        assert b"error" not in lone.call("/db/execute?transaction", ["INSERT INTO t0 VALUES (1)"])[1]
        assert b"error" not in lone.call("/db/query", ["SELECT count(*) FROM t0"])[1]

    lone.start().write()
    assert _growth(lambda: _counters(lone)["db"].get("compilations", 0), work) == 2, "compiled again"


def a_large_statement_needs_no_file(lone: Lone) -> None:
    lone.start()
    rows = "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c LIMIT 500) SELECT n, zeroblob(1000) FROM c"
    change = ["CREATE TABLE t (n UNIQUE, x)", f"INSERT INTO t {rows}", "UPDATE t SET n = -n, x = zeroblob(999)"]
    before = _written_bytes(lone)
    assert b"error" not in lone.call("/db/execute?transaction", change)[1]
    wal_bytes = (lone.directory / "db.sqlite-wal").stat().st_size
    assert _written_bytes(lone) - before < 1.5 * wal_bytes, "has written a temporary file"


def the_log_stores_no_free_pages(lone: Lone) -> None:
    lone.start().write()
    lone.kill()
    assert (lone.directory / "raft.db").read_bytes()[FREE_LIST] == b"\xff" * 8, "writes its free pages"
    lone.start().assert_whole()


def an_idle_leader_repeats_little(lone: Lone) -> None:
    lone.start().write()
    with lone.follower() as other:
        for _ in range(2):  # only a request without entries tells the follower of the last commit
            lone.write()
            wait_until(lambda: other.rows(lone.tables, "none") == ["ok", *[ROWS] * len(lone.tables)], "the rows")
            assert eventually(lambda: _counters(lone)["store"].get("num_repeats_dropped")), "repeats itself"


def a_founder_does_not_wait(lone: Lone) -> None:
    lone.launch("-raft-timeout", "50m", "-raft-election-timeout", "50m")
    assert eventually(lambda: lone.call("/readyz")[0] == 200), "waits for a leader"


def results_have_a_length(lone: Lone) -> None:
    lone.start().write()
    with urlopen(f"http://127.0.0.1:{lone.port}/db/query?q=SELECT+*+FROM+t0", timeout=PATIENCE_S) as response:
        assert response.headers["Content-Length"], "arrive in chunks"
        assert len(json.load(response)["results"][0]["values"]) == ROWS


def usual_requests_take_the_short_way(lone: Lone) -> None:
    lone.start()
    body = json.dumps([["SELECT :a,\n:b, :c", {"a": "é", "b": -1, "c": None}], ["SELECT 1"]]).encode()
    taken = _growth(lambda: _counters(lone)["http"].get("usual_requests", 0), lambda: lone.call("/db/query", body))
    assert taken == REPEATS, "the general parser has run"


def only_one_thread_has_lax_timers(lone: Lone) -> None:
    lone.start().write()
    threads = [each.name for each in (_process(lone) / "task").iterdir()]
    slacks_ns = [int(Path(f"/proc/{each}/timerslack_ns").read_text()) for each in threads]
    assert slacks_ns.count(1_000_000) == 1, f"the timer slacks are {slacks_ns}"


def _process(lone: Lone) -> Path:
    return Path(f"/proc/{json.loads(lone.call('/status')[1])['os']['pid']}")


def _written_bytes(lone: Lone) -> int:
    return int((_process(lone) / "io").read_text().partition("wchar:")[2].split()[0])


def _growth(count: Callable[[], int], work: Callable[[], object]) -> int:
    before = count()
    for _ in range(REPEATS):
        work()
    return count() - before


def _counters(lone: Lone) -> Any:
    return json.loads(lone.call("/debug/vars")[1])
