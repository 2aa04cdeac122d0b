"""Every loop without a visible bound must be listed with the condition that ends it.

The test finds `while True`, loops over `itertools.count`, and loops that repeat `put_note`. It skips loops that yield
or compare a deadline. It does not prove a bound, but makes the author of a new loop look for one. A retry rarely needs
these forms, because `metadata.base.attempts_at`, `_retried` in `metadata.kv.base` and `storage.remote.retry.Calls.run`
provide bounded retries.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator

import pytest

from tests import ROOT

APP = ROOT / "app/bleepstore"

ENDS = {
    "the process ends": [
        "bootstrap/minio_watch.watch_forever",
        "cli/take_over/processes.answer",
        "core/ownership/monitor._tick_forever",
        "core/ownership/monitor.watch_forever",
        "core/gc/holds.renew_holds_forever",
        "core/helper_threads._run",
        "observe/metrics/history.record_forever",
        "observe/metrics/instruments.run_forever",
        "runtime/greenlet_pool._serve",
        "server/trim.trim_forever",
        "server/worker._follow_renewals",
        "tiering/two_tiers.save_reads",
        "tiering/tasks._compact",
        "tiering/tasks._evict",
        "tiering/tasks.run",
        "tiering/raft/read_check.run",
        "tiering/raft/tasks._repeat",
    ],
    "no pause is left": ["runtime/back_off.retry"],
    "each round consumes input or rows": [
        "console/history/past.rows",
        "core/objects/read._next",
        "core/objects/ingest.run",
        "core/objects/rename_prefix.run",
        "iam/call.tags",
        "iam/simulation._context",
        "metadata/kv/sweeping._condemn_parts",
        "metadata/sqlite/housekeeping.work",
        "s3/parsing/form.read",
        "storage/sqlite/backend.remove",
    ],
    "a client that is too slow is cut off": [
        "server/http/connection._receive_head",
        "server/http/receiver.fill_paced",
        "server/http/receiver.wait_paced",
        "server/http/transport.send_file_some",
    ],
    "a node that is silent is cut off": ["storage/peers/wire.readinto", "storage/peers/wire.send_some"],
    "no idle connection is left": [
        "metadata/engines/postgres_pool._usable",
        "metadata/engines/postgres_pool.close",
    ],
    "`Attempts.after` raises": ["storage/remote/download._read", "storage/remote/retry.run"],
    "WAIT_MAX_S passes": ["storage/remote/part_memory.take"],
}


def open_loops(node: ast.AST, function: str = "") -> Iterator[str]:
    """Yield the name of the enclosing function for each loop without a visible bound."""
    if _is_open(node):
        yield function
    for child in ast.iter_child_nodes(node):
        yield from open_loops(child, node.name if isinstance(node, ast.FunctionDef) else function)


def _is_open(loop: ast.AST) -> bool:
    if isinstance(loop, ast.While):
        is_endless = isinstance(loop.test, ast.Constant) or any(
            each in ast.unparse(loop) for each in (".put_note(", ".swap(")
        )
    else:
        is_endless = isinstance(loop, ast.For) and ast.unparse(loop.iter).startswith(("count(", "itertools.count("))
    return is_endless and not any(map(_shows_an_end, ast.walk(loop)))


def _shows_an_end(node: ast.AST) -> bool:
    if isinstance(node, ast.Compare):
        return any(word in ast.unparse(node) for word in ("until_s", "deadline")) and "monotonic()" in ast.unparse(node)
    return isinstance(node, ast.Yield | ast.YieldFrom)


@pytest.mark.ci
def test_every_loop_without_a_visible_bound_is_listed_with_its_exit_condition() -> None:
    found = [
        f"{path.relative_to(APP).with_suffix('')}.{function}"
        for path in APP.rglob("*.py")
        if "while " in (text := path.read_text()) or "count(" in text
        for function in open_loops(ast.parse(text))
    ]
    assert set(found) == {name for names in ENDS.values() for name in names}


@pytest.mark.parametrize(
    ("loop", "is_open"),
    [
        ("while True: reserve()", True),
        ("while not store.put_note(name, text, old): pass", True),
        ("for attempt in count(): send()", True),
        ("while True: yield page()", False),
        ("while True:\n  if time.monotonic() > until_s: raise SlowDown", False),
    ],
)
def test_the_detector_finds_only_loops_without_a_visible_bound(loop: str, is_open: bool) -> None:
    assert list(open_loops(ast.parse(f"def f():\n {loop}"))) == ["f"] * is_open
