"""Asks rqlite's leader to add a member, as `rqlited -join` does. rqlite 8 has no HTTP route for this.

rqlited sends the request only when it starts, and it copies its whole database at each start. It would fall behind in
that time, so a member that has caught up could not become a voter without making commits wait.

The request goes to the Raft port: the byte 2, then a protobuf message after its length (8 bytes, little-endian). The
response has the same framing. Source: cluster/proto/message.proto and cluster/client.go in rqlite 8.43.4.

    request    1: type, 8 for a join    4: {1: user, 2: password}    9: {1: id, 2: address, 3: voter}
    response   1: error                 2: the leader's address
"""

from __future__ import annotations

import socket
from typing import Final

from bleepstore.cluster.voters.rqlite_api import REPLY_MAX_S
from bleepstore.config import Config
from bleepstore.config.kinds import host_and_port
from bleepstore.managed_rqlite import USER, raft_address
from bleepstore.storage.peers import credentials

ERROR_MAX_BYTES: Final = 200

_CLUSTER_SERVICE: Final = b"\x02"
_JOIN: Final = 8
_LENGTH_BYTES: Final = 8


def add_member(config: Config, leader: str, raft_id: str, address: str, *, is_voter: bool) -> None:
    """Add the node at `address` through the node at `leader`. Raises: OSError.

    If the node is a member already, rqlite changes nothing, not even whether it votes.
    """
    user = _field(1, USER.encode()) + _field(2, credentials.password(config.cluster.secret).encode())
    member = _field(1, raft_id.encode()) + _field(2, raft_address(address).encode()) + _field(3, is_voter)
    message = _field(1, _JOIN) + _field(4, user) + _field(9, member)
    context = credentials.tls_context(config, is_server=False)
    with (
        socket.create_connection(host_and_port(raft_address(leader)), REPLY_MAX_S) as plain,
        context.wrap_socket(plain, server_hostname=credentials.SERVER_NAME) as connection,
        connection.makefile("rb") as response,
    ):
        connection.sendall(_CLUSTER_SERVICE + len(message).to_bytes(_LENGTH_BYTES, "little") + message)
        if len(length := response.read(_LENGTH_BYTES)) < _LENGTH_BYTES:
            raise ConnectionError("rqlite closed the connection")
        if error := response.read(min(int.from_bytes(length, "little"), ERROR_MAX_BYTES)):
            text = "".join(each if each.isprintable() else " " for each in error[2:].decode("ascii", "ignore"))
            raise OSError(f"rqlite refuses the member: {text.strip()}")


def _field(number: int, value: int | bytes) -> bytes:
    if isinstance(value, int):
        return _varint(number << 3) + _varint(value)
    return _varint(number << 3 | 2) + _varint(len(value)) + value


def _varint(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + _varint(value >> 7)
