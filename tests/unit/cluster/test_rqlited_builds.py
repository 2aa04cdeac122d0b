"""Our build of rqlited gives the results of a stock one, so that both can be members of one cluster."""

from __future__ import annotations

import json
import os
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import pytest

from bleepstore.domain.types import Versioning
from bleepstore.metadata.rqlite.client import RqliteClient
from bleepstore.metadata.rqlite.store import RqliteStore
from tests.contract.metadata.scene import Scene, inline
from tests.support.components import require_database, require_stock_rqlited
from tests.support.databases import Rqlite
from tests.support.ports import free_port
from tests.support.waiting import PATIENCE_S, wait_until

pytestmark = pytest.mark.full

WRITE, READ = "/db/execute?transaction", "/db/query"
INSERT = "INSERT INTO t (a, b) VALUES (:a, :b)"
USES = [
    (WRITE, [[INSERT, {"a": 1, "b": "x"}]]),
    (WRITE, [[INSERT, {"a": 2, "b": "y"}], [INSERT, {"a": 1, "b": "taken"}]]),
    (WRITE, [[INSERT, {"a": 3, "misspelt": "z"}]]),
    (WRITE, [[INSERT, {"a": 4}]]),
    (WRITE, [[INSERT, {"a": 5, "b": "x'00'", "spare": 0}]]),
    (WRITE, ["INSERT INTO t (a) VALUES (6); INSERT INTO t (a) VALUES (7)"]),
    (WRITE, ["UPDATE t SET b = b RETURNING *"]),
    (WRITE, ["UPDATE t SET a = 1 RETURNING a"]),
    (WRITE, ["SELECT * FROM t"]),
    (READ, ["SELECT * FROM t", "SELECT * FROM t", "DELETE FROM t", "SELECT json(b) FROM t", ""]),
    (f"{READ}?level=strong", ["SELECT * FROM t"]),
    ("/db/request", ["SELECT * FROM t", "DELETE FROM t WHERE a > 3"]),
]
CHANGES = [
    ["SELECT 1"],
    ["CREATE TABLE t (a INTEGER PRIMARY KEY, b TEXT)"],
    ["ALTER TABLE t ADD COLUMN c DEFAULT 9"],
    ["ALTER TABLE t ADD COLUMN d", "UPDATE t SET b = b RETURNING *", "INSERT INTO missing VALUES (1)"],
    ["CREATE TRIGGER more AFTER INSERT ON t BEGIN UPDATE t SET c = c + 1; END"],
    ["DROP TABLE t", "CREATE TABLE t (b BLOB, a UNIQUE)"],
    [f"DELETE FROM t WHERE a = {number}" for number in range(300)],  # more than the cache holds
    ["DROP TABLE t"],
]


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


def started(stack: ExitStack, node: Rqlite, *flags: str) -> Rqlite:
    stack.callback(node.kill9)
    node.start(*flags)
    return node


def post(node: Rqlite, target: str, statements: object) -> Any:
    body = statements if isinstance(statements, bytes) else json.dumps(statements).encode()
    try:
        with urllib.request.urlopen(node.url + target, body, PATIENCE_S) as response:
            return json.load(response)
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read()


def builds() -> dict[str, str]:
    return {"ours": require_database("rqlited"), "stock": require_stock_rqlited()}


def test_cached_statements_give_the_results_of_fresh_ones(tmp_path: Path, stack: ExitStack) -> None:
    ours, stock = (started(stack, Rqlite(tmp_path, name, program=program)) for name, program in builds().items())

    def compare(*requests: tuple[str, object]) -> None:
        for request in requests:
            assert post(ours, *request) == post(stock, *request), request

    backups = []
    for change in CHANGES:
        compare((WRITE, change), *USES, *USES)
        backups.append(stock.dump())
    for backup in backups:
        ours.load(backup)
        stock.load(backup)
        compare(*USES)


def test_requests_are_parsed_as_by_a_stock_build(tmp_path: Path, stack: ExitStack) -> None:
    nodes = [started(stack, Rqlite(tmp_path, name, program=program)) for name, program in builds().items()]
    values = [
        *(b"1", b"-0", b"1.5e3", b"9" * 20, b"1e999", b"01", b"-", b"null", b"nul", b"true", b"false", b"[1]", b"{}"),
        *(
            b'""',
            b'"<\\"\\\\"',
            b'"\\u0000\\ud800"',
            b'"\\x"',
            b'"\xc3\xa9\xff"',
            b'"\n"',
            b"\"x'00ff'\"",
            b'1,"a":2',
            b"",
        ),
    ]
    bodies = [b'[["SELECT quote(:a), :a", {"a": %b}], ["SELECT 2"]]' % value for value in values]
    whole = b' [ [ "SELECT :a, :b" ,\t{ "a" : 1 , "b":"c" } ] ]'
    bodies += [whole[:at] + inserted + whole[at + 1 :] for at in range(len(whole)) for inserted in (b"", b",", b'"')]
    for body in [*bodies, *(whole[:at] for at in range(len(whole))), whole + b"rest", b"[]", b"[[]]"]:
        ours, stock = (post(node, READ, body) for node in nodes)
        assert ours == stock, body


def test_each_build_opens_the_files_of_the_other(tmp_path: Path, stack: ExitStack) -> None:
    address = f"127.0.0.1:{free_port()}"
    for count, program in enumerate([*builds().values()] * 2, start=1):
        node = started(stack, Rqlite(tmp_path, raft=address, program=program))
        post(node, WRITE, ["CREATE TABLE IF NOT EXISTS t (a)", "INSERT INTO t VALUES (1)"])
        assert post(node, READ, ["SELECT count(*) FROM t"])["results"][0]["values"] == [[count]]
        node.kill9()


def test_a_replaced_database_is_closed(tmp_path: Path, stack: ExitStack) -> None:
    ours = started(stack, Rqlite(tmp_path))
    for request in [(WRITE, CHANGES[1]), *USES]:
        post(ours, *request)
    ours.load(ours.dump())
    opened = [os.path.realpath(each) for each in Path(f"/proc/{ours.pid}/fd").iterdir()]
    assert [each for each in opened if "db.sqlite" in each and each.endswith("(deleted)")] == []


@pytest.mark.parametrize("leader_is_stock", [False, True])
def test_both_builds_hold_the_same_rows_in_one_cluster(tmp_path: Path, stack: ExitStack, leader_is_stock: bool) -> None:
    first, second = [*builds().values()][:: -1 if leader_is_stock else 1]
    address = f"127.0.0.1:{free_port()}"
    leader = started(stack, Rqlite(tmp_path, "leader", address, program=first))
    follower = started(stack, Rqlite(tmp_path, "follower", program=second), "-join", address)
    store = stack.enter_context(closing(RqliteStore(RqliteClient([leader.url]))))
    store.migrate()
    scene = Scene(store)
    for versioning in Versioning:
        bucket = scene.bucket(versioning)
        for size_bytes in (0, 10, 4_096):
            store.publish_all([scene.new(bucket, key, inline(os.urandom(size_bytes))) for key in "aab"])
            scene.put(bucket, "a")
            scene.delete(bucket, "b")
    tables = store.query("SELECT name FROM sqlite_master WHERE type = 'table'", {})
    everything = (f"{READ}?level=none", [f"SELECT * FROM {name}" for (name,) in tables])
    wait_until(lambda: post(follower, *everything) == post(leader, *everything), "the same rows")
