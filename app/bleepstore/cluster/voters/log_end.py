"""Finds out where a node's Raft log ends, without letting its rqlited talk to any other."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from typing import Any, Final, NamedTuple

from bleepstore.cluster.node import state
from bleepstore.cluster.node.state import NodeState, Refusal, Waiting, raft_id
from bleepstore.cluster.voters import rqlited
from bleepstore.cluster.voters.rqlite_api import RqliteApi
from bleepstore.config import Config

OPEN_MAX_S: Final = 3_600.0  # rqlited first copies its database
POLL_S: Final = 0.1

# The process starts no election, and listens for Raft on a port that no other member knows.
_ISOLATED: Final = ("-raft-timeout", "24h", "-raft-election-timeout", "24h", "-raft-addr", "127.0.0.1:0")


class LogEnd(NamedTuple):
    """The last entry of a log. As in an election, a higher (term, entry) is newer. The fields are sent by name."""

    term: int
    entry: int
    voters: dict[str, str]  # the Raft address of each voter, by Raft id, as of that entry


def read(config: Config, own: NodeState) -> LogEnd:
    """Start the node's rqlited in isolation, read where its log ends, and stop it. Raises: Refusal, OSError."""
    cluster = config.cluster
    directory = os.path.join(cluster.data_dir, state.RAFT_DIRECTORY)
    try:
        with isolated(config, directory, raft_id(own), cluster.bind_addr, cluster.advertise_addr) as api:
            return _parsed(api.status())
    except Waiting as waiting:
        raise Refusal(
            f"node {own.node} cannot open its metadata: {waiting}. To move without that node, stop it first"
        ) from None


@contextmanager
def isolated(config: Config, directory: str, voter_id: str, bind: str, address: str = "") -> Iterator[RqliteApi]:
    """Run a stopped voter's rqlited, and yield its API once it has opened its log. Raises: Waiting, Refusal, OSError."""
    process = rqlited.Process(config, rqlited.find_program(config), directory, bind, address or bind)
    until_s = time.monotonic() + OPEN_MAX_S
    try:
        process.start(voter_id, _ISOLATED)
        with closing(process.api_at(process.address)) as api:
            while not _is_open(api):
                if not process.is_running() or time.monotonic() > until_s:
                    raise Waiting("rqlited does not start. The node's log says why, or will at its next start")
                time.sleep(POLL_S)
            yield api
    finally:
        process.stop(is_graceful=False)


def _is_open(api: RqliteApi) -> bool:
    with suppress(OSError, KeyError):
        _parsed(api.status())
        return True
    return False


def _parsed(store: Any) -> LogEnd:
    raft = store["raft"]
    term, entry = max((int(raft[f"last_{kind}_term"]), int(raft[f"last_{kind}_index"])) for kind in ("log", "snapshot"))
    voters = {each["id"]: each["addr"] for each in store["nodes"] or () if each["suffrage"].lower() == "voter"}
    return LogEnd(term, entry, voters)
