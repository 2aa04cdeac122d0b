"""A DynamoDB emulator for concurrent clients, based on moto: `python -m tests.support.dynamodb_emulator PORT`.

moto validates requests, evaluates conditions, paginates, and rejects items above 400 KB. This module adds the behaviour
of the real service that moto lacks:

* Requests are atomic.
* A transaction that is repeated with the same ClientRequestToken is applied once.
* A request does not copy or sort the whole table.
* A transaction is cancelled if another running transaction uses one of its items, even an item that it only checks.

Source: "Amazon DynamoDB Transactions: How it works".

Tests control the emulator with these requests:

    GET /hold            make the next transaction wait before it commits
    GET /held            return whether that transaction is waiting
    GET /release         let that transaction continue
    GET /clash           make the next transaction conflict with another one, which ends immediately
    GET /status/STATE    report this state for every table
"""

from __future__ import annotations

import copy
import io
import json
import sys
import threading
from typing import Any

from moto.dynamodb.models import DynamoDBBackend
from moto.dynamodb.models.table import Table
from moto.server import create_backend_app
from werkzeug import Request, Response
from werkzeug.serving import run_simple

_query, _transact = Table.query, DynamoDBBackend.transact_write_items


def query(table: Table, partition: Any, comparison: str, bounds: list[Any], *args: Any, **named: Any) -> Any:
    """Run moto's query on a copy of the table that contains only the items in the range."""
    assert comparison == "BETWEEN"
    first, last = (bound.cast_value for bound in bounds)
    part = copy.copy(table)
    part.items = {
        partition: {key: item for key, item in table.items[partition].items() if first <= key.cast_value <= last}
    }
    return _query(part, partition, comparison, bounds, *args, **named)


def transact(backend: DynamoDBBackend, actions: list[dict[str, Any]]) -> None:
    """Run a transaction. If it fails, restore only its items instead of a copy of the whole table."""
    before = []
    for action in actions:
        (fields,) = action.values()
        table = backend.get_table(fields["TableName"])
        partition, key = backend.get_keys_value(table, fields.get("Key") or fields["Item"])
        before.append((table.items[partition], key, table.items[partition].get(key)))
    try:
        _transact(backend, actions)
    except Exception:
        for items, key, item in before:
            items.pop(key, None)
            if item is not None:
                items[key] = item
        raise


class Service:
    def __init__(self) -> None:
        self._moto = create_backend_app("dynamodb")
        self._one_at_a_time = threading.Lock()
        self._committed: set[str] = set()  # client tokens
        self._running: dict[str, set[str]] = {}  # the items of each transaction, by client token
        self._holds_next = self._is_holding = self._clashes = False
        self._released = threading.Event()
        self._status = "ACTIVE"

    def answer(self, request: Request) -> Response:
        if request.method == "GET":
            return _json(200, self._control(*request.path.strip("/").split("/")))
        asked = json.loads(request.get_data())
        if "TransactItems" in asked:
            return self._transaction(request, asked["ClientRequestToken"], asked["TransactItems"])
        response = self._ask_moto(request)
        if request.headers["X-Amz-Target"].endswith(".DescribeTable") and response.status_code == 200:
            return _json(200, {"Table": json.loads(response.data)["Table"] | {"TableStatus": self._status}})
        return response

    def _control(self, command: str, status: str = "") -> bool:
        if command == "hold":
            self._released.clear()
            self._holds_next = True
        elif command == "release":
            self._is_holding = False
            self._released.set()
        elif command == "clash":
            self._clashes = True
        elif command == "status":
            self._status = status
        return self._is_holding

    def _transaction(self, request: Request, token: str, actions: list[dict[str, Any]]) -> Response:
        fields = [each for action in actions for each in action.values()]
        items = [str([each["TableName"], *map((each.get("Key") or each["Item"]).get, "sk")]) for each in fields]
        with self._one_at_a_time:
            if token in self._committed:
                return _json(200, {})
            if token in self._running:
                return _json(400, {"__type": "TransactionInProgressException"})
            busy = set(items) if self._clashes else set(items) & set().union(*self._running.values())
            self._clashes = False
            if busy:
                reasons = [{"Code": "TransactionConflict" if item in busy else "None"} for item in items]
                return _json(400, {"__type": "TransactionCanceledException", "CancellationReasons": reasons})
            self._running[token] = set(items)
            is_held, self._holds_next = self._holds_next, False
        if is_held:
            self._is_holding = True
            self._released.wait()
        response = self._ask_moto(request)
        with self._one_at_a_time:
            del self._running[token]
            if response.status_code == 200:
                self._committed.add(token)
        return response

    def _ask_moto(self, request: Request) -> Response:
        environ = request.environ | {"wsgi.input": io.BytesIO(request.get_data())}
        with self._one_at_a_time:
            return Response.from_app(self._moto, environ, buffered=True)


def _json(status: int, said: object) -> Response:
    return Response(json.dumps(said), status, content_type="application/x-amz-json-1.0")


def main(port: int) -> None:
    Table.query, Table.__deepcopy__, DynamoDBBackend.transact_write_items = query, lambda table, _: table, transact
    run_simple("127.0.0.1", port, Request.application(Service().answer), threaded=True)


if __name__ == "__main__":
    main(int(sys.argv[1]))
