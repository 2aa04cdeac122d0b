"""The two calls that begin every connection. Each side proves that it knows the secret, and says who it is.

    client: hello {versions, nonce, identity}     server: {version, nonce}
    client: prove {proof}                         server: {identity, proof}

A proof is an HMAC of the sender's role and of everything that was said before. It covers both nonces, so it is useless
on another connection. The server reveals its identity only to a client that has proved itself.
"""

from __future__ import annotations

import hmac
import json
import secrets
from typing import Final, NamedTuple

from bleepstore.storage.peers import errors, wire
from bleepstore.storage.peers.credentials import derive_key
from bleepstore.storage.peers.errors import PeerRejected
from bleepstore.storage.peers.wire import BadMessage, Fields, Wire

VERSIONS: Final = (1,)  # the protocol versions that this release speaks; a new route or field needs no new version

WRONG_SECRET: Final = (
    "the nodes have different secrets: give all nodes the same cluster.secret, or the same root user and password if "
    "they derive it from those"
)
TLS_ON_ONE_SIDE: Final = "only one of the nodes uses TLS: give all nodes the same cluster.tls"


class Identity(NamedTuple):
    """Who a node is. In an *expected* identity, an empty field matches anything."""

    node: str = ""
    incarnation: str = ""
    pool: str = ""  # empty until the node belongs to a cluster


def introduce(connection: Wire, secret: str, own: Identity) -> Identity:
    """Perform the client's side, and return the server's identity. Raises: PeerRejected, OSError."""
    hello = {"versions": VERSIONS, "nonce": secrets.token_hex(16), "identity": own._asdict()}
    challenge = _ask(connection, "hello", hello)
    if challenge.get("version") not in VERSIONS:
        raise BadMessage("the node chose a protocol version that was not offered")
    said: list[object] = [connection.is_tls, hello, challenge]
    answer = _ask(connection, "prove", {"proof": _proof(secret, "client", said)})
    _verify(answer, _proof(secret, "server", [*said, answer.get("identity")]))
    return _identity(answer)


def admit(connection: Wire, secret: str, own: Identity) -> Identity:
    """Perform the server's side, and return the client's identity. Raises: PeerRejected, OSError."""
    hello = _expect(connection, "hello")
    offered = hello.get("versions")
    common = [version for version in VERSIONS if isinstance(offered, list) and version in offered]
    if not common:
        raise PeerRejected(
            f"the nodes have no protocol version in common ({offered!r:.40} and {list(VERSIONS)}): "
            "upgrade the older node first"
        )
    challenge = {"version": max(common), "nonce": secrets.token_hex(16)}
    connection.send(wire.OK, challenge)
    said: list[object] = [connection.is_tls, hello, challenge]
    _verify(_expect(connection, "prove"), _proof(secret, "client", said))
    caller = _identity(hello)
    check_cluster(own, caller)
    connection.send(wire.OK, {"identity": own._asdict(), "proof": _proof(secret, "server", [*said, own._asdict()])})
    return caller


def check_cluster(own: Identity, other: Identity) -> None:
    """Raise PeerRejected if the nodes belong to different clusters. A node without a cluster may talk to any."""
    if own.pool and other.pool and own.pool != other.pool:
        raise PeerRejected(
            f"the nodes belong to different clusters ({own.node} to {own.pool}, and {other.node} to {other.pool}): "
            "check cluster.peers and cluster.data_dir",
            "cluster",
        )


def check_expected(expected: Identity, found: Identity) -> None:
    """Raise PeerRejected unless the node that answered is the expected one."""
    check_cluster(expected._replace(node="the expected node"), found)
    if expected.node and found.node != expected.node:
        raise PeerRejected(
            f"node {found.node} answers at the address of node {expected.node}: "
            "check cluster.node_id and cluster.advertise_addr on both",
            "node",
        )
    if expected.incarnation and found.incarnation != expected.incarnation:
        raise PeerRejected(
            f"node {found.node} does not have the data directory that the cluster knows: "
            f"mount that directory, or run `bleepstore cluster replace {found.node}` if it is lost",
            "incarnation",
        )


def _ask(connection: Wire, route: str, fields: Fields) -> Fields:
    connection.send(wire.request_line(route), fields)
    head = connection.read_head(is_trusted=False)
    answer, _ = connection.read_body(head)
    if head.first_line == wire.OK:
        return answer
    # The server has not proved itself, so it must not choose the class of the exception.
    error = errors.rebuild(answer)
    raise error if isinstance(error, PeerRejected) else BadMessage(str(error))


def _expect(connection: Wire, route: str) -> Fields:
    head = connection.read_head(is_trusted=False)
    fields, _ = connection.read_body(head)
    if wire.route_of(head) != route:
        raise PeerRejected("the connection did not begin with a handshake")
    return fields


def _proof(secret: str, role: str, said: list[object]) -> str:
    try:
        text = json.dumps([role, *said], sort_keys=True, separators=(",", ":"))
    except RecursionError as error:
        raise BadMessage("the handshake is nested too deeply") from error
    return hmac.digest(derive_key(secret, "handshake"), text.encode(), "sha256").hex()


def _verify(fields: Fields, expected: str) -> None:
    proof = fields.get("proof")
    if not (isinstance(proof, str) and proof.isascii() and hmac.compare_digest(proof, expected)):
        raise PeerRejected(WRONG_SECRET, "secret")


def _identity(fields: Fields) -> Identity:
    found = fields.get("identity")
    if not isinstance(found, dict) or not all(isinstance(found.get(name), str) for name in Identity._fields):
        raise BadMessage("the handshake has no valid identity")
    return Identity(*(found[name] for name in Identity._fields))
