"""The few calls that a supervisor makes to rqlite. Using the engine's client would import all of `metadata`."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from bleepstore.managed_rqlite import USER, http_url
from bleepstore.metadata.rqlite.connections import (
    Dialer,
    RaftMember,
    RqliteConnection,
    members_in,
)
from bleepstore.storage.peers.credentials import SERVER_NAME

REPLY_MAX_S: Final = 5.0

# To respond, rqlite contacts every member. It waits this long for those that are frozen.
_MEMBERS: Final = "/nodes?ver=2&nonvoters&timeout=500ms"


class Position(NamedTuple):
    commit_index: int
    applied_index: int  # the last entry that Raft has passed on
    pending: int
    database_index: int  # the last entry that SQLite has; changes of the members never get there
    database_bytes: int


class RqliteApi:
    """Calls rqlite on the node with the given address. Not thread-safe. The methods raise OSError."""

    def __init__(self, address: str, ca_file: str, password: str) -> None:
        self.address = address
        self.errors = ""  # the messages of the statements that failed in the last query
        self._url = http_url(address)
        self._dialer = Dialer(USER, password, ca_file, SERVER_NAME)
        self._connection: RqliteConnection | None = None

    def members(self) -> list[RaftMember]:
        """Return the members of the Raft cluster, as this node knows them."""
        return members_in(self._request("GET", _MEMBERS))

    def status(self) -> Any:
        """Return the section `store` of this node's status. No other member is contacted."""
        try:
            return json.loads(self._request("GET", "/status"))["store"]
        except (ValueError, KeyError, TypeError) as error:
            raise OSError("rqlite's status is malformed") from error

    def position(self) -> Position:
        store = self.status()
        try:
            commit, applied, pending = (store["raft"][key] for key in ("commit_index", "applied_index", "fsm_pending"))
            return Position(commit, applied, pending, store["fsm_index"], store["sqlite3"]["db_size"])
        except KeyError, TypeError:
            raise OSError("rqlite has not opened its database yet") from None

    def query(self, statements: Sequence[Sequence[str]]) -> list[list[Any]]:
        """Return the rows of each statement in this node's own database. A statement that fails has no rows."""
        try:
            results = json.loads(self._request("POST", "/db/query?level=none", json.dumps(statements)))["results"]
            self.errors = " ".join(each.get("error", "") for each in results)
            return [each.get("values") or [] for each, _ in zip(results, statements, strict=True)]
        except (ValueError, KeyError, TypeError) as error:
            raise OSError("rqlite's result is malformed") from error

    def remove(self, raft_id: str) -> None:
        """Remove a member through the leader. This also succeeds if there is no such member."""
        self._request("DELETE", "/remove", json.dumps({"id": raft_id}))

    def resend_members(self) -> None:
        """Make the leader send its list of members to every member again, without changing the list."""
        self.remove("nobody")  # Raft commits the whole list after any removal, and every real id contains a hyphen

    def hand_over(self, raft_id: str) -> None:
        """Make another voter the leader."""
        self._request("POST", "/leader?wait=true", json.dumps({"id": raft_id}))

    def snapshot(self, entries_kept: int) -> None:
        """Take a Raft snapshot, which empties the write-ahead log and truncates the Raft log to `entries_kept`.

        If `entries_kept` is 0, rqlite keeps its usual number of entries.
        """
        self._request("POST", f"/snapshot?trailing_logs={entries_kept}")

    def vacuum(self) -> None:
        """Remove the free pages from the database of every member."""
        self._request("POST", "/db/execute", '["VACUUM"]')

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()
            self._connection = None

    def _request(self, method: str, path: str, body: str = "") -> bytes:
        try:
            self._connection = self._connection or self._dialer.connect(self._url, REPLY_MAX_S)
            status, _, content = self._connection.exchange(f"{method} {path}", body.encode(), REPLY_MAX_S)
        except OSError as error:
            self.close()
            raise OSError(f"rqlite does not respond: {error}") from error
        if not self._connection.is_reusable:
            self.close()
        if status not in (200, 204):
            raise OSError(f"rqlite responds with {status}: {content[:200].decode(errors='replace').strip()}")
        return content
