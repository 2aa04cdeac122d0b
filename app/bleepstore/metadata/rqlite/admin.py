"""rqlite's administrative calls: status, membership, Raft snapshots, and the transfer of whole databases.

Source: "Monitoring rqlite", "Backup and restore" and "Clustering", rqlite documentation.
"""

from __future__ import annotations

import json
import re
import time
from collections.abc import Callable, Generator, Iterable
from contextlib import closing
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, BinaryIO, Final

from bleepstore.metadata.base import MetadataUnavailable
from bleepstore.metadata.rqlite.connections import (
    Dialer,
    leader_in,
)
from bleepstore.runtime.back_off import every, retry

if TYPE_CHECKING:
    from bleepstore.config.sections.metadata import Raft

STATUS_MAX_S: Final = 3.0
CHANGE_MAX_S: Final = 10.0
TRANSFER_MAX_S: Final = 3_600.0  # rqlite is silent while it copies or checks a database
BUSY_PAUSE_S: Final = 2.0
LOAD_MAX_BYTES: Final = 1 << 30  # `load` passes the database through the Raft log as one entry
SMALL_MAX_BYTES: Final = 16 << 20  # above this, `boot` is preferred: `load` holds several copies in memory
REPLY_MAX_BYTES: Final = 1 << 20

_BUSY: Final = re.compile("(CAS|MRSW) conflict")  # another backup or a joining node holds a lock


@dataclass(frozen=True, slots=True)
class RaftStats:
    """One node's view of its Raft cluster. The admin API returns these fields by name."""

    id: str
    role: str  # "leader", "follower", "candidate" or "shutdown"
    leader: str  # the leader's id, or "" if the node knows none
    term: int
    last_log_index: int
    commit_index: int
    applied_index: int
    last_snapshot_index: int
    voters: tuple[str, ...]
    non_voters: tuple[str, ...]
    version: str = ""  # of the running rqlited


@dataclass(frozen=True, slots=True)
class DiskUsage:
    directory: str
    directory_bytes: int
    database_bytes: int


class RqliteAdmin:
    """Calls one rqlite node. Every method raises MetadataUnavailable if the node does not answer or refuses."""

    def __init__(self, settings: Raft, url: str) -> None:
        self._settings = settings
        self._url = url

    @classmethod
    def of_leader(cls, settings: Raft) -> RqliteAdmin:
        """Return a client for the leader, which the nodes in `settings.urls` are asked to name."""
        reason = "no node knows a leader"
        for url in settings.urls:
            try:
                reply = _beginning(cls(settings, url)._request("GET", "/nodes?ver=2&timeout=1s", b"", STATUS_MAX_S))
                if leader := leader_in(reply):
                    return cls(settings, leader)
            except MetadataUnavailable as error:
                reason = error.advice
            except OSError as error:
                reason = f"{url}: {error}"
        raise MetadataUnavailable(f"rqlite's leader cannot be found: {reason}")

    def stats(self) -> RaftStats:
        found = self._json("GET", "/status", b"", STATUS_MAX_S)
        try:
            store = found["store"]
            raft, members = store["raft"], store["nodes"] or ()
            counters = ("term", "last_log_index", "commit_index", "applied_index", "last_snapshot_index")
            return RaftStats(
                id=store["node_id"],
                role=raft["state"].lower(),
                leader=store["leader"]["node_id"],
                **{name: int(raft[name]) for name in counters},
                voters=tuple(each["id"] for each in members if each["suffrage"].lower() == "voter"),
                non_voters=tuple(each["id"] for each in members if each["suffrage"].lower() != "voter"),
                version=str(found.get("build", {}).get("version", "")),
            )
        except KeyError, TypeError, ValueError:
            raise MetadataUnavailable(f"rqlite at {self._url} has not opened its database yet.") from None

    def usage(self) -> DiskUsage:
        found = self._json("GET", "/status", b"", CHANGE_MAX_S)
        try:
            store = found["store"]
            return DiskUsage(store["dir"], store["dir_size"], store["sqlite3"]["db_size"])
        except KeyError, TypeError:
            raise MetadataUnavailable(f"rqlite at {self._url} has not opened its database yet.") from None

    def remove(self, raft_id: str) -> None:
        self._json("DELETE", "/remove", json.dumps({"id": raft_id}).encode(), CHANGE_MAX_S)

    def snapshot(self) -> None:
        """Make the node take a Raft snapshot, which shortens its log."""
        self._json("POST", "/snapshot", b"", TRANSFER_MAX_S)

    def download(self, file: BinaryIO, progress: Callable[[], object]) -> None:
        """Write a consistent copy of the node's database to `file`. Wait while the node sends another copy."""

        def attempt() -> None:
            with closing(self._request("GET", "/db/backup", b"", TRANSFER_MAX_S)) as pieces:
                for piece in pieces:
                    file.write(piece)
                    progress()

        def pause(seconds: float) -> None:
            progress()
            time.sleep(seconds)

        pauses_s = every(BUSY_PAUSE_S, for_s=TRANSFER_MAX_S)
        retry(attempt, MetadataUnavailable, pauses_s, only_if=lambda error: _BUSY.search(error.advice), sleep=pause)

    def boot(self, path: str) -> None:
        """Replace the database of a cluster that has only this node. The file may have any size."""
        with open(path, "rb") as file:
            self._json("POST", "/boot", file, TRANSFER_MAX_S)

    def load(self, path: str) -> None:
        """Replace the database on all nodes, atomically. The file may have up to LOAD_MAX_BYTES."""
        with open(path, "rb") as file:
            self._json("POST", f"/db/load?timeout={TRANSFER_MAX_S:g}s", file, TRANSFER_MAX_S)

    def _json(self, method: str, path: str, body: bytes | BinaryIO, timeout_s: float) -> Any:
        try:
            found = json.loads(_beginning(self._request(method, path, body, timeout_s)).strip() or "{}")
        except ValueError as error:
            raise MetadataUnavailable(f"rqlite at {self._url} does not respond with JSON: {error}") from error
        if errors := [each["error"] for each in (found, *found.get("results", ())) if "error" in each]:
            raise MetadataUnavailable(f"rqlite at {self._url}: {errors[0]}")
        return found

    def _request(self, method: str, path: str, body: bytes | BinaryIO, timeout_s: float) -> Generator[bytes]:
        """Yield the pieces of a successful response."""
        settings = self._settings
        try:
            dialer = Dialer(settings.username, settings.password, settings.ca_file, settings.tls_server_name)
            with closing(dialer.connect(self._url, STATUS_MAX_S)) as connection:
                status, pieces = connection.stream(f"{method} {path}", body, timeout_s)
                if status >= 300:
                    text = _beginning(pieces)[:200].decode(errors="replace").strip() or f"status {status}"
                    raise MetadataUnavailable(f"rqlite at {self._url} refuses {path.partition('?')[0]}: {text}")
                yield from pieces
        except OSError as error:
            raise MetadataUnavailable(f"The call to rqlite at {self._url} failed: {error}") from error


def _beginning(pieces: Iterable[bytes]) -> bytes:
    """Join the pieces of a response until they exceed REPLY_MAX_BYTES."""
    content = b""
    for piece in pieces:
        if len(content := content + piece) > REPLY_MAX_BYTES:
            break
    return content
