"""The few calls that a supervisor makes to rqlite. The engine's client would load all of `metadata` for them."""

from __future__ import annotations

import base64
import json
import ssl
from collections.abc import Sequence
from http.client import HTTPException, HTTPSConnection
from typing import Any, Final, NamedTuple

from bleepstore.cluster.connection import USER, http_address
from bleepstore.config.kinds import host_and_port

REPLY_MAX_S: Final = 5.0

# To respond, rqlite contacts every member. It waits this long for those that are frozen.
_MEMBERS: Final = "/nodes?ver=2&nonvoters&timeout=500ms"
_FIELDS: Final = ("id", "addr", "voter", "leader", "reachable")


class RaftMember(NamedTuple):
    id: str
    address: str
    is_voter: bool
    is_leader: bool  # true only if the leader also responds
    is_reachable: bool


class RqliteApi:
    """Calls rqlite on the node with the given address. For one thread. The methods raise OSError."""

    def __init__(self, address: str, ca_file: str, password: str) -> None:
        # Only the cluster's nodes have a certificate from its authority, and all have the same name.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.load_verify_locations(ca_file)
        self._connection = HTTPSConnection(*host_and_port(http_address(address)), timeout=REPLY_MAX_S, context=context)
        token = base64.b64encode(f"{USER}:{password}".encode()).decode()
        self._headers = {"Authorization": f"Basic {token}", "Content-Type": "application/json"}

    def members(self) -> list[RaftMember]:
        """Return the members of the Raft cluster, as this node knows them."""
        try:
            found = json.loads(self._request("GET", _MEMBERS))["nodes"] or ()
            return [RaftMember(*(each[name] for name in _FIELDS)) for each in found]
        except (ValueError, KeyError, TypeError) as error:
            raise OSError("rqlite's list of nodes is malformed") from error

    def query(self, statements: Sequence[Sequence[str]]) -> list[list[Any]]:
        """Return the rows of each statement in this node's own database. A statement that fails has no rows."""
        try:
            results = json.loads(self._request("POST", "/db/query?level=none", json.dumps(statements)))["results"]
            return [each.get("values") or [] for each, _ in zip(results, statements, strict=True)]
        except (ValueError, KeyError, TypeError) as error:
            raise OSError("rqlite's result is malformed") from error

    def remove(self, raft_id: str) -> None:
        """Remove a member through the leader. This also succeeds if there is no such member."""
        self._request("DELETE", "/remove", json.dumps({"id": raft_id}))

    def close(self) -> None:
        self._connection.close()

    def _request(self, method: str, path: str, body: str | None = None) -> bytes:
        try:
            self._connection.request(method, path, body, self._headers)
            response = self._connection.getresponse()
            content = response.read()
        except (OSError, HTTPException) as error:
            self.close()
            raise OSError(f"rqlite does not respond: {error}") from error
        if response.status != 200:
            raise OSError(f"rqlite responds with {response.status}: {content[:200].decode(errors='replace').strip()}")
        return content
