"""rqlite's administrative calls: status, membership, Raft snapshots, and the transfer of whole databases.

Source: "Monitoring rqlite", "Backup and restore" and "Clustering", rqlite documentation.
"""

from __future__ import annotations

import base64
import json
import os
import ssl
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException, HTTPResponse, HTTPSConnection
from typing import TYPE_CHECKING, Any, BinaryIO, Final
from urllib.parse import urlsplit

from bleepstore.metadata.base import MetadataUnavailable

if TYPE_CHECKING:
    from bleepstore.config.metadata import Raft

STATUS_MAX_S: Final = 3.0
CHANGE_MAX_S: Final = 10.0
TRANSFER_MAX_S: Final = 3_600.0  # rqlite is silent while it copies or checks a database
LOAD_MAX_BYTES: Final = 1 << 30  # `load` passes the database through the Raft log as one entry
CHUNK_BYTES: Final = 1 << 20
REPLY_MAX_BYTES: Final = 1 << 20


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
                members = cls(settings, url)._json("GET", "/nodes?ver=2&timeout=1s", None, STATUS_MAX_S)["nodes"]
            except MetadataUnavailable as error:
                reason = error.advice
                continue
            for member in members or ():
                if member.get("leader") and member.get("api_addr"):
                    return cls(settings, member["api_addr"])
        raise MetadataUnavailable(f"rqlite's leader cannot be found: {reason}")

    def stats(self) -> RaftStats:
        found = self._json("GET", "/status", None, STATUS_MAX_S)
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
            )
        except (KeyError, TypeError, ValueError):
            raise MetadataUnavailable(f"rqlite at {self._url} has not opened its database yet.") from None

    def remove(self, raft_id: str) -> None:
        """Remove a member from the Raft cluster."""
        self._json("DELETE", "/remove", json.dumps({"id": raft_id}).encode(), CHANGE_MAX_S)

    def snapshot(self) -> None:
        """Make the node take a Raft snapshot, which shortens its log."""
        self._json("POST", "/snapshot", b"", TRANSFER_MAX_S)

    def download(self, file: BinaryIO, progress: Callable[[], object]) -> None:
        """Write a consistent copy of the node's database to `file`."""
        with self._request("GET", "/db/backup", None, TRANSFER_MAX_S) as response:
            while chunk := response.read(CHUNK_BYTES):
                file.write(chunk)
                progress()

    def boot(self, path: str) -> None:
        """Replace the database of a cluster that has only this node. The file may have any size."""
        with open(path, "rb") as file:
            self._json("POST", "/boot", file, TRANSFER_MAX_S)

    def load(self, path: str) -> None:
        """Replace the database on all nodes, atomically. The file may have up to LOAD_MAX_BYTES."""
        with open(path, "rb") as file:
            self._json("POST", f"/db/load?timeout={TRANSFER_MAX_S:g}s", file, TRANSFER_MAX_S)

    def _json(self, method: str, path: str, body: bytes | BinaryIO | None, timeout_s: float) -> Any:
        with self._request(method, path, body, timeout_s) as response:
            found = json.loads(response.read(REPLY_MAX_BYTES).strip() or "{}")
        if errors := [each["error"] for each in (found, *found.get("results", ())) if "error" in each]:
            raise MetadataUnavailable(f"rqlite at {self._url}: {errors[0]}")
        return found

    @contextmanager
    def _request(
        self, method: str, path: str, body: bytes | BinaryIO | None, timeout_s: float
    ) -> Iterator[HTTPResponse]:
        settings, headers = self._settings, {}
        if settings.username:
            token = base64.b64encode(f"{settings.username}:{settings.password}".encode()).decode()
            headers["Authorization"] = f"Basic {token}"
        if not isinstance(body, bytes | None):
            headers["Content-Type"] = "application/octet-stream"
            headers["Content-Length"] = str(os.fstat(body.fileno()).st_size)
        try:
            with closing(self._connect()) as connection:
                connection.sock.settimeout(timeout_s)
                connection.request(method, path, body, headers)
                response = connection.getresponse()
                if response.status >= 300:
                    text = response.read(200).decode(errors="replace").strip() or response.reason
                    raise MetadataUnavailable(f"rqlite at {self._url} refuses {path.partition('?')[0]}: {text}")
                yield response
        except (OSError, HTTPException, ValueError) as error:
            raise MetadataUnavailable(f"The call to rqlite at {self._url} failed: {error}") from error

    def _connect(self) -> HTTPConnection:
        settings, parts = self._settings, urlsplit(self._url)
        is_secure, host = parts.scheme == "https", parts.hostname or ""
        if settings.ca_file and not is_secure:
            raise OSError("it does not use HTTPS, which metadata.raft.ca_file requires")
        port = parts.port or (HTTPSConnection if is_secure else HTTPConnection).default_port
        connection = HTTPConnection(host, port, STATUS_MAX_S, blocksize=CHUNK_BYTES)
        connection.connect()
        if is_secure:  # HTTPSConnection cannot expect another name than the host's
            context = ssl.create_default_context(cafile=settings.ca_file or None)
            connection.sock = context.wrap_socket(connection.sock, server_hostname=settings.tls_server_name or host)
        return connection
