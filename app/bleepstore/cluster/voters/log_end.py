"""Finds out where a node's Raft log ends, without letting its rqlited talk to any other."""

from __future__ import annotations

import os
import time
from contextlib import closing, suppress
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from bleepstore.cluster import state
from bleepstore.cluster.state import NodeState, Refusal, Waiting, raft_id
from bleepstore.cluster.voters import rqlited

if TYPE_CHECKING:
    from bleepstore.config import Config

OPEN_MAX_S: Final = 3_600.0  # rqlited first copies its database
POLL_S: Final = 0.1

# The process starts no election, and listens for Raft on a port that no other member knows.
_ISOLATED: Final = ("-raft-timeout", "24h", "-raft-election-timeout", "24h", "-raft-addr", "127.0.0.1:0")


class LogEnd(NamedTuple):
    """The last entry of a log. As in an election, the greater one is newer. The fields are sent by name."""

    term: int
    entry: int
    voters: dict[str, str]  # the Raft address of each voter, by Raft id, as of that entry


def read(config: Config, own: NodeState) -> LogEnd:
    """Run the node's stopped rqlited just long enough to ask it. Raises: Refusal, OSError."""
    cluster = config.cluster
    directory = os.path.join(cluster.data_dir, state.RAFT_DIRECTORY)
    program = rqlited.find_program(config)
    process = rqlited.Process(config, program, directory, cluster.bind_addr, cluster.advertise_addr)
    until_s = time.monotonic() + OPEN_MAX_S
    reason = "its log says why"
    try:
        process.start(raft_id(own), _ISOLATED)
        with closing(process.api_at(cluster.advertise_addr)) as api:
            while process.is_running() and time.monotonic() < until_s:
                with suppress(OSError, KeyError):  # it has not opened its log yet
                    return _parsed(api.status())
                time.sleep(POLL_S)
    except Waiting as waiting:
        reason = str(waiting)
    finally:
        process.stop(is_graceful=False)
    raise Refusal(f"node {own.node} cannot open its metadata: {reason}. To move without that node, stop it first")


def _parsed(store: Any) -> LogEnd:
    raft = store["raft"]
    term, entry = max((int(raft[f"last_{kind}_term"]), int(raft[f"last_{kind}_index"])) for kind in ("log", "snapshot"))
    voters = {each["id"]: each["addr"] for each in store["nodes"] or () if each["suffrage"].lower() == "voter"}
    return LogEnd(term, entry, voters)
